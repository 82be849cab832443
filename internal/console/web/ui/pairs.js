// Shows settings, grants or attributes compactly.

import { h, visible } from "../lib/dom.js";

/** @param {[name: string, value: unknown][]} entries */
export function pairs(entries) {
  return h("div", { class: "pairs" }, entries.map(([name, value]) => {
    const text = `${name}=${value}`;
    return h("code", { title: text.length > 40 && visible(text) }, text);
  }));
}
