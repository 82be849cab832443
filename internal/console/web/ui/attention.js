// Shows what needs attention.

import { problems } from "../lib/attention.js";
import { h } from "../lib/dom.js";
import { number, sentence } from "../lib/format.js";
import { href, param, withParams } from "../lib/route.js";
import { lacks, me } from "../lib/session.js";
import { badge, card, muted, name, turn } from "./parts.js";
import { terminal } from "./terminal.js";

/** The card shows this many problems at first, and at most that many. */
const [few, many] = [10, 1000];

/** @param {string} reason */
export function reasonBadge(reason) {
  const isCritical = ["full", "held-back", "quota", "stopped"].includes(reason);
  return badge(reason.replace("-", " "), isCritical ? "critical" : "warning");
}

/**
 * The commands that advice names, where the console does the same, and the permissions for that if not just manage.
 * @type {[RegExp, string, string[]?][]}
 */
const buttons = [
  [/^(queue|topic) resume/, "“Resume” on the address's page"],
  [/^queue purge/, "“Purge” on the queue's page"],
  [/^policy update \S*::/, "“Add a policy” in Policies"],
  [/^(queue|topic|policy) update/, "“Set its policy” on the address's page"],
  [/^(queue|topic) retry --dead-letter/, "“Dead-letter” in the address's list of failing messages",
    ["manage", "consume"]],
  [/^(queue|topic) retry --body/, "“Correct” in the address's list of failing messages", ["manage", "send"]],
  [/^(queue|topic) retry/, "“Retry all now” on the address's page"],
  [/^sub resume/, "“Resume” in the topic's Subscriptions"],
  [/^sub purge/, "“Purge” in the topic's Subscriptions"],
  [/^sub rm/, "“Delete” in the topic's Subscriptions", ["delete"]],
  [/^conn close/, "“Close” in Connections"],
];

/**
 * Names the button that does the same as the command in a piece of advice, if the user may press it.
 * @param {string} [advice]
 * @param {string[]} [granted] the permissions on the address; by default those on any address
 */
export function buttonFor(advice = "", granted = me.any_permissions) {
  const [, words = ""] = advice.match(/(?:^|: )oncemq (.*)/) ?? [];
  const [, place, needs = ["manage"]] = buttons.find(([pattern]) => pattern.test(words)) ?? [];
  return place && !needs.some((permission) => lacks(permission, granted)) && muted(` Here, use ${place}.`);
}

/** @param {API.Cure} cure */
const cureItem = ({ text, command }) => h("li", {}, sentence(text), buttonFor(command), command && terminal(command));

/**
 * Senders also wait for addresses that do not exist.
 * @param {API.Concern} p
 */
const linkTo = (p) => (["blocked", "refused", "schedule"].includes(p.reason)
  ? href(["queues"], { search: p.address }) : href(["queues", p.address]));

/** @param {API.Concern} p */
function entry(p) {
  return h("div", { class: "concern" },
    h("div", { class: "row" }, p.address && name(p.address, linkTo(p)), reasonBadge(p.reason),
      p.stopped_s !== undefined && reasonBadge("stopped")),
    h("p", {}, sentence(p.text)),
    (p.causes ?? []).map((cause) => h("p", {}, sentence(cause))),
    p.cures.length > 0 && h("ul", {}, p.cures.map(cureItem)));
}

/** The card with the most urgent problems, or nothing if there is none. */
export async function attentionCard() {
  const shown = param("problems") ? many : few;
  const { attention, total } = await problems(shown);
  return total > 0 && card("Needs attention", attention.map(entry),
    total > shown && h("div", { class: "row" }, muted(`the first ${number(shown)} of ${number(total)}`),
      shown < many && turn("Show more", withParams({ problems: "all" }))));
}
