// Keeps the key of a send whose outcome is unknown, so that it can be finished after a reload or a new login.

import { ApiError, isInDoubt } from "./api.js";
import { me } from "./session.js";

/** @typedef {{key: string, since: number}} Attempt since is its start by the browser's clock, in milliseconds */

/** @type {Map<string, Attempt>} This tab's attempts. It must still repeat one that another tab has finished. */
const own = new Map();

/**
 * Names a message by a hash (FNV-1a), so that no body stays in the browser.
 * @param {unknown} message
 */
function slotOf(message) {
  const bytes = new TextEncoder().encode(JSON.stringify(message));
  return `oncemq-attempt-${me.user}-${bytes.reduce((hash, byte) => Math.imul(hash ^ byte, 0x1000193), 0x811c9dc5)}`;
}

/** @type {(message: unknown) => Attempt | undefined} */
export const unfinished = (message) =>
  own.get(slotOf(message)) ?? JSON.parse(localStorage.getItem(slotOf(message)) ?? "null") ?? undefined;

/**
 * Calls send with the message's unfinished attempt, or with a new one, and keeps that until its outcome is known.
 * @template T
 * @param {unknown} message the values that tell it from other messages
 * @param {(attempt: Attempt) => Promise<T>} send
 * @param {(key: string) => string} [elsewhere] says how another node's console can finish it
 */
export async function sendOnce(message, send, elsewhere) {
  const [slot, earlier] = [slotOf(message), unfinished(message)];
  const attempt = earlier ?? { key: crypto.randomUUID(), since: Date.now() };
  const forget = () => {
    localStorage.removeItem(slot);
    own.delete(slot);
  };
  localStorage.setItem(slot, JSON.stringify(attempt));
  own.set(slot, attempt);
  const result = await send(attempt).catch((error) => {
    if (!isInDoubt(error)) {
      if (!earlier) forget(); // a refused repeat says nothing about the attempt before it
      throw error;
    }
    throw new ApiError(error.status, `${error.status ? error.message : "this node does not answer"}. The message ` +
      "may have been sent. To finish it, confirm again here, which checks whether that is safe. " +
      `${elsewhere?.(attempt.key) ?? ""}The command above works with any node, but sends a second message unless the ` +
      "address remembers the duplicate ID");
  });
  forget();
  return result;
}
