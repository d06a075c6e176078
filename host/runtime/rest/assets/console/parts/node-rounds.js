// The latest rounds of one node, as a super has stored them.

import { html } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { useResource } from "../lib/resource.js";
import { standingOf } from "../lib/states.js";
import { Card, Loaded } from "./basics.js";
import { explain } from "./explanation.js";
import { Strip, withStandings } from "./strip.js";

const ROUNDS = 100;

/** Reads only the rounds that are new. */
async function readRounds(path, known) {
  const last = known?.rounds.at(-1);
  const newer = last && (await get(`${path}/rounds?after=${last.round}`));
  const rounds = newer && !newer.next ? [...known.rounds, ...newer.rounds] : (await get(`${path}/rounds`)).rounds;
  const { moves } = await get(`${path}/moves?limit=${2 * ROUNDS}`);
  return { rounds: rounds.slice(-ROUNDS), moves };
}

export function useRounds(node) {
  const { data, error } = useResource(`v1/nodes/${node.node}`, { load: readRounds, gapMs: 1_000 });
  if (!data) return { error };

  const rounds = data.rounds.filter(({ round }) => round > node.joined_round);
  return { data: withStandings(rounds, data.moves, standingOf(node)), error };
}

export const LatestRounds = ({ rounds, selected }) => html`
  <${Card} title="Latest rounds" actions=${html`<span class="muted">Select one to explain it</span>`}>
    <${Loaded} from=${rounds}>${(data) => html`<${Strip} rounds=${data} selected=${selected} onSelect=${explain} />`}<//>
  <//>`;
