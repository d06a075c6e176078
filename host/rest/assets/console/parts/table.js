// Short tables, and lists of the past in pages.

import { html } from "../vendor/preact.js";
import { useResource } from "../lib/resource.js";
import { route, setQuery } from "../lib/router.js";
import { useStore } from "../lib/store.js";
import { Loaded, empty } from "./basics.js";

/** `columns` maps each heading to a function that returns a row's cell. On a phone, each row becomes a block. */
export function Table({ rows, columns, none, rowKey = (_, at) => at }) {
  if (rows.length === 0) return none && empty(none);
  const entries = Object.entries(columns);
  return html`<table class=${entries.length > 3 ? "stacks" : ""}>
    <thead><tr>${entries.map(([name]) => html`<th scope="col">${name}</th>`)}</tr></thead>
    <tbody>
      ${rows.map(
        (row, at) => html`<tr key=${rowKey(row, at)}>
        ${entries.map(([name, cell]) => html`<td data-label=${name}><div>${cell(row)}</div></td>`)}
      </tr>`,
      )}
    </tbody>
  </table>`;
}

/** The list `field` of a route, newest first. The address has the page, in a parameter of the same name. */
export function History({ path, field, limit = 10, gapMs, ...table }) {
  const before = useStore(route).query[field];
  const position = before ? `&before=${encodeURIComponent(before)}` : "";
  const page = useResource(`${path}?limit=${limit}${position}`, { gapMs });
  const older = page.data?.previous;
  const rowKey = (row) => row.digest ?? `${row.index}/${row.part ?? row.node}/${row.to}`;
  return html`
    <${Loaded} from=${page}>
      ${(data) => html`<${Table} rows=${data[field].toReversed()} rowKey=${rowKey} ...${table} />`}
    <//>
    ${
      (before || older) &&
      html`<div class="actions">
      <button aria-disabled=${!before} onClick=${() => setQuery({ [field]: "" })}>Newest</button>
      <button aria-disabled=${!older} onClick=${() => older && setQuery({ [field]: older })}>Older</button>
    </div>`
    }`;
}
