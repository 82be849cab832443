// Shows what needs attention.

import { problems } from "../lib/attention.js";
import { h } from "../lib/dom.js";
import { number, sentence } from "../lib/format.js";
import { href, param, withParams } from "../lib/route.js";
import { badge, card, muted, name, turn } from "./parts.js";
import { terminal } from "./terminal.js";

/** The card shows this many problems at first, and at most that many. */
const [few, many] = [10, 1000];

/** @param {string} reason */
export function reasonBadge(reason) {
  const isCritical = ["full", "held-back", "quota", "stopped"].includes(reason);
  return badge(reason.replace("-", " "), isCritical ? "critical" : "warning");
}

/** @param {API.Cure} cure */
const cureItem = (cure) => h("li", {}, sentence(cure.text), cure.command && terminal(cure.command));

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
