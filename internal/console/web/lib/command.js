// Writes the command line that does the same as an action. It must be safe to paste, whatever a name contains.

import { visible } from "./dom.js";

/** The value of --admin for a command that acts on one node, which must be the one that serves this page. */
export const thisNode = () => (location.protocol === "https:" ? location.origin : location.host);

/**
 * Writes an invisible character as its UTF-8 bytes, because bash expands a Unicode escape only in a locale that has it.
 * @param {string} character
 */
function escapeInvisible(character) {
  return visible(character) === character ? character : encodeURIComponent(character).replaceAll("%", "\\x");
}

/** @param {string} word */
function quote(word) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (visible(word) === word && !/[\n\r\t]/.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const escaped = word.replace(/['\\]/g, "\\$&").replaceAll("\n", "\\n").replaceAll("\r", "\\r");
  return `$'${Array.from(escaped.replaceAll("\t", "\\t"), escapeInvisible).join("")}'`;
}

/**
 * @param {string} words such as "queue purge"
 * @param {string[]} [args]
 * @param {Record<string, string | string[] | boolean | undefined>} [flags] empty and false ones are left out, but
 *   every string in a list is written
 */
export function command(words, args = [], flags = {}) {
  const options = Object.entries(flags).flatMap(([name, value]) =>
    [value].flat().flatMap((one) => {
      if (one === undefined || one === false || value === "") return [];
      return one === true ? [`--${name}`] : [`--${name}`, quote(one)];
    }));
  const quoted = args.map(quote);
  const rest = args.some((arg) => /^-./s.test(arg)) ? [...options, "--", ...quoted] : [...quoted, ...options];
  return ["oncemq", words, ...rest].join(" ");
}
