// The failing messages of a queue or topic, and the groups that wait with them.

import { change, get, unless } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { count, duration, moment, number } from "../lib/format.js";
import { href, param, withParams } from "../lib/route.js";
import { lacks, permissionsOn } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { Question } from "../ui/form.js";
import { pageLinks } from "../ui/list.js";
import { button, card, facts, muted, name, padded, turn } from "../ui/parts.js";
import { figure, table } from "../ui/table.js";
import { askCorrectOnHold } from "./correct.js";

/**
 * @param {API.Queue} q
 * @param {number} said how many messages the dialog has said to wait
 */
async function questionIfMore(q, said) {
  /** @type {API.Explanation} */
  const { retrying = 0, on_hold: onHold = 0 } = await get(["queues", q.name, "why"]);
  if (retrying + onHold <= said) return undefined;
  return new Question(`${count(retrying + onHold, "message")} wait now.`, "Retry whatever waits", "any retries");
}

/**
 * @param {API.Queue} q
 * @param {number} messages how many wait
 * @param {string} [id] undefined for all
 */
function askRetry(q, messages, id) {
  ask({
    title: `Retry ${count(messages, "message")} now`, label: "Retry",
    about: "A message that fails again has used one more of its attempts, and waits as before. " +
      "One that is on hold starts again with all its attempts.",
    command: () => command(`${q.kind} retry`, [q.name], { id }),
    check: async () => (id ? undefined : questionIfMore(q, messages)),
    run: async () => {
      let total = 0;
      let after = "";
      do {
        /** @type {API.RetriedNow} */
        const done = await change("POST", ["queues", q.name, "retries"], { body: { id, after } });
        total += done.messages;
        after = done.next ?? "";
      } while (after);
      return `Retrying ${count(total, "message")} now.`;
    },
  });
}

/**
 * @param {API.Queue} q
 * @param {API.WaitingRetry} retry
 */
function askDeadLetter(q, { id, group, holds_group: holdsGroup }) {
  ask({
    title: `Make message ${id} a dead letter`, label: "Dead-letter",
    about: "It moves to the dead-letter queue, from which you can retry it later.",
    loss: holdsGroup && `The later messages of the group ${group} go on without it.`,
    command: () => command(`${q.kind} retry`, [q.name], { id, "dead-letter": true }),
    run: async () => {
      await change("POST", ["queues", q.name, "retries"], { body: { id, dead_letter: true } });
      return "The message is a dead letter.";
    },
  });
}

/** @param {API.WaitingRetry} retry */
function nextAttempt({ state, next_attempt: due }) {
  if (state === "delayed") return moment(due);
  if (state === "on-hold") return "on hold";
  return state === "due" ? "due" : "in flight";
}

/**
 * The buttons for one failing message.
 * @param {API.Queue} q
 * @param {API.WaitingRetry} r
 * @param {string[]} granted the permissions that the user has on q
 * @param {boolean} small
 */
function buttons(q, r, granted, small) {
  const missing = lacks("manage", granted);
  return [
    ["delayed", "on-hold"].includes(r.state) &&
      button("Retry now", () => askRetry(q, 1, r.id), { small, lacks: missing }),
    r.state === "on-hold" &&
      button("Correct", () => askCorrectOnHold(q, r.id), { small, lacks: missing || lacks("send", granted) }),
    button("Dead-letter", () => askDeadLetter(q, r),
      { small, kind: "danger", lacks: missing || lacks("consume", granted) }),
  ];
}

/**
 * Says when a message is tried again, and offers what can be done. It returns nothing unless the message has failed.
 * @param {string} address
 * @param {string} subscription its ID, or ""
 * @param {string} position
 */
export async function failureCard(address, subscription, position) {
  const prefix = subscription && `${subscription}:`;
  const after = `${prefix}${BigInt(position) - 1n}`;
  /** @type {API.WaitingRetries | undefined} */
  const page = await unless(get(["queues", address, "retries"], { after }), 400, 403, 404);
  const r = page?.retries.find(({ id }) => id === prefix + position);
  if (!r) return undefined;
  const [q, granted] = await Promise.all([get(["queues", address]), permissionsOn(address)]);
  return card("It has failed", [
    padded(facts([["Last error", r.last_error], ["Failures", number(r.failures)], ["Next attempt", nextAttempt(r)]])),
    h("footer", {}, h("div", { class: "row" }, buttons(q, r, granted, false)))]);
}

/**
 * @param {API.Queue} q
 * @param {API.WaitingRetry} r
 */
function linkTo(q, r) {
  const [position, subscription] = r.id.split(":").reverse();
  return name(r.group || `none (message ${position})`,
    href(["queues", q.name, "messages", position], { subscription }));
}

/**
 * Returns the card of the failing messages, or nothing if the user sees none.
 * @param {API.Queue} q
 * @param {API.Explanation} why
 */
export async function retriesCard(q, { retries: urgent = [], retrying = 0, on_hold: onHold = 0, failing = 0 }) {
  if (urgent.length === 0) return undefined;
  const granted = await permissionsOn(q.name);
  /** @type {Partial<API.WaitingRetries>} */
  const { retries = urgent, next } =
    param("failing") ? await get(["queues", q.name, "retries"], { after: param("after") }) : {};
  /** @type {import("../ui/table.js").Column<API.WaitingRetry>[]} */
  const columns = [
    { title: "Group", cell: (r) => linkTo(q, r) },
    { title: "Age", numeric: true, cell: (r) => figure(r.age_s, duration) },
    { title: "Attempts", numeric: true, cell: (r) => figure(r.attempts) },
    { title: "Failures", numeric: true, cell: (r) => figure(r.failures) },
    { title: "Last error", wraps: true, cell: (r) => r.last_error || muted("not reported") },
    { title: "Next attempt", cell: (r) => muted(nextAttempt(r)) },
    { title: "", cell: (r) => buttons(q, r, granted, true) },
  ];
  if (q.kind === "topic") columns.unshift({ title: "Subscription", cell: (r) => name(r.subscription) });
  const isPart = retries.length < failing;
  return card("Waiting for a retry", [
    table("Waiting for a retry", columns, retries),
    h("footer", {},
      h("div", { class: "row pager" }, muted(isPart && `${number(retries.length)} of `, count(failing, "message")),
        param("failing") ? pageLinks(next) : isPart && turn("Page through all", withParams({ failing: "all" }))),
      retrying + onHold > 0 && button("Retry all now", () => askRetry(q, retrying + onHold),
        { small: true, lacks: lacks("manage", granted) })),
  ]);
}
