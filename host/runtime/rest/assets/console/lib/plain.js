// Keeps other people's texts from reversing or hiding the text around them. The characters and their escapes are those
// of the command line.

import { options } from "../vendor/preact.js";

/** Control characters other than white space, line separators, and direction marks. */
const CHANGES_LAYOUT = /(?![\t\n\r])[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

const plain = (text) => text.replace(CHANGES_LAYOUT, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** Filters every text that is rendered from now on. The data stays unchanged, because proofs are checked against it. */
export function filterRenderedTexts() {
  const next = options.vnode;
  options.vnode = (node) => {
    if (typeof node.props === "string") node.props = plain(node.props);
    else if (typeof node.type === "string" && typeof node.props.title === "string") node.props.title = plain(node.props.title);
    next?.(node);
  };
}
