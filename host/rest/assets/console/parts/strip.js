// A node's rounds: one cell for each, with the standing below it.

import { html, useState } from "../vendor/preact.js";
import { count, time } from "../lib/format.js";
import { STANDINGS, conditionOf, empty, toneOf } from "./basics.js";
import { CHECK_FAILED } from "./checks.js";

/** The legend has these words only if a round needs them. */
const RARE = [CHECK_FAILED, "doubtful", "maintenance"];

export const presenceMark = (word) => html`<i class="presence" data-is=${word}></i>`;
const standingMark = (word) => html`<i class="standing ${toneOf(word)}">${word !== "good" && word?.[0]}</i>`;

function describe(round) {
  const points = round.points != null && count(round.points, "point");
  const facts = [conditionOf(round), round.standing, points, round.suspect && "suspect round"];
  const when = round.time_ms ? ` at ${time(round.time_ms)}` : "";
  return `Round ${round.round}${when}: ${facts.filter(Boolean).join(", ")}`;
}

/** The strip is one stop for the Tab key. Arrow keys move within it. */
function moveFocus(event) {
  const { previousSibling, nextSibling, parentNode } = event.target;
  const cells = {
    ArrowLeft: previousSibling,
    ArrowRight: nextSibling,
    Home: parentNode.firstChild,
    End: parentNode.lastChild,
  };
  if (!cells[event.key]) return;
  event.preventDefault();
  cells[event.key].focus();
}

export function Strip({ rounds, selected, onSelect }) {
  const [pointed, setPointed] = useState(null);
  if (rounds.length === 0) return empty("No round has been settled for this node yet.");
  const current = rounds.find(({ round }) => round === (pointed ?? selected)) ?? rounds.at(-1);
  const rare = RARE.filter((word) => rounds.some((round) => conditionOf(round) === word));
  const presences = ["up", "down", ...rare, "unknown", "absent"];
  const cell = (round) => html`
    <button key=${round.round} class=${round.suspect ? "suspect" : ""} tabindex=${round === current ? 0 : -1}
      aria-label=${describe(round)} aria-current=${round.round === selected}
      onFocus=${() => setPointed(round.round)} onPointerEnter=${() => setPointed(round.round)}
      onClick=${() => onSelect?.(round.round)}>
      ${presenceMark(conditionOf(round))}${standingMark(round.standing)}
    </button>`;
  return html`
    <div class="strip" role="toolbar" aria-label="Rounds, oldest first"
      onKeyDown=${moveFocus} onPointerLeave=${() => setPointed(null)}>${rounds.map(cell)}</div>
    <p>${describe(current)}</p>
    <div class="legend" aria-hidden="true">
      ${presences.map((word) => html`<span>${presenceMark(word)}${word}</span>`)}
      ${STANDINGS.map((word) => html`<span>${standingMark(word)}${word}</span>`)}
      ${rounds.some((round) => round.suspect) && html`<span><i class="suspect"></i>suspect round</span>`}
    </div>`;
}
