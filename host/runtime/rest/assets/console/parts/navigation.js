// The links to the screens.

import { html, useLayoutEffect, useRef } from "../vendor/preact.js";

function Menu({ groups, link, isCurrent }) {
  const menu = useRef();
  const close = () => (menu.current.open = false);
  useLayoutEffect(() => {
    const onClick = ({ target }) => (!menu.current.contains(target) || target.closest("a")) && close();
    addEventListener("click", onClick);
    return () => removeEventListener("click", onClick);
  }, []);
  function onKeyDown({ key }) {
    if (key !== "Escape") return;
    close();
    menu.current.firstChild.focus();
  }
  const onFocusOut = ({ relatedTarget }) => relatedTarget && !menu.current.contains(relatedTarget) && close();
  const column = ([name, sections]) => html`<div key=${name} role="group" aria-label=${name}>
    <small aria-hidden="true">${name}</small>${sections.map((section) => link(section))}
  </div>`;
  return html`<details ref=${menu} onKeyDown=${onKeyDown} onFocusOut=${onFocusOut}>
    <summary class=${isCurrent ? "current" : ""}>More</summary>
    <div class="menu">${[...groups].map(column)}</div>
  </details>`;
}

/**
 * Sections with a `group` are in a menu, under that name. They are also in the bar if `bar` is `always`, or if it is `wide`
 * and the window is; `operators` is like `wide` after a sign-in. Sections without a group are only in the bar.
 */
export function Navigation({ sections, current, isSignedIn }) {
  const link = (section, style) => html`
    <a key=${section.path} class=${style} href="#/${section.path}" aria-current=${section === current && "page"}>${section.title}</a>`;
  const inBar = sections.filter(({ group, bar }) => !group || (bar === "operators" ? isSignedIn : bar));
  const groups = Map.groupBy(
    sections.filter(({ group }) => group),
    ({ group }) => group,
  );
  return html`<nav aria-label="Screens">
    ${inBar.map((section) => link(section, section.bar && section.bar !== "always" ? "wide" : undefined))}
    ${groups.size > 0 && html`<${Menu} groups=${groups} link=${link} isCurrent=${current && !inBar.includes(current)} />`}
  </nav>`;
}
