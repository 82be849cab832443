// Reads and writes the part of the URL after #, which holds the whole state of a view.

/** @typedef {Record<string, string | number | undefined>} Params */

/** @returns {{path: string[], query: URLSearchParams}} */
export function current() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split(/\?(.*)/s);
  try {
    return { path: path.split("/").filter(Boolean).map(decodeURIComponent), query: new URLSearchParams(query) };
  } catch {
    return { path: [path], query: new URLSearchParams() }; // broken escapes name no page
  }
}

/**
 * The link to a view.
 * @param {string[]} path
 * @param {Params} [params] empty ones are left out
 */
export function href(path, params = {}) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) if (value) query.set(name, String(value));
  return `#/${path.map(encodeURIComponent).join("/")}${query.size ? "?" : ""}${query}`;
}

/**
 * The link to the current view with some parameters changed.
 * @param {Params} params
 */
export function withParams(params) {
  const { path, query } = current();
  return href(path, { ...Object.fromEntries(query), ...params });
}

/**
 * A parameter of the current view, or "".
 * @param {string} name
 */
export const param = (name) => current().query.get(name) ?? "";

/** @param {string} link */
export function go(link) {
  location.hash = link;
}
