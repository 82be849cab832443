// Shows a part of a message's body as text, JSON or hex.

import { h } from "../lib/dom.js";
import { bytes, number } from "../lib/format.js";
import { param, withParams } from "../lib/route.js";
import { block, card, empty, muted, tabs, turn } from "./parts.js";

/** The size of the parts in which the node sends a body. */
const partSize = 65_536;

/**
 * @param {Uint8Array} data
 * @param {number} offset of the data in the body
 */
function hexDump(data, offset) {
  const rows = [];
  for (let at = 0; at < data.length; at += 16) {
    const row = [...data.subarray(at, at + 16)];
    const digits = row.map((b) => b.toString(16).padStart(2, "0")).join(" ");
    const letters = row.map((b) => (b >= 32 && b < 127 ? String.fromCharCode(b) : ".")).join("");
    rows.push(`${(offset + at).toString(16).padStart(8, "0")}  ${digits.padEnd(47)}  ${letters}`);
  }
  return rows.join("\n");
}

/** @param {string} text */
function isJson(text) {
  try {
    return typeof JSON.parse(text) === "object";
  } catch {
    return false;
  }
}

/**
 * Indents JSON, or the beginning of it. It works on tokens, because parsing would round long numbers.
 * @param {string} text
 */
function indent(text) {
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.max(0, Math.min(depth, 20)));
  return text.replace(/"(?:[^"\\]|\\.)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (token === "{" || token === "[" || token === ",") return token + newline();
    if (token === "}" || token === "]") return newline() + token;
    return token === ":" ? ": " : token.trim();
  });
}

/** @param {API.MessageDetail} detail */
function pager({ body_offset: offset, body_bytes: total }) {
  const end = Math.min(total, offset + partSize);
  /** @type {(text: string, to: number) => HTMLElement} */
  const link = (text, to) => turn(text, withParams({ offset: to }));
  return total > partSize && h("footer", {},
    muted(`Bytes ${number(offset)}–${number(end)} of ${bytes(total)}`),
    h("div", { class: "row" }, offset > 0 && link("Previous part", Math.max(0, offset - partSize)),
      end < total && [link("Next part", end), link("Last part", Math.floor((total - 1) / partSize) * partSize)]));
}

/** @param {API.MessageDetail} detail */
export function bodyCard(detail) {
  if (detail.body_bytes === 0) return card("Body", empty("The body is empty"));
  const data = Uint8Array.from(atob(detail.body), (c) => c.charCodeAt(0));
  const text = new TextDecoder().decode(data);
  // A part may begin or end in the middle of a character.
  const binary = detail.body_type === "binary" && (text.slice(3, -1).includes("\ufffd") || text.includes("\0"));
  /** @type {Map<string, () => HTMLElement>} */
  const views = new Map([
    ["Text", () => block("Body", text)],
    ["JSON", () => (/^\s*[{[]/.test(text) && detail.body_offset === 0 ? block("Body", indent(text))
      : empty("This is not the beginning of a JSON object or array"))],
    ["Hex", () => block("Body", hexDump(data, detail.body_offset), "unwrapped")],
  ]);
  const fitting = (binary && "Hex") || (isJson(text) && "JSON") || "Text";
  const chosen = views.has(param("as")) ? param("as") : fitting;
  return card("Body", [views.get(chosen)?.(), pager(detail)],
    tabs("Format", [...views.keys()].map((as) => [as, withParams({ as }), as === chosen]), "segments"));
}
