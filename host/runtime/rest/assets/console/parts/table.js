// Short tables, and long lists in pages.

import { html } from "../vendor/preact.js";
import { NONE } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { route, setQuery } from "../lib/router.js";
import { useStore } from "../lib/store.js";
import { Loaded, empty } from "./basics.js";

/**
 * `columns` maps each heading to a function that returns a row's cell. On a phone, each row becomes a block if it
 * has more than three cells or `stacks` is set, unless `essential` names the headings that stay there.
 * `numbers` are the headings of the columns that are aligned right, and `total` maps headings to the cells of a last row.
 */
export function Table({ rows, columns, none, numbers = [], essential, total, stacks, rowKey = (_, at) => at }) {
  if (rows.length === 0) return none && empty(none);
  const names = Object.keys(columns);
  const style = (name) =>
    [numbers.includes(name) && "number", essential?.includes(name) === false && "wide"].filter(Boolean).join(" ");
  const cell = (name, content) =>
    html`<td data-label=${name} class="${style(name)} ${content === NONE ? "none" : ""}"><div>${content}</div></td>`;
  const cells = (cellOf) => names.map((name) => cell(name, cellOf(name)));
  return html`<table class=${stacks || (names.length > 3 && !essential) ? "stacks" : ""}>
    <thead><tr>${names.map((name) => html`<th scope="col" class=${style(name)}>${name}</th>`)}</tr></thead>
    <tbody>${rows.map((row, at) => html`<tr key=${rowKey(row, at)}>${cells((name) => columns[name](row))}</tr>`)}</tbody>
    ${total && html`<tfoot><tr>${cells((name) => total[name])}</tr></tfoot>`}
  </table>`;
}

const FORWARDS = { parameter: "after", link: "next", labels: ["First page", "Next page"], order: (rows) => rows };
const BACKWARDS = {
  parameter: "before",
  link: "previous",
  labels: ["Newest", "Older"],
  order: (rows) => rows.toReversed(),
};

/** A resource with one page of the list `field`, and the `pager` for it. The address has the page, in the parameter `name`. */
export function usePage(path, field, { name = field, limit = 50, gapMs, load, direction = FORWARDS } = {}) {
  const position = useStore(route).query[name];
  const query = new URLSearchParams({ limit, ...(position && { [direction.parameter]: position }) });
  const page = useResource(`${path}${path.includes("?") ? "&" : "?"}${query}`, { gapMs, load });
  const further = page.data?.[direction.link];
  const pager =
    (position || further) &&
    html`<div class="actions">
      <button aria-disabled=${!position} onClick=${() => setQuery({ [name]: "" })}>${direction.labels[0]}</button>
      <button aria-disabled=${!further} onClick=${() => further && setQuery({ [name]: further })}>${direction.labels[1]}</button>
    </div>`;
  return { ...page, rows: page.data && direction.order(page.data[field]), pager };
}

export function PagedTable({ path, field, limit, gapMs, load, direction, ...table }) {
  const page = usePage(path, field, { limit, gapMs, load, direction });
  // A filtered page can be empty although others are not.
  const none = page.pager ? "This page has no entries." : table.none;
  return html`<${Loaded} from=${page}>${() => html`<${Table} rows=${page.rows} ...${table} none=${none} />`}<//>${page.pager}`;
}

const historyKey = (row) => row.digest ?? `${row.index}/${row.part ?? row.node}/${row.to}`;

/** A list of the past, newest first. */
export const History = (props) =>
  html`<${PagedTable} direction=${BACKWARDS} limit=${10} rowKey=${historyKey} ...${props} />`;
