// Draws the result of a trace: a box for each stay of a message in a queue, joined by transactions and moves.

import { h } from "../lib/dom.js";
import { count, moment, number, sentence } from "../lib/format.js";
import { hiddenAdvice } from "../lib/history.js";
import { href } from "../lib/route.js";
import { icon } from "./icons.js";
import { badge, empty, facts, mono, muted, name } from "./parts.js";

/** @type {Record<string, [label: string, tone: import("./parts.js").Tone, icon: import("./icons.js").IconName]>} */
const states = {
  waiting: ["Waiting", "info", "events"],
  held: ["Held by a consumer", "info", "events"],
  delayed: ["Delayed", "info", "events"],
  "on-hold": ["On hold", "warning", "warning"],
  consumed: ["Consumed", "ok", "ok"],
  moved: ["Moved", "info", "routes"],
  "dead-lettered": ["Dead-lettered", "critical", "critical"],
  dropped: ["Dropped at a limit", "warning", "warning"],
  replaced: ["Replaced by a newer value", "warning", "warning"],
};

/**
 * A long ID loses its middle, because IDs often differ only at their ends.
 * @param {API.MessageSummary} m
 */
const idOf = (m) => (m.id || `message ${m.position}`).replace(/^(.{40}).{2,}(.{24})$/su, "$1…$2");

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
  const user = step.user !== "ANONYMOUS" && step.user;
  const client = step.client_name ? `${step.client} (${step.client_name})` : step.client;
  return [
    step.due && ` until ${moment(step.due)}`,
    step.to && ` to ${step.to}`, (user || client) && ` by ${user || client}`,
    names.length > 0 && ` for ${firstFew(names, step.subscribers)}`,
    names.length === 0 && step.subscribers > 0 && ` for ${count(step.subscribers, "subscription")}`,
    attempts > (step.left ? 1 : 0) && `, after ${count(attempts, "attempt")}`,
    step.routed_from && `, by a route from ${step.routed_from}`,
    user && client && muted(` · client ${client}`),
  ];
}

/**
 * Tells which queues the message has left before. Of the queue in the box above, it tells only why.
 * @param {API.ChainStep} step
 */
function pastOf({ via, unseen, message }) {
  const deaths = message.deaths ?? [];
  /** @param {API.Death} d */
  const cause = (d) => (d.description ? `${d.reason} (${d.description.replace(/^oncemq:\w+: /, "")})` : d.reason);
  const told = via === "moved" ? deaths.length - (unseen ?? 0) : 0;
  const last = deaths[told - 1];
  // A move has a description only if the message was put on hold, or corrected.
  const untold = deaths.slice(told).map((d) => (d.reason === "moved" && d.description
    ? `In ${d.from} at ${moment(d.time)}: ${d.description}` : `Left ${d.from} at ${moment(d.time)}: ${cause(d)}`));
  if (last?.reason === "moved" && last.description) return [sentence(last.description), ...untold];
  return last && !["moved", "expired"].includes(last.reason) ? [`Cause: ${cause(last)}`, ...untold] : untold;
}

/** @param {API.ChainStep} step */
const transactionID = (step) => step.transaction && h("code", { class: "tx" }, `tx ${step.transaction}`);

/**
 * @param {API.ChainStep} step
 * @param {boolean} links
 */
function box(step, links) {
  const { message: m, stored } = step;
  const [label, tone, picture] = states[step.state] ?? [sentence(step.state).slice(0, -1), "warning", "warning"];
  const whole = href(["queues", stored.queue, "messages", stored.position], { incarnation: stored.incarnation });
  return h("div", { class: `step ${tone} ${step.match ? "match" : ""}` },
    h("span", { class: "sign" }, icon(picture)),
    h("div", {},
      h("header", { class: "spread" },
        h("div", { class: "row" }, h("strong", {}, name(idOf(m), links ? whole : undefined)),
          h("span", { class: "place" }, muted("in"), name(m.queue, links ? href(["queues", m.queue]) : undefined)),
          step.match && step.match !== "message-id" && badge(`found by its ${step.match.replace("-id", " ID")}`),
          step.relation === "same" && badge("the same message, or a copy")),
        h("time", { title: m.arrived && `Arrived ${moment(m.arrived)}` },
          step.left ? moment(step.left) : m.arrived && `since ${moment(m.arrived)}`)),
      h("div", { class: "spread" }, h("p", {}, h("strong", { class: "state" }, label), circumstances(step)),
        !step.sent && transactionID(step)),
      step.prepared && h("p", {}, "A prepared transaction has received it, and is not decided yet"),
      step.replay && h("p", { class: "muted" }, `A copy from the replay ${step.replay}`),
      step.match === "property" &&
        h("p", {}, mono(Object.entries(m.properties).map(([key, value]) => `${key}=${value}`).join(" ").slice(0, 300))),
      step.passage && step.passage !== m.body && step.match !== "message-id" &&
        h("p", {}, muted("Match: "), mono(step.passage)),
      pastOf(step).map((text) => h("p", { class: "muted" }, text)),
      step.via !== "moved" && m.body && !m.body.includes("\ufffd") && mono(m.body.replace(/\s+…$/, ""))));
}

/** @param {API.ChainStep} step */
function transaction(step) {
  const others = (step.consumed_with ?? []).map((m) => `${idOf(m)} in ${m.queue}`);
  const also = `also consumed ${others.slice(0, 3).join(", ")}${others.length > 3 ? " and others" : ""}, and `;
  return h("div", { class: "joint" }, h("span", { class: "sign" }, icon("transactions")),
    h("div", { class: "spread" }, h("p", {}, "The same transaction ", others.length > 0 && also,
      h("strong", {}, `sent ${count(step.sent, "message")}`)), transactionID(step)));
}

const outbox = () => h("div", { class: "joint" }, h("span", { class: "sign" }, icon("transactions")),
  h("p", {}, "Its handler ", h("strong", {}, "sent through an outbox")));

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
  const own = h("li", {}, box(step, links), step.sent > 0 && transaction(step),
    subtrees(rest).some(([child]) => child.via === "outbox") && outbox(),
    below.length > 0 && h("ul", { class: below.length > 1 ? "fork" : "straight" }, below));
  if (!step.origin) return own;
  return h("li", {}, h("p", { class: "gap" }, sentence(step.origin)), h("ul", { class: "straight" }, own));
}

/**
 * @param {API.Chain} chain
 * @param {{links: boolean}} options links makes names lead to the console's pages
 */
export function drawChain(chain, { links }) {
  if (chain.steps.length === 0 && chain.prepared) {
    return empty("No queue has it", "Only a prepared transaction has a message with this ID.", "transactions");
  }
  if (chain.steps.length === 0 && (chain.inconclusive || chain.truncated)) {
    return empty("The search could not tell", "Try again.", "search");
  }
  if (chain.steps.length === 0) {
    return empty("No message found", "It has left its queue and is in no history that you may read, " +
      "its transaction is not committed, or it never arrived.", "search");
  }
  return h("ul", { class: "chain" }, subtrees(chain.steps).map((steps) => tree(steps, links)));
}

/**
 * Draws the messages that contain a text, each with a link to its own story.
 * @param {API.Chain} chain
 */
export function drawMatches(chain) {
  if (chain.steps.length === 0) {
    return empty("No message found", "None has this ID or contains this text, where the search could look.", "search");
  }
  return h("ul", { class: "chain" }, chain.steps.map((step) => h("li", {}, box(step, true),
    step.message.id && h("p", {}, h("a", { href: href(["trace"], { id: step.message.id }) }, "Trace this message")))));
}

/**
 * Tells where the search could look.
 * @param {API.Chain} chain
 */
export function coverage(chain) {
  const reach = chain.reach.filter((r) => r.since);
  const shown = reach.slice(0, 8);
  return facts([
    ["Searched", count(chain.searched, "message")],
    ["Bodies not searched", chain.skipped_bodies && `${number(chain.skipped_bodies)}, binary or above 1 MiB`],
    ["History reaches back to", reach.length > 0 && [
      shown.map((r) => h("div", { class: "reach spread" }, name(r.queue), h("time", {}, moment(r.since)))),
      reach.length > shown.length && muted(`and ${number(reach.length - shown.length)} more`)]],
    ["History lacks", chain.restored &&
      `What happened between the backup and the restore at ${moment(chain.restored)}`],
    ["History is empty in", firstFew(chain.reach.filter((r) => !r.since).map((r) => r.queue))],
    ["History is off in", firstFew(chain.history_off)],
    ["You may not browse", firstFew(chain.not_searched.map((skipped) => skipped.queue))],
    ["You may not read some records of", chain.hidden && [firstFew(chain.hidden), h("p", {}, muted(hiddenAdvice))]],
  ]);
}
