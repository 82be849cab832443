// The message browser. It reads copies, so it changes no message and no delivery count.

import { get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { bytes, count, localZone, moment, number, zoned } from "../lib/format.js";
import { hiddenAdvice, originOf } from "../lib/history.js";
import { region, reload, setParams } from "../lib/live.js";
import { href, param } from "../lib/route.js";
import { form } from "../ui/form.js";
import { pageLinks } from "../ui/list.js";
import { badge, button, empty, heading, mono, muted, name, notice, padded } from "../ui/parts.js";
import { figure, table } from "../ui/table.js";
import { terminal } from "../ui/terminal.js";
import { lacksForActions, messageActions } from "./message-actions.js";
import { periodFields } from "./replay.js";

/** @param {API.MessageSummary} m */
export function messageBadges(m) {
  return [m.held && badge("in flight", "info"), m.delayed && badge("delayed"),
    m.reason && badge(m.reason, m.reason === "consumed" ? "ok" : "warning")];
}

/**
 * The page's messages with a checkbox each, below the buttons for those that are checked.
 * @param {string} queue
 * @param {API.Previews} page
 * @param {string} missing why the user may not use the buttons
 */
function selectable(queue, { incarnation, messages }, missing) {
  const free = messages.filter((m) => !m.held);
  /** @param {API.MessageSummary[]} chosen */
  const bar = (chosen) => [
    h("label", { class: "row" }, h("input", {
      type: "checkbox", disabled: free.length === 0, checked: chosen.length > 0 && chosen.length === free.length,
    }), chosen.length > 0 ? `${number(chosen.length)} selected` : "Select all"),
    h("div", { class: "row" }, messageActions({ queue, incarnation, messages: chosen },
      { small: true, lacks: missing || (chosen.length > 0 ? "" : "Select messages first.") })),
  ];
  /** @param {MouseEvent} event */
  const onclick = ({ target, currentTarget: within }) => {
    if (!(target instanceof HTMLInputElement && within instanceof HTMLElement)) return;
    const [all, ...boxes] = [...within.querySelectorAll("input")].filter((box) => !box.disabled);
    if (target === all) for (const box of boxes) box.checked = all.checked;
    patch(within.children[0], bar(free.filter((_, i) => boxes[i].checked)));
  };
  return h("div", { class: "selectable", onclick }, h("div", { class: "selection" }, bar([])),
    table("Messages", columnsOf(queue, incarnation), messages));
}

/**
 * @param {string} queue
 * @param {string} incarnation
 * @param {string} [subscription] its messages get no checkbox, because they cannot be moved or removed one by one
 * @returns {import("../ui/table.js").Column<API.MessageSummary>[]}
 */
function columnsOf(queue, incarnation, subscription) {
  /** @param {API.MessageSummary} m */
  const link = (m) => href(["queues", m.queue, "messages", m.position], { incarnation, subscription });
  return [
    {
      title: "Message ID",
      cell: (m) => h("div", { class: "choice" },
        !subscription &&
          h("input", { type: "checkbox", disabled: m.held, "aria-label": `Select position ${m.position}` }),
        h("div", {}, name(m.id || `position ${m.position}`, link(m)), messageBadges(m),
          originOf(queue) && m.from !== originOf(queue) && h("div", {}, h("small", {}, name(m.from))))),
    },
    { title: originOf(queue) ? "Left" : "Arrived", cell: (m) => muted(moment(m.arrived) || "unknown") },
    {
      title: "Body", wraps: true,
      cell: (m) => (m.body.includes("\ufffd") ? muted("binary") : mono(m.body.replace(/\s+/g, " "))),
    },
    { title: "Size", numeric: true, minor: true, cell: (m) => bytes(m.bytes) },
    originOf(queue) ? { title: "What happened", cell: (m) => m.id && name("Trace", href(["trace"], { id: m.id })) }
      : { title: "Deliveries", numeric: true, minor: true, cell: (m) => figure(m.count) },
  ];
}

/**
 * @param {string} queue
 * @param {string} [subscription]
 */
async function load(queue, subscription) {
  const [after, isHistory] = [param("after"), Boolean(originOf(queue))];
  const filter = { selector: param("selector"), since: zoned(param("since")), until: zoned(param("until")) };
  /** @type {[API.Previews, string]} */
  const [page, lacking] = await Promise.all([
    get(["queues", queue, "previews"], { ...filter, after, subscription, "newest-first": String(isHistory) }),
    lacksForActions(queue)]);
  let content = subscription ? table("Messages", columnsOf(queue, page.incarnation, subscription), page.messages)
    : selectable(queue, page, lacking);
  if (page.messages.length === 0) {
    const kind = subscription ? "subscription" : "queue";
    content = nothing(page, isHistory ? "history" : kind, Object.values(filter).some(Boolean));
  }
  return [
    page.hidden && padded(notice("warning", `You may not read some of these records. ${hiddenAdvice}`)),
    content,
    h("footer", {},
      terminal(command("msg browse", [queue], { ...filter, id: subscription, "newest-first": isHistory })),
      h("div", { class: "row pager" }, muted(`${count(page.messages.length, "message")} on this page`),
        button("Refresh", reload, { small: true }), pageLinks(page.next))),
  ];
}

/**
 * Says why a page has no messages.
 * @param {API.Previews} page
 * @param {string} noun
 * @param {boolean} filtered
 */
function nothing(page, noun, filtered) {
  if (page.next) {
    return empty("No match so far", `A request searches only a part of a long ${noun}. Continue with Next.`, "search");
  }
  if (page.hidden) return empty("Nothing that you may read", undefined, "lock");
  if (filtered) return empty("No message matches", page.hint || "Change the filter.", "search");
  return empty(param("after") ? "No more messages" : `The ${noun} is empty`);
}

/**
 * @param {string} queue or a history, or the topic of the subscription
 * @param {string} [subscription] its ID
 */
export function messageBrowser(queue, subscription) {
  const filter = form({
    inline: true, label: "Filter", submit: (values) => setParams({ ...values, after: "", earlier: "" }),
    fields: [
      ...originOf(queue) ? periodFields() : [],
      { name: "selector", label: "Selector", value: param("selector"), placeholder: "region = 'EU' AND amount > 100" },
    ],
  });
  const about = originOf(queue) ? `The newest come first. A time without a zone is in ${localZone()}.`
    : "Browsing never consumes a message or changes its delivery count.";
  const only = `^${(originOf(queue) || queue).replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}$`;
  const byText = h("a", { href: href(["trace"], { in: only }) }, "Search for plain text");
  return h("section", { class: "card" }, padded(filter, h("small", {}, about, " ", byText)),
    region(() => load(queue, subscription), { polls: false }));
}

/**
 * The messages that one subscription has yet to consume.
 * @param {string} topic
 * @param {string} id
 */
export function backlogPage(topic, id) {
  const top = async () => {
    /** @type {{subscriptions: API.Subscription[]}} */
    const { subscriptions: [s] } = await get(["subscriptions"], { where: [`topic=${topic}`, `id=${id}`] });
    return heading(`Subscription ${s?.name || id}`, {
      up: [["Queues and topics", href(["queues"])], [topic, href(["queues", topic, "subscriptions"])]],
      about: s && `It belongs to ${s.user}, and has ${count(s.depth, "message")}.`,
    });
  };
  return [region(top), messageBrowser(topic, id)];
}
