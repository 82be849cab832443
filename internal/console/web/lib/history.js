// A history keeps the messages that have left a queue or topic. The admin API reads it like a queue.

import { href } from "./route.js";

const prefix = "$history.";

/** @param {string} address */
export const historyOf = (address) => prefix + address;

/**
 * The queue or topic that a history belongs to, or "" for any other name.
 * @param {string} name
 */
export const originOf = (name) => (name.startsWith(prefix) ? name.slice(prefix.length) : "");

/**
 * The link to the list of the messages in a queue or history.
 * @param {string} name
 */
export const messagesLink = (name) =>
  href(originOf(name) ? ["queues", originOf(name), "history"] : ["queues", name, "messages"]);

/** What a user needs for the records that are hidden from it. */
export const hiddenAdvice = "Other users’ subscriptions need the permission browse on $history.TOPIC, " +
  "and a deleted queue or topic needs an administrator.";
