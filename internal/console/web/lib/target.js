// Finds out what would become of messages that are moved, copied, retried or replayed to an address.

import { get, unless } from "./api.js";
import { count } from "./format.js";

/**
 * Reads what a warning needs. The result is undefined if the user may not view it, or the node cannot answer.
 * @type {(...args: Parameters<typeof get>) => Promise<any>}
 */
const read = (...args) => unless(get(...args), 0, 400, 403, 404, 503);

/**
 * Warns if messages would be destroyed at their target, or wait there unnoticed. Otherwise it returns "".
 * @param {string} target a queue, a topic, or TOPIC::NAME
 * @param {number} messages
 */
export async function targetWarning(target, messages) {
  const [address] = target.split("::");
  /** @type {[API.Explanation | undefined, string]} */
  const [why, unread] = await Promise.all([read(["queues", address, "why"]), unreadWarning(address)]);
  const lost = messages - (why?.safe_arrivals ?? Infinity);
  const loss = lost > 0 && `${address} is a ring, or keeps only last values, so this may destroy ` +
    `${count(lost, "message")} there.`;
  return [loss, unread].filter(Boolean).join("\n");
}

/**
 * Warns of a queue without consumers whose messages a route moves on, because stored messages take no routes.
 * @param {string} queue
 */
async function unreadWarning(queue) {
  /** @type {API.Route[]} */
  const routes = (await read(["routes"], { where: `from=${queue}` }))?.routes ?? [];
  const route = routes.find((r) => !r.copy);
  if (!route) return "";
  /** @type {API.Queue | undefined} */
  const q = await read(["queues", queue]);
  if (q?.kind !== "queue" || q.consumers > 0) return "";
  return `Nobody reads ${queue}. The route ${route.name} moves what is sent there to ${route.to}, ` +
    `but these messages take no routes and stay in ${queue}.`;
}
