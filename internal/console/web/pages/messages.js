// The message browser. It reads copies, so it changes no message and no delivery count.

import { get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes, count } from "../lib/format.js";
import { region, reload, setParams } from "../lib/live.js";
import { href, param, withParams } from "../lib/route.js";
import { form } from "../ui/form.js";
import { badge, button, empty, mono, muted, name, padded, turn } from "../ui/parts.js";
import { figure, table } from "../ui/table.js";
import { terminal } from "../ui/terminal.js";

/** @param {API.MessageSummary} m */
export function messageBadges(m) {
  return [m.held && badge("in flight", "info"), m.delayed && badge("delayed"), m.reason && badge(m.reason, "warning")];
}

/**
 * @param {API.Previews} page
 * @returns {import("../ui/table.js").Column<API.MessageSummary>[]}
 */
function columnsOf({ life }) {
  return [
    {
      title: "Message ID",
      cell: (m) => [name(m.id || `position ${m.position}`, href(["queues", m.queue, "messages", m.position], { life })),
        messageBadges(m)],
    },
    { title: "Body", cell: (m) => (m.body.includes("\ufffd") ? muted("binary") : mono(m.body.replace(/\s+/g, " "))) },
    { title: "Size", numeric: true, cell: (m) => bytes(m.bytes) },
    { title: "Deliveries", numeric: true, minor: true, cell: (m) => figure(m.count) },
  ];
}

/** @param {string} queue */
async function load(queue) {
  const [selector, after] = [param("selector"), param("after")];
  /** @type {API.Previews} */
  const page = await get(["queues", queue, "previews"], { selector, after });
  let content = table("Messages", columnsOf(page), page.messages);
  if (page.messages.length === 0 && page.next) {
    content = empty("No match so far", "A request searches only a part of a long queue. Continue with Next.", "search");
  } else if (page.messages.length === 0) {
    content = selector ? empty("No message matches", "Change the selector.", "search")
      : empty(after ? "No more messages" : "The queue is empty");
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
