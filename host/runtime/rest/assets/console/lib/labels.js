// The items of a label's value, which can be a list with commas.

// The twin of `kernel/src/model/members/labels/items.rs`: the comma in "Korea, Republic of" separates nothing.
const NAME_ENDING = /(^| )(of|the|rep\.)$/i;
const NAME_WITH_COMMA =
  /(^| )(bonaire,sa?int eustatius and saba|congo,(democratic )?republic|helena,ascension and tristan da cunha|korea,(north|republic|south)|micronesia,fed\. sts\.|palestinian territory,occupied|sar,china|taiwan,(province|republic) of china|venezuela,rb|virgin islands,(british|u\.s\.))$/i;
const isOneName = (first, second) => first.length > 3 && (NAME_ENDING.test(second) || NAME_WITH_COMMA.test(`${first},${second}`));

// The twins of `kernel/src/model/members/labels/normal.rs`: labels that look equal are equal.
const visibleText = (text) => text.replace(/[\u00ad\u200b\u2060\ufeff]/g, "").normalize("NFC").replace(/\s+/g, " ");
const normalItem = (item) => item.replace(/^([+-]?\d+)\.(?!000$)0+$/, "$1").toLowerCase().normalize("NFC").replaceAll(", ", ",");

export function labelValues(text = "") {
  const parts = visibleText(text).split(",");
  const values = [];
  while (parts.length) {
    const first = parts.shift();
    values.push(parts.length && isOneName(first.trim(), parts[0].trim()) ? `${first},${parts.shift()}` : first);
  }
  return values.map((value) => value.trim()).filter(Boolean);
}

const normalItems = (text) => labelValues(text).map(normalItem);

/** One spelling of each item: the last one. */
export const distinctItems = (items) => [...new Map(items.map((item) => [normalItem(item), item])).values()];

/** `label` is `KEY` or `KEY=VALUE`. As in the API, values that look equal are equal, and any item of a list matches. */
export function hasLabel(node, label) {
  const [key, ...rest] = label.toLowerCase().split("=");
  const values = Object.hasOwn(node.labels ?? {}, key) ? normalItems(node.labels[key]) : [];
  const wanted = normalItems(rest.join("="));
  return values.some((value) => wanted.length === 0 || wanted.includes(value));
}
