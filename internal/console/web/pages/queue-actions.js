// What an operator can do to a queue or topic.

import { change, request } from "../lib/api.js";
import { command } from "../lib/command.js";
import { count, number } from "../lib/format.js";
import { originOf } from "../lib/history.js";
import { go, href } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { targetWarning } from "../lib/target.js";
import { anyMessages, ask } from "../ui/dialog.js";
import { Question } from "../ui/form.js";
import { button } from "../ui/parts.js";

/** @param {API.Queue} q */
function askPause(q) {
  const [verb, method] = q.paused ? ["Resume", "DELETE"] : ["Pause", "PUT"];
  ask({
    title: `${verb} ${q.name}`, label: verb,
    about: q.paused ? "Consumers get messages again." : "Consumers get no more messages. Senders can still send.",
    command: () => command(`${q.kind} ${verb.toLowerCase()}`, [q.name]),
    run: async () => {
      await change(method, ["queues", q.name, "pause"], { query: { kind: q.kind } });
      return `The ${q.kind} was ${verb.toLowerCase()}d.`;
    },
  });
}

/** @param {API.Queue} q */
const howFinal = (q) => (q.message_history && !originOf(q.name) ? "(its history keeps copies)" : "for good");

/** @typedef {{messages: number, mark: string}} Seen the messages that an action would delete */

/** @type {(noun: string, said: number, now: number) => string} */
const hasMore = (noun, said, now) => `it has ${count(now, noun)} now, and not ${number(said)}`;

/**
 * Asks again if a deletion would end more subscriptions or consumers than its dialog has said.
 * @param {string} noun
 * @param {number} said
 * @param {number} now
 */
function questionIfMore(noun, said, now) {
  if (now <= said) return undefined;
  return new Question(`Nothing was deleted, because ${hasMore(noun, said, now)}.`, `Delete with all ${noun}s`, noun);
}

/**
 * Asks again if an action may delete messages that its dialog has not counted.
 * @param {string} verb
 * @param {string} address
 * @param {Seen} said
 * @param {Seen} now
 */
export function questionIfNew(verb, address, said, now) {
  const isMore = now.messages > said.messages;
  if (!isMore && (now.mark === said.mark || now.messages === 0)) return undefined;
  const cause = isMore ? hasMore("message", said.messages, now.messages)
    : `new messages have arrived in ${address}. This would now delete ${count(now.messages, "message")}`;
  return new Question(`Nothing was deleted, because ${cause}.`, `${verb} whatever is there`, anyMessages);
}

/**
 * Asks again if a target's warning is no longer the one that a dialog has shown.
 * @param {string} verb
 * @param {{target: string, messages: number, warning: string}} said
 */
export async function questionIfTargetChanged(verb, { target, messages, warning }) {
  const now = await targetWarning(target, messages);
  return now && now !== warning ? new Question(now, `${verb} whatever the loss`, `target ${target}`) : undefined;
}

/** @type {(said: Seen, takesAll: boolean) => import("../lib/api.js").Query} */
export const only = (said, takesAll) => (takesAll ? {} : { "max-removed": said.messages, mark: said.mark });

/** @param {{depth: number, in_flight: number}} held by a queue or subscription */
export const waiting = (held) => Math.max(0, held.depth - held.in_flight);

/** @param {{in_flight: number}} held by a queue or subscription */
export const heldNote = ({ in_flight }) => (in_flight === 0 ? ""
  : `Consumers hold ${count(in_flight, "message")}. Only what they still hold when you confirm is kept.`);

/** @type {(q: API.Queue) => Promise<API.Queue>} */
const readAgain = async (q) => (await request("GET", ["queues", q.name])).data;

/**
 * A message that one subscription's consumer holds may still wait in another.
 * @param {API.Queue} q
 */
const purgeable = (q) => ({ messages: q.kind === "topic" ? q.depth : waiting(q), mark: q.mark });

/** @type {(q: API.Queue) => Seen} */
const stored = (q) => ({ messages: q.depth, mark: q.mark });

/** @param {API.Queue} q */
export function askPurge(q) {
  const what = (q.kind === "topic" ? "up to " : "") + count(purgeable(q).messages, "message");
  ask({
    title: `Purge ${q.name}`, label: "Purge",
    loss: `This deletes ${what} ${howFinal(q)}. ${heldNote(q)}`,
    check: async () => questionIfNew("Purge", q.name, purgeable(q), purgeable(await readAgain(q))),
    command: () => command(`${q.kind} purge`, [q.name]),
    run: async (_, takesAll) => {
      const query = { kind: q.kind, ...only(purgeable(q), takesAll) };
      /** @type {API.Done} */
      const done = await change("POST", ["queues", q.name, "purge"], { query });
      return `Purged ${count(done.removed, "message")}${q.subscriptions > 1 ? ", counted for each subscription" : ""}.`;
    },
  });
}

/** @param {API.Queue} q */
function askDelete(q) {
  const subscriptions = q.kind === "topic" ? ` and ${count(q.subscriptions, "subscription")}` : "";
  ask({
    title: `Delete ${q.name}`, label: "Delete",
    loss: `This deletes the ${q.kind} with ${count(q.depth, "message")}${subscriptions} ${howFinal(q)}, and detaches ` +
      `${count(q.consumers, "consumer")}.`,
    check: () => readAgain(q).then((now) => [questionIfNew("Delete", q.name, stored(q), stored(now)),
      questionIfMore("subscription", q.subscriptions, now.subscriptions),
      questionIfMore("consumer", q.consumers, now.consumers)]),
    command: () => command(`${q.kind} rm`, [q.name]),
    run: async (_, takesAll) => {
      await change("DELETE", ["queues", q.name], { query: { kind: q.kind, ...only(stored(q), takesAll) } });
      go(href(["queues"]));
      return `The ${q.kind} ${q.name} was deleted.`;
    },
  });
}

/** @param {API.Queue} topic */
function askSubscribe(topic) {
  ask({
    title: `Add a subscription to ${topic.name}`, label: "Add",
    about: "It keeps the messages that are sent from now on, until its consumers take them.",
    fields: [
      { name: "name", label: "Name", required: true, half: true },
      { name: "user", label: "User whose consumers read it", required: true, half: true },
      { name: "selector", label: "Selector", placeholder: "all messages" },
    ],
    command: (v) => command("sub create", [topic.name, v.name || "NAME"], { user: v.user, selector: v.selector }),
    run: async (body) => {
      /** @type {API.CreatedSubscription} */
      const { existed } = await change("POST", ["queues", topic.name, "subscriptions"], { body });
      return `The subscription ${body.name} ${existed ? "already exists" : "was added"}.`;
    },
  });
}

/**
 * @param {API.Queue} q
 * @param {string[]} granted the permissions that the user has on the queue
 */
export function queueActions(q, granted) {
  return [
    q.kind === "topic" && button("Add a subscription", () => askSubscribe(q),
      { lacks: lacks("create", granted) || lacks("consume", granted) }),
    button("Send a message", () => go(href(["send"], { to: q.name })), { lacks: lacks("send", granted) }),
    button(q.paused ? "Resume" : "Pause", () => askPause(q), { lacks: lacks("manage", granted) }),
    button("Purge", () => askPurge(q), { kind: "danger", lacks: lacks("manage", granted) }),
    button("Delete", () => askDelete(q), { kind: "danger", lacks: lacks("delete", granted) }),
  ];
}
