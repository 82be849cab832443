// Reads the list of what needs attention, and marks its queues and subscriptions in other lists.

import { get, unless } from "./api.js";

/** @type {API.Concern[]} The result of the last load. */
let known = [];

/**
 * Loads the problems that the user may view, the most urgent first.
 * @param {number} limit
 * @returns {Promise<{attention: API.Concern[], total: number}>}
 */
export const problems = (limit) => get(["attention"], { limit });

/** Loads what reasonsOf needs. */
export async function loadReasons() {
  known = (await unless(problems(1000), 403))?.attention ?? [];
}

/**
 * The reasons for which an address needs attention, or one of its subscriptions.
 * @param {string} address
 * @param {string} [subscription]
 */
export function reasonsOf(address, subscription) {
  const own = known.filter((p) => p.address === address && (subscription ?? p.subscription) === p.subscription);
  return [...new Set(own.map((p) => p.reason))];
}
