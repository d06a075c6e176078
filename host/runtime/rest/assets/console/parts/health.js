// The health of the network in one sentence, and its main figures.

import { html } from "../vendor/preact.js";
import { count, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { HEALTH_TONES } from "../lib/states.js";
import { Loaded, Notice, Stat } from "./basics.js";

const UNKNOWN = "The state of the network is unknown.";

/** The API names the part of pingward that causes a doubt. A visitor needs to know only that there is one. */
function plainWords({ state, text, active }) {
  const isAllInMaintenance = active.maintenance > 0 && Object.values(active).reduce((a, b) => a + b) === active.maintenance;
  if (state === "unknown" && !isAllInMaintenance) return { text: UNKNOWN, caveat: "There are too few recent measurements." };
  const notes = [
    active.doubtful > 0 && "A node is doubtful if the fault may lie with the monitoring.",
    active.unobserved > 0 && `There is no recent measurement of ${count(active.unobserved, "node")}.`,
  ];
  const hasActive = Object.values(active).some(Boolean);
  return { text, caveat: hasActive && notes.filter(Boolean).join(" ") };
}

/** `summary` is the resource `/v1/followers/summary`. */
export function Health({ summary, isPlain }) {
  if (!summary.data) return html`<${Loaded} from=${summary} />`;
  const { health } = summary.data;
  const { state, active } = health;
  const { text, caveat } = isPlain ? plainWords(health) : health;
  const isDoubtful = ["degraded", "down"].includes(state) && active.doubtful > active.down + active.out;
  // Old data cannot show that all is well.
  const notice = summary.error
    ? html`<${Notice} tone="plain" title=${UNKNOWN} />`
    : html`<${Notice} tone=${isDoubtful ? "doubt" : HEALTH_TONES[state]} title=${text} hint=${caveat} />`;
  return html`<section class="health" aria-label="Health">${notice}</section>`;
}

export function Figures({ status, summary, hidesPoints }) {
  const round = useResource("v1/rounds?limit=1", { gapMs: 500 }).data?.rounds[0];
  const issued = useResource("v1/rewards?limit=1").data?.total_issued;
  const checks = status.service_checks;
  return html`<div class="stats">
    ${
      checks &&
      html`<${Stat} label=${html`<a href="#/nodes?state=in-pool">In the pool</a>`} value=${number(summary?.health.pool)}
      note="checks: ${checks.mode}${checks.last?.failed ? `, ${number(checks.last.failed)} failed` : ""}" />`
    }
    <${Stat} label="Round" value=${status.round} note=${status.settled_ms && `settled at ${time(status.settled_ms)}`} />
    ${
      summary?.pays &&
      !hidesPoints &&
      html`<${Stat} label="Points earned" value=${number(issued)}
      note=${round && `${number(round.issued)} in the last round`} />`
    }
  </div>`;
}
