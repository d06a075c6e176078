// A node's rounds: one cell for each, with the standing below it.

import { html, useState } from "../vendor/preact.js";
import { count, time } from "../lib/format.js";
import { STATES, stateWord } from "../lib/states.js";
import { STANDINGS, empty, toneOf } from "./basics.js";

/** The legend has the other states only if a round needs them. */
const USUAL = ["up", "down", "absent", "unknown"];

export const presenceMark = (state) => html`<i class="presence ${toneOf(state)}" data-is=${state}></i>`;
const standingMark = (word) => html`<i class="standing ${toneOf(word)}">${word !== "good" && word?.[0]}</i>`;

function describe(round) {
  const points = round.points != null && count(round.points, "point");
  const cause = round.observation === "failed_check" && "failed its check";
  const facts = [stateWord(round.state), cause, round.standing, points, round.suspect && "suspect round"];
  const when = round.time_ms ? ` at ${time(round.time_ms)}` : "";
  return `Round ${round.round}${when}: ${[...new Set(facts)].filter(Boolean).join(", ")}`;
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
  const states = STATES.filter((state) => USUAL.includes(state) || rounds.some((round) => round.state === state));
  const cell = (round) => html`
    <button key=${round.round} class=${round.suspect ? "suspect" : ""} tabindex=${round === current ? 0 : -1}
      aria-label=${describe(round)} aria-current=${round.round === selected}
      onFocus=${() => setPointed(round.round)} onPointerEnter=${() => setPointed(round.round)}
      onClick=${() => onSelect?.(round.round)}>
      ${presenceMark(round.state)}${standingMark(round.standing)}
    </button>`;
  return html`
    <div class="strip" role="toolbar" aria-label="Rounds, oldest first"
      onKeyDown=${moveFocus} onPointerLeave=${() => setPointed(null)}>${rounds.map(cell)}</div>
    <p>${describe(current)}</p>
    <div class="legend" aria-hidden="true">
      ${states.map((state) => html`<span>${presenceMark(state)}${stateWord(state)}</span>`)}
      ${STANDINGS.map((word) => html`<span>${standingMark(word)}${word}</span>`)}
      ${rounds.some((round) => round.suspect) && html`<span><i class="suspect"></i>suspect round</span>`}
    </div>`;
}
