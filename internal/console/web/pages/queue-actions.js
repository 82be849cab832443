// What an operator can do to a queue or topic.

import { change } from "../lib/api.js";
import { command } from "../lib/command.js";
import { count } from "../lib/format.js";
import { go, href } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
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
const howFinal = (q) => (q.message_history ? "(its history keeps copies)" : "for good");

/** @param {API.Queue} q */
export function askPurge(q) {
  ask({
    title: `Purge ${q.name}`, label: "Purge",
    loss: `This deletes ${count(Math.max(0, q.depth - q.in_flight), "message")} ${howFinal(q)}, and any that ` +
      "arrive before you confirm. Messages that consumers hold are kept.",
    command: () => command(`${q.kind} purge`, [q.name]),
    run: async () => {
      /** @type {API.Done} */
      const done = await change("POST", ["queues", q.name, "purge"], { query: { kind: q.kind } });
      return `Purged ${count(done.removed, "message")}.`;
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
    command: () => command(`${q.kind} rm`, [q.name]),
    run: async () => {
      await change("DELETE", ["queues", q.name], { query: { kind: q.kind } });
      go(href(["queues"]));
      return `The ${q.kind} ${q.name} was deleted.`;
    },
  });
}

/**
 * @param {API.Queue} q
 * @param {string[]} granted the permissions that the user has on the queue
 */
export function queueActions(q, granted) {
  return [
    button("Send a message", () => go(href(["send"], { to: q.name })), { lacks: lacks("send", granted) }),
    button(q.paused ? "Resume" : "Pause", () => askPause(q), { lacks: lacks("manage", granted) }),
    button("Purge", () => askPurge(q), { kind: "danger", lacks: lacks("manage", granted) }),
    button("Delete", () => askDelete(q), { kind: "danger", lacks: lacks("delete", granted) }),
  ];
}
