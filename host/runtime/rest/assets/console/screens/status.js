// The first page. It is for visitors, so its texts need no knowledge of pingward.

import { html } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { Attention } from "../parts/attention.js";
import { Loaded, Notice, Page, siteLink } from "../parts/basics.js";
import { NetworkDays } from "../parts/days.js";
import { LatestDecisions } from "../parts/decisions.js";
import { actionButton } from "../parts/dialog.js";
import { Figures, Health } from "../parts/health.js";
import { Groups, TroubledGroups } from "../parts/node-groups.js";
import { NodeStrips } from "../parts/node-strips.js";
import { RecentOutages } from "../parts/outages.js";
import { editPage } from "../parts/page-actions.js";

/** The banner and the list below it are read together, so that their numbers change together. */
function useHealthAndNodes() {
  // Each has its own error, so that the banner stays if only the list fails.
  const read = (path, known) => get(path).then((data) => ({ data }), (error) => ({ ...known, error }));
  const load = (path, [summary, nodes] = []) => Promise.all([read("v1/followers/summary", summary), read(path, nodes)]);

  const [summary, nodes] = useResource("v1/page/nodes", { load }).data ?? [{}, {}];
  return { summary, nodes };
}

export default function Status({ status, page }) {
  const isSignedIn = useRole("auditor");
  const { summary, nodes } = useHealthAndNodes();
  const outages = useResource("v1/page/outages", { gapMs: 5_000 });
  const { title, text, notice, notice_ms: noticeMs } = page.data ?? {};
  const fallback = status.cluster ? `Status of ${status.cluster.split("#")[0]}` : "Status";
  // The fallback must not show for a moment before the network's own title.
  if (!page.data && !page.error) return html`<${Loaded} from=${page} />`;
  const actions = page.data && [siteLink(page.data), actionButton(editPage(page.data))];
  // The visitors of a network that only checks services come for those, so only operators see its policies.
  const isWholeSystem = summary.data?.pays || status.validators > 0;
  const decisions = html`<${LatestDecisions} status=${status} />`;
  return html`<${Page} title=${title ?? fallback} actions=${actions}>
    ${
      notice &&
      html`<section aria-label="Notice">
        <${Notice} tone="info" title=${html`<span class="own-text">${notice}</span>`} hint=${noticeMs && `Posted at ${time(noticeMs)}`} />
      </section>`
    }
    <${Health} summary=${summary} isPlain=${!isSignedIn} />
    ${nodes.data && !nodes.error && summary.data?.health.state !== "unknown" && html`<${TroubledGroups} ...${nodes.data} />`}
    <${NodeStrips} nodes=${nodes} isUnknown=${summary.data?.health.state === "unknown"}>
      ${isSignedIn && html`<${Attention} status=${status} />`}
    <//>
    ${text && html`<p class="own-text">${text}</p>`}
    ${isSignedIn && html`<${Figures} status=${status} summary=${summary.data} hidesPoints />`}
    ${isWholeSystem && decisions}
    ${nodes.data?.groups.length > 0 && html`<${Groups} ...${nodes.data} />`}
    <${NetworkDays} />
    <${RecentOutages} recent=${outages} nowMs=${status.settled_ms} />
    ${isSignedIn && summary.data && !isWholeSystem && decisions}
  <//>`;
}
