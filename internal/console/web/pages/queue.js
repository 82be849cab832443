// One queue or topic: its heading, its tabs, and the summary of what goes on in it.

import { get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes, count, duration, moment, number, sentence } from "../lib/format.js";
import { historyOf } from "../lib/history.js";
import { region } from "../lib/live.js";
import { href } from "../lib/route.js";
import { permissionsOn } from "../lib/session.js";
import { buttonFor } from "../ui/attention.js";
import { depthChart, sampleCharts, rateChart } from "../ui/samples.js";
import { card, columns, empty, heading, mono, name, notice, padded, stats, tabs } from "../ui/parts.js";
import { table } from "../ui/table.js";
import { terminal } from "../ui/terminal.js";
import { consumerList, subscriptionList } from "./consumers.js";
import { messagePage } from "./message.js";
import { backlogPage, messageBrowser } from "./messages.js";
import { policyButton, settingTexts } from "./policies.js";
import { queueActions } from "./queue-actions.js";
import { stateBadges } from "./queues.js";
import { replayButton } from "./replay.js";
import { retriesCard } from "./retries.js";
import { routesPanel } from "./routes.js";

/** @param {API.Queue} q */
function reach({ name: address, message_history: kept }) {
  if (!kept) return { label: "History", value: "Off", note: "a policy turns it on" };
  const tile = { label: "History", href: href(["queues", address, "history"]) };
  if (!kept.oldest) return { ...tile, value: "Empty", note: `keeps ${duration(kept.retention_ms / 1000)}` };
  const age = Math.max(0, Date.now() - Date.parse(kept.oldest)) / 1000;
  return { ...tile, value: duration(age), note: `of at most ${duration(kept.retention_ms / 1000)}` };
}

/** @param {API.QueueHistory} kept */
function historyFigures(kept) {
  const [day, time] = moment(kept.oldest).split(" ");
  // A replay from the time that is shown must not begin before the history is complete.
  const complete = new Date(Math.ceil(Date.parse(kept.complete_since) / 1000) * 1000);
  const gap = Date.parse(kept.complete_since) > (Date.parse(kept.oldest) || 0) &&
    `complete only since ${moment(complete.toISOString())}`;
  return stats([
    { label: "Reaches back to", value: day || "–", note: [time, gap].filter(Boolean).join("; ") },
    { label: "Messages kept", value: number(kept.records), note: bytes(kept.bytes) },
    {
      label: "Kept for", value: duration(kept.retention_ms / 1000),
      note: kept.max_bytes ? `up to ${bytes(kept.max_bytes)}` : "while there is space",
    },
  ]);
}

/**
 * @param {API.Queue} q
 * @param {boolean} reads whether the user may browse it
 */
function figures(q, reads) {
  return stats([
    { label: "Messages", value: number(q.depth), note: bytes(q.bytes) },
    { label: "In flight", value: number(q.in_flight), note: "not yet settled" },
    {
      label: "Delayed", value: number(q.delayed - (q.on_hold ?? 0)),
      note: q.on_hold ? `besides ${number(q.on_hold)} on hold` : "due later",
    },
    { label: "Oldest", value: q.age_s ? duration(q.age_s) : "–", note: "due, not yet consumed" },
    {
      label: "Consumers", value: number(q.consumers),
      note: q.kind === "topic" ? count(q.subscriptions, "subscription") : "attached now",
    },
    reads ? reach(q) : { ...reach(q), href: undefined },
    ...(q.duplicate_ids
      ? [{ label: "Duplicate IDs", value: number(q.duplicate_ids), note: `reach back ${duration(q.oldest_id_s)}` }]
      : []),
  ]);
}

/** @param {string} address */
async function diagnosis(address) {
  /** @type {[API.Queue, API.Explanation, (setting: string, value: unknown) => string]} */
  const [q, why, text] = await Promise.all([get(["queues", address]), get(["queues", address, "why"]), settingTexts()]);
  const causes = why.reasons.filter((reason) => !why.route_notes?.includes(reason));
  const granted = await permissionsOn(address);
  const reasons = causes.length > 0
    ? padded(h("div", { class: "reasons" },
      causes.map((cause) => notice("info", sentence(cause), buttonFor(cause, granted)))))
    : empty("Nothing is waiting", q.depth > 0 && "Consumers are working on all of its messages.", "ok");
  const policy = why.settings.length === 0 ? empty("No policy applies", "Every setting has its default.", "policies")
    : table("Effective policy", [
      { title: "Setting", cell: (s) => s.setting },
      { title: "Value", cell: (s) => mono(text(s.setting, s.value)) },
      { title: "From policy", cell: (s) => name(s.pattern, href(["policies"], { search: s.pattern })) },
    ], why.settings);
  return [await retriesCard(q, why), columns(
    card("Why messages wait", [reasons, h("footer", {}, terminal(command(`${q.kind} why`, [address])))]),
    card("Effective policy",
      [policy, h("footer", {}, terminal(command("policy test", [address])), policyButton(address))]))];
}

/** @type {[string, string][]} */
const up = [["Queues and topics", href(["queues"])]];

/**
 * @param {string} address
 * @param {string} tab
 * @param {HTMLElement} below is hidden unless the address can be read, so that an error is shown only once
 */
async function top(address, tab, below) {
  const content = await addressTop(address, tab)
    .catch((error) => (error.status === 404 && tab === "history" ? deletedTop(address, error) : Promise.reject(error)))
    .catch((error) => {
      below.hidden ||= error.status === 403;
      if (error.status !== 404) throw error;
    });
  below.hidden = !content;
  return content ?? [heading(address, { up }),
    empty("No such queue or topic", "It has been deleted, or nobody has created it yet.", "warning")];
}

/**
 * The heading of a history that has outlived its queue or topic.
 * @param {string} address
 * @param {Error} notFound is thrown if there is no such history
 */
async function deletedTop(address, notFound) {
  /** @type {{histories: API.QueueHistory[]}} */
  const { histories: [kept] } = await get(["histories"], { where: `address=${address}` });
  if (!kept) throw notFound;
  return [heading(address, { up, about: "It was deleted, and only its history is left." }), historyFigures(kept)];
}

/**
 * @param {string} address
 * @param {string} tab
 */
async function addressTop(address, tab) {
  /** @type {[API.Queue, string[]]} */
  const [q, granted] = await Promise.all([get(["queues", address]), permissionsOn(address)]);
  const reads = granted.includes("browse");
  const names = ["", ...q.kind === "topic" ? ["subscriptions"] : reads ? ["messages"] : [], "consumers"];
  if (q.message_history && reads) names.push("history");
  return [
    heading(address, {
      up, badges: stateBadges(q),
      // Purge and Delete would seem to mean the history.
      actions: tab === "history" ? replayButton(q, granted) : queueActions(q, granted),
    }),
    tabs(`Views of the ${q.kind}`, names.map((t) => [
      t ? t[0].toUpperCase() + t.slice(1) : "Summary", href(t ? ["queues", address, t] : ["queues", address]),
      t === tab,
    ])),
    !tab && figures(q, reads),
    tab === "history" && q.message_history && historyFigures(q.message_history),
  ];
}

/**
 * @param {string} address
 * @param {string} [tab]
 * @param {string} [item] a message's position, or a subscription's ID
 */
export function queuePage(address, tab = "", item = "") {
  if (tab === "messages" && item) return messagePage(address, item);
  if (tab === "subscriptions" && item) return backlogPage(address, item);
  const view = new Map([
    ["messages", () => messageBrowser(address)], ["consumers", consumerList], ["subscriptions", subscriptionList],
    ["history", () => messageBrowser(historyOf(address))],
  ]).get(tab);
  const below = h("div", { class: "region" }, view ? view(address) : [
    region(() => diagnosis(address)), region(() => routesPanel(address)),
    sampleCharts(["queues", address, "samples"], [rateChart, depthChart])]);
  return [region(() => top(address, view ? tab : "", below)), below];
}
