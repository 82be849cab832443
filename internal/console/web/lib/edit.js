// Saves a form only if nobody else has changed its object since the form was opened.

import { change, request, unless } from "./api.js";

/**
 * @param {unknown} value
 * @returns {value is Record<string, unknown>}
 */
const isRecord = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/**
 * Lists the values that differ.
 * @param {unknown} was
 * @param {unknown} now
 * @param {string} [label] of these values
 * @returns {string[]}
 */
function differences(was, now, label = "") {
  if (isRecord(was) || isRecord(now)) {
    const [before, after] = [was, now].map((value) => (isRecord(value) ? value : {}));
    return Object.keys({ ...before, ...after })
      .flatMap((key) => differences(before[key], after[key], `${label} ${key}`.trim()));
  }
  const [before, after] = [was, now].map((value) => String(value ?? "").slice(0, 200) || "none");
  return JSON.stringify(was) === JSON.stringify(now) ? [] : [`${label}: was ${before}, is now ${after}`];
}

/**
 * The error for a form whose object has changed.
 * @param {unknown} was
 * @param {unknown} now undefined if it is gone
 */
export function staleError(was, now) {
  if (!now) {
    return new Error("nothing was saved, because someone has deleted it since you read it. " +
      "If you still want it, copy your text, close this dialog and add it again");
  }
  return new Error(["nothing was saved, because it has changed since you read it:", ...differences(was, now),
    "Save again to replace that with what you see here"].join("\n"));
}

/**
 * Reads an object for a form. A refused save tells the user what has changed, so the next one may replace that.
 * @param {string[]} path
 * @param {(data: any) => unknown} [shown] picks the parts of the object that someone can change
 */
export async function beginEdit(path, shown = (data) => data) {
  const edit = {
    ...await request("GET", path),
    /** @param {unknown} body */
    async save(body) {
      const saved = await unless(change("PUT", path, { body, headers: { "If-Match": edit.tag } }), 412);
      if (saved) return saved;
      const now = await unless(request("GET", path), 404);
      const error = staleError(shown(edit.data), now && shown(now.data));
      Object.assign(edit, now);
      throw error;
    },
  };
  return edit;
}
