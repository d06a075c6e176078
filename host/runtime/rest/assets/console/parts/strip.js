// A node's rounds: one cell for each, and below them a band for each standing other than good.

import { html, useState } from "../vendor/preact.js";
import { count, time } from "../lib/format.js";
import { STATES, stateWord } from "../lib/states.js";
import { empty, toneOf } from "./basics.js";

/** A young node's strip begins with blank cells, so that its first rounds stay narrow. */
export const MIN_CELLS = 25;
/** In the order in which a node passes through them. */
const BANDS = ["warned", "suspended", "banned", "probation"];
/** History has other names for two states. */
const CONDITION_STATES = { unobserved: "unknown", out: "absent" };

/** Adds to each round of history its state, and the standing after it. `current` is the standing of a node without moves. */
export function withStandings(rounds, moves, current) {
  function standingAfter(round) {
    const move = moves.findLast((move) => move.round <= round);
    if (!move) return moves[0]?.from ?? current;

    // The standing stays `banned` until the node returns, but the band shows only the ban itself.
    const isOver = move.to === "banned" && move.until_round && round > move.until_round;
    return isOver ? null : move.to;
  }

  return rounds.map((round) => ({
    ...round,
    state: CONDITION_STATES[round.condition] ?? round.condition,
    standing: standingAfter(round.round),
  }));
}

export const presenceMark = (state) => html`<i class="presence ${toneOf(state)}" data-is=${state}></i>`;

function describe(round) {
  // A network that pays nothing must not mention points.
  const points = round.points && count(round.points, "point");
  const cause = round.observation === "failed_check" && "failed its check";
  const standing = round.standing !== "good" && round.standing;
  const facts = [stateWord(round.state), cause, standing, points, round.suspect && "suspect round"];
  const when = round.time_ms ? ` at ${time(round.time_ms)}` : "";
  return `Round ${round.round}${when}: ${[...new Set(facts)].filter(Boolean).join(", ")}`;
}

/** Joins the neighbours with the same value of `field` to `{ value, start, length }`. */
function runsOf(rounds, field) {
  const runs = [];
  for (const [at, { [field]: value }] of rounds.entries()) {
    if (at > 0 && runs.at(-1).value === value) runs.at(-1).length++;
    else runs.push({ value, start: at, length: 1 });
  }
  return runs;
}

const bandsOf = (rounds) => runsOf(rounds, "standing").filter(({ value }) => value && value !== "good");

/** The style sheet shows the word, its initial or nothing, by the width of the band. */
const band = (standing, style) => html`<i class="standing ${toneOf(standing)}" data-standing=${standing}
  data-initial=${standing[0].toUpperCase()} title=${standing} style=${style} aria-hidden="true"></i>`;

function Cells({ rounds, span = 0, cell, ...attributes }) {
  const blanks = Math.max(MIN_CELLS, span, rounds.length) - rounds.length;
  return html`<div class="strip" style=${{ "--cells": String(blanks + rounds.length) }} ...${attributes}>
    ${Array.from({ length: blanks }, () => html`<i class="presence blank"></i>`)}
    ${rounds.map(cell)}
    ${bandsOf(rounds).map(({ value, start, length }) => band(value, { gridColumn: `${blanks + start + 1} / span ${length}` }))}
  </div>`;
}

/** Names the marks that these rounds have. */
export function StripLegend({ rounds }) {
  const states = STATES.filter((state) => rounds.some((round) => round.state === state));
  const standings = BANDS.filter((word) => rounds.some((round) => round.standing === word));
  return html`<div class="legend" aria-hidden="true">
    ${states.map((state) => html`<span>${presenceMark(state)}${stateWord(state)}</span>`)}
    ${standings.map((word) => html`<span>${band(word)}${word}</span>`)}
    ${rounds.some((round) => round.suspect) && html`<span><i class="suspect"></i>suspect round</span>`}
  </div>`;
}

/** A strip without controls, for a page that has many. They share a time axis of `span` rounds. */
export function StripPicture({ rounds, span }) {
  const phrases = (runs) => runs.map(({ value, length }) => `${value} for ${count(length, "round")}`).join(", then ");
  const label = [phrases(runsOf(rounds, "state")), phrases(bandsOf(rounds))].filter(Boolean).join("; ");
  const cell = (round) =>
    html`<i key=${round.round} class="presence ${toneOf(round.state)}" data-is=${round.state} title=${describe(round)}></i>`;
  return html`<${Cells} rounds=${rounds} span=${span} cell=${cell} role="img" aria-label=${label || "No rounds to show"} />`;
}

/** The strip is one stop for the Tab key. Arrow keys move within it. */
function moveFocus(event) {
  const cells = [...event.currentTarget.querySelectorAll("button")];
  const at = cells.indexOf(event.target);
  const next = cells[{ ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: cells.length - 1 }[event.key]];
  if (!next) return;

  event.preventDefault();
  next.focus();
}

export function Strip({ rounds, selected, onSelect }) {
  const [pointed, setPointed] = useState(null);
  if (rounds.length === 0) return empty("No round has been settled for this node yet.");

  const current = rounds.find(({ round }) => round === (pointed ?? selected)) ?? rounds.at(-1);
  const cell = (round) => html`
    <button key=${round.round} class=${round.suspect ? "suspect" : ""} tabindex=${round === current ? 0 : -1}
      aria-label=${describe(round)} aria-current=${round.round === selected}
      onFocus=${() => setPointed(round.round)} onPointerEnter=${() => setPointed(round.round)}
      onClick=${() => onSelect?.(round.round)}>
      ${presenceMark(round.state)}
    </button>`;
  return html`
    <div class="large-strip">
      <${Cells} rounds=${rounds} cell=${cell} role="toolbar" aria-label="Rounds, oldest first"
        onKeyDown=${moveFocus} onPointerLeave=${() => setPointed(null)} />
    </div>
    <div class="card-head"><${StripLegend} rounds=${rounds} /><p>${describe(current)}</p></div>`;
}
