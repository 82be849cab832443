// The recent events of all nodes, with the audit trail among them.

import { h } from "../lib/dom.js";
import { moment } from "../lib/format.js";
import { list } from "../ui/list.js";
import { badge, heading, mono, muted } from "../ui/parts.js";
import { pairs } from "../ui/pairs.js";

/** @type {Map<string, import("../ui/parts.js").Tone>} */
const tones = new Map([["WARN", "warning"], ["ERROR", "critical"]]);

/** @param {API.NodeEvent} e */
function describe(e) {
  const { method, path, ...rest } = e.attributes ?? {};
  const [text, attributes] = e.event === "audit.request"
    ? [mono(`${method} ${path}`), rest] : [e.text, e.attributes ?? {}];
  return h("div", { class: "stack" }, text, muted(pairs(Object.entries(attributes))));
}

/** @type {import("../ui/table.js").Column<API.NodeEvent>[]} */
const columns = [
  { title: "Time", sort: "time", cell: (e) => muted(moment(e.time)) },
  { title: "Node", sort: "node", minor: true, cell: (e) => e.node_name || e.node },
  {
    title: "Event", sort: "event", minor: true,
    cell: (e) => [badge(e.event, tones.get(e.level)), h("span", { class: "unseen" }, e.level)],
  },
  { title: "What happened", wraps: true, cell: describe },
];

export function eventsPage() {
  return [
    heading("Events and audit", {
      about: "The last 1,000 events of each node, since it started. The setting audit-log keeps a full audit trail.",
    }),
    list({
      label: "events", path: ["cluster", "events"], key: "events", columns,
      filters: { Audit: ["event~^audit\\."], "Warnings and errors": ["level~^(WARN|ERROR)"] },
      none: ["No events", "The nodes have logged nothing yet."],
    }),
  ];
}
