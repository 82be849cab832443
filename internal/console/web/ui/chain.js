// Draws the result of a trace: a box for each stay of a message in a queue, joined by transactions and moves.

import { h } from "../lib/dom.js";
import { count, moment, number, sentence } from "../lib/format.js";
import { href } from "../lib/route.js";
import { icon } from "./icons.js";
import { badge, empty, facts, mono, muted, name } from "./parts.js";

/** @type {Record<string, [label: string, tone: import("./parts.js").Tone, icon: import("./icons.js").IconName]>} */
const states = {
  waiting: ["Waiting", "info", "events"],
  held: ["Held by a consumer", "info", "events"],
  delayed: ["Delayed", "info", "events"],
  consumed: ["Consumed", "ok", "ok"],
  moved: ["Moved", "info", "routes"],
  "dead-lettered": ["Dead-lettered", "critical", "critical"],
  dropped: ["Dropped at a limit", "warning", "warning"],
  replaced: ["Replaced by a newer value", "warning", "warning"],
};

/** @param {API.MessageSummary} m */
const idOf = (m) => m.id || `message ${m.position}`;

/**
 * @param {string[]} items
 * @param {number} [total]
 */
function firstFew(items, total = items.length) {
  const shown = items.slice(0, 5);
  return shown.join(", ") + (total > shown.length ? ` and ${number(total - shown.length)} more` : "");
}

/** @param {API.ChainStep} step */
function circumstances(step) {
  const names = step.subscriptions ?? [];
  const attempts = step.left ? step.attempts : step.message.count;
  return [
    step.to && ` to ${step.to}`, step.user && ` by ${step.user}`,
    names.length > 0 && ` for ${firstFew(names, step.subscribers)}`,
    names.length === 0 && step.subscribers > 0 && ` for ${count(step.subscribers, "subscription")}`,
    attempts > (step.left ? 1 : 0) && `, after ${count(attempts, "attempt")}`,
    step.client && muted(` · client ${step.client}`),
  ];
}

/**
 * @param {API.ChainStep} step
 * @param {boolean} links
 */
function box(step, links) {
  const { message: m, stored } = step;
  const [label, tone, picture] = states[step.state] ?? [sentence(step.state).slice(0, -1), "warning", "warning"];
  const whole = href(["queues", stored.queue, "messages", stored.position], { incarnation: stored.incarnation });
  const deaths = (m.deaths ?? []).slice(step.via === "moved" ? -1 : 0);
  const replay = m.properties.oncemq_replay;
  return h("div", { class: `step ${tone} ${step.match ? "match" : ""}` },
    h("span", { class: "sign" }, icon(picture)),
    h("div", {},
      h("header", {},
        h("div", { class: "row" }, h("strong", {}, name(idOf(m), links ? whole : undefined)),
          h("span", { class: "place" }, muted("in"), name(m.queue, links ? href(["queues", m.queue]) : undefined)),
          step.match && step.match !== "message-id" && badge(`found by its ${step.match.replace("-id", " ID")}`)),
        h("time", { title: m.arrived && `Arrived ${moment(m.arrived)}` },
          step.left ? moment(step.left) : m.arrived && `since ${moment(m.arrived)}`)),
      h("p", {}, h("strong", { class: "state" }, label), circumstances(step)),
      replay && h("p", { class: "muted" }, `A copy from the replay ${replay}`),
      deaths.map((d) => h("p", { class: "muted" },
        `Left ${d.from} at ${moment(d.time)} (${d.reason})`, d.description && `: ${d.description}`)),
      step.via !== "moved" && m.body && !m.body.includes("\ufffd") && mono(m.body.replace(/\s+…$/, ""))));
}

/** @param {API.ChainStep} step */
function transaction(step) {
  const others = (step.consumed_with ?? []).map((m) => `${idOf(m)} in ${m.queue}`);
  return h("div", { class: "joint" }, h("span", { class: "sign" }, icon("transactions")),
    h("p", {}, "The same transaction ", others.length > 0 && `also consumed ${firstFew(others)}, and `,
      h("strong", {}, step.sent ? `sent ${count(step.sent, "message")}` : "sent nothing"), " ",
      step.transaction && mono(step.transaction)));
}

/**
 * Splits steps before each one that is as deep as the first.
 * @param {API.ChainStep[]} steps
 */
function subtrees(steps) {
  const starts = [...steps.keys()].filter((i) => steps[i].depth === steps[0].depth);
  return starts.map((start, i) => steps.slice(start, starts[i + 1]));
}

/**
 * Only a fork is indented, so that a long chain still fits a narrow window.
 * @param {API.ChainStep[]} steps
 * @param {boolean} links
 * @returns {HTMLElement}
 */
function tree([step, ...rest], links) {
  const children = subtrees(rest).map((child) => tree(child, links));
  const gaps = (step.notes ?? []).map((note) => h("li", {}, h("p", { class: "gap" }, sentence(note))));
  const below = [...children, ...gaps];
  return h("li", {}, box(step, links), step.commit && transaction(step),
    below.length > 0 && h("ul", { class: below.length > 1 ? "fork" : "straight" }, below));
}

/**
 * @param {API.Chain} chain
 * @param {{links: boolean}} options links makes names lead to the console's pages
 */
export function drawChain(chain, { links }) {
  if (chain.steps.length === 0) {
    return empty("No message has this ID", "It has left its queue and is in no history, its transaction is not " +
      "committed, or it never arrived.", "search");
  }
  return h("ul", { class: "chain" }, subtrees(chain.steps).map((steps) => tree(steps, links)));
}

/**
 * Tells where the search could look.
 * @param {API.Chain} chain
 */
export function coverage(chain) {
  const involved = new Set(chain.steps.map((step) => step.message.queue));
  const reach = chain.reach.filter((r) => r.since)
    .sort((a, b) => Number(involved.has(b.queue)) - Number(involved.has(a.queue)));
  const shown = reach.slice(0, 8);
  return facts([
    ["Searched", count(chain.searched, "message")],
    ["History reaches back to", reach.length > 0 && [
      shown.map((r) => h("div", { class: "reach" }, name(r.queue), h("time", {}, moment(r.since)))),
      reach.length > shown.length && muted(`and ${number(reach.length - shown.length)} more`)]],
    ["History is empty in", firstFew(chain.reach.filter((r) => !r.since).map((r) => r.queue))],
    ["History is off in", firstFew(chain.history_off)],
    ["You may not browse", firstFew(chain.not_searched.map((skipped) => skipped.queue))],
  ]);
}
