// The message browser. It reads copies, so it changes no message and no delivery count.

import { get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { bytes, count, moment, number } from "../lib/format.js";
import { originOf } from "../lib/history.js";
import { region, reload, setParams } from "../lib/live.js";
import { href, param, withParams } from "../lib/route.js";
import { form } from "../ui/form.js";
import { badge, button, empty, mono, muted, name, padded, turn } from "../ui/parts.js";
import { figure, table } from "../ui/table.js";
import { terminal } from "../ui/terminal.js";
import { lacksForActions, messageActions } from "./message-actions.js";

/** @param {API.MessageSummary} m */
export function messageBadges(m) {
  return [m.held && badge("in flight", "info"), m.delayed && badge("delayed"), m.reason && badge(m.reason, "warning")];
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
 * @returns {import("../ui/table.js").Column<API.MessageSummary>[]}
 */
function columnsOf(queue, incarnation) {
  return [
    {
      title: "Message ID",
      cell: (m) => h("div", { class: "choice" },
        h("input", { type: "checkbox", disabled: m.held, "aria-label": `Select position ${m.position}` }),
        h("div", {},
          name(m.id || `position ${m.position}`, href(["queues", m.queue, "messages", m.position], { incarnation })),
          messageBadges(m))),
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

/** @param {string} queue */
async function load(queue) {
  const [selector, after] = [param("selector"), param("after")];
  /** @type {[API.Previews, string]} */
  const [page, lacking] = await Promise.all([
    get(["queues", queue, "previews"], { selector, after }), lacksForActions(queue)]);
  let content = selectable(queue, page, lacking);
  if (page.messages.length === 0 && page.next) {
    content = empty("No match so far", "A request searches only a part of a long queue. Continue with Next.", "search");
  } else if (page.messages.length === 0) {
    content = selector ? empty("No message matches", "Change the selector.", "search")
      : empty(after ? "No more messages" : `The ${originOf(queue) ? "history" : "queue"} is empty`);
  }
  return [content, h("footer", {}, terminal(command("msg browse", [queue], { selector })),
    h("div", { class: "row pager" }, muted(count(page.messages.length, "message")),
      button("Refresh", reload, { small: true }),
      after && turn("First", withParams({ after: "" })),
      page.next && turn("Next", withParams({ after: page.next }))))];
}

/** @param {string} queue */
export function messageBrowser(queue) {
  const filter = form({
    inline: true, label: "Filter", submit: ({ selector }) => setParams({ selector, after: "" }),
    fields: [{
      name: "selector", label: "Selector", value: param("selector"), placeholder: "region = 'EU' AND amount > 100",
    }],
  });
  return h("section", { class: "card" },
    padded(filter, h("small", {}, "Browsing never consumes a message or changes its delivery count.")),
    region(() => load(queue), { polls: false }));
}
