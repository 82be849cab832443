// The client of the admin API.

/** @typedef {Record<string, string | number | string[] | undefined>} Query */
/** @typedef {{query?: Query, body?: unknown, json?: string, headers?: Record<string, string>}} Options */

const csrfKey = "oncemq-csrf";
/** A node answers within 10 s, also when it fails. A frozen one accepts connections but never answers. */
const changeTimeout = 15_000;
const readTimeout = 12_000;

/**
 * Fires "unauthorized" when the node no longer accepts the session, "changed" after a dialog's action, and "failed" if
 * a button could not do its work.
 */
export const signals = new EventTarget();

/** A failed request. Its status is 0 if the node did not answer. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * Whether a change may have taken effect although it has failed. 501 refuses one that needs a higher feature level.
 * @param {unknown} error
 */
export const isInDoubt = (error) =>
  error instanceof ApiError && (error.status === 0 || (error.status >= 500 && error.status !== 501));

/**
 * Keeps the second half of the session's credentials. Unlike a cookie, storage is private to this port.
 * @param {string} token empty to forget it
 */
export function keepCsrf(token) {
  if (token) localStorage.setItem(csrfKey, token);
  else localStorage.removeItem(csrfKey);
}

export const hasSession = () => localStorage.getItem(csrfKey) !== null;

/** @returns {Record<string, string>} */
function credentials() {
  const csrf = localStorage.getItem(csrfKey);
  return csrf ? { "X-Oncemq-Csrf": csrf } : {};
}

/**
 * @param {string[]} path
 * @param {Query} query
 */
function urlOf(path, query) {
  const params = new URLSearchParams();
  const parts = path.map((part, i) => {
    if (part !== "." && part !== "..") return encodeURIComponent(part);
    // A browser would resolve these segments, and the request would reach another resource.
    if (i !== 1) throw new ApiError(400, `a browser cannot use the name "${part}" here; use the command line`);
    params.set("name", part);
    return "$";
  });
  for (const [name, value] of Object.entries(query)) {
    for (const one of [value].flat()) if (one !== undefined && one !== "") params.append(name, String(one));
  }
  return `../api/v1/${parts.join("/")}?${params}`;
}

/**
 * Makes a request. Options.json is a body that is already encoded.
 * @param {string} method
 * @param {string[]} path the parts after /api/v1
 * @param {Options} [options]
 * @returns {Promise<{data: any, tag: string}>} the answer and its ETag
 */
export async function request(method, path, { query = {}, body, json, headers } = {}) {
  const url = urlOf(path, query);
  let response, text;
  try {
    response = await fetch(url, {
      method,
      body: json ?? JSON.stringify(body),
      headers: { "Content-Type": "application/json", ...credentials(), ...headers },
      signal: AbortSignal.timeout(method === "GET" ? readTimeout : changeTimeout),
    });
    text = await response.text();
  } catch {
    const doubt = method === "GET" ? "" : "; the change may have taken effect, so check before you repeat it";
    throw new ApiError(0, "this node does not answer" + doubt);
  }
  return { data: decode(path, response, text), tag: response.headers.get("ETag") ?? "" };
}

/**
 * Returns the value of a response, or throws its error.
 * @param {string[]} path
 * @param {Response} response
 * @param {string} text its body
 */
function decode(path, response, text) {
  const data = response.headers.get("Content-Type")?.includes("json") ? JSON.parse(text) : { detail: text };
  if (response.status === 401 && path[0] !== "session") signals.dispatchEvent(new Event("unauthorized"));
  if (!response.ok) throw new ApiError(response.status, data.detail || response.statusText);
  return data;
}

/**
 * Yields the lines of JSON of an answer that may take any time, as long as they keep coming. Leaving the loop cancels
 * the request.
 * @param {string[]} path
 * @param {Query} query
 * @param {unknown} [body] makes it a POST
 */
export async function* streamLines(path, query, body) {
  const cancel = new AbortController();
  /** @type {<T>(step: Promise<T>) => Promise<T>} */
  const inTime = (step) => {
    const timer = setTimeout(() => cancel.abort(), readTimeout);
    return step.catch(() => Promise.reject(new ApiError(0, "this node does not answer")))
      .finally(() => clearTimeout(timer));
  };
  try {
    const response = await inTime(fetch(urlOf(path, query), {
      method: body ? "POST" : "GET", body: JSON.stringify(body),
      headers: { "Content-Type": "application/json", ...credentials() }, signal: cancel.signal,
    }));
    if (!response.ok) decode(path, response, await inTime(response.text()));
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; reader;) {
      const { done, value } = await inTime(reader.read());
      if (done) return;
      const lines = (rest + value).split("\n");
      rest = lines.pop() ?? "";
      yield* lines.map((line) => JSON.parse(line));
    }
  } finally {
    cancel.abort();
  }
}

/**
 * Reads from this node's replica, which works without a majority and includes the console's own changes.
 * @param {string[]} path
 * @param {Query} [query]
 */
export async function get(path, query = {}) {
  return (await request("GET", path, { query: { ...query, stale: "true" } })).data;
}

/**
 * Makes a change.
 * @param {string} method
 * @param {string[]} path
 * @param {Options} [options]
 */
export async function change(method, path, options) {
  return (await request(method, path, options)).data;
}

/**
 * Returns the answer, or undefined if the request fails with one of the statuses.
 * @template T
 * @param {Promise<T>} answer
 * @param {...number} statuses
 */
export async function unless(answer, ...statuses) {
  try {
    return await answer;
  } catch (error) {
    if (error instanceof ApiError && statuses.includes(error.status)) return undefined;
    throw error;
  }
}
