// The list of queues and topics.

import { change, get } from "../lib/api.js";
import { loadReasons, reasonsOf } from "../lib/attention.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes, duration, number, rate } from "../lib/format.js";
import { region } from "../lib/live.js";
import { go, href, param, withParams } from "../lib/route.js";
import { lacks, me } from "../lib/session.js";
import { reasonBadge } from "../ui/attention.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, heading, name } from "../ui/parts.js";
import { figure } from "../ui/table.js";

/** @param {API.Queue} q */
export function stateBadges(q) {
  return [q.kind === "topic" && badge("topic", "info"), q.temporary && badge("temporary"),
    q.paused && badge("paused", "warning"), q.full && badge("full", "critical")];
}

/** @param {API.Queue} q */
function nameCell(q) {
  // stateBadges has these two.
  const reasons = reasonsOf(q.name).filter((reason) => reason !== "full" && !(q.paused && reason === "paused"));
  return [name(q.name, href(["queues", q.name])), stateBadges(q), reasons.map(reasonBadge)];
}

/** @type {import("../ui/table.js").Column<API.QueueRate>[]} */
const columns = [
  { title: "Name", sort: "name", cell: nameCell },
  { title: "Messages", sort: "depth", numeric: true, cell: (q) => figure(q.depth) },
  { title: "In flight", sort: "in_flight", numeric: true, minor: true, cell: (q) => figure(q.in_flight) },
  { title: "Delayed", sort: "delayed", numeric: true, minor: true, cell: (q) => figure(q.delayed) },
  { title: "Size", sort: "bytes", numeric: true, minor: true, cell: (q) => figure(q.bytes, bytes) },
  { title: "Oldest", sort: "age_s", numeric: true, minor: true, cell: (q) => figure(q.age_s, duration) },
  { title: "Consumers", sort: "consumers", numeric: true, cell: (q) => figure(q.consumers) },
  { title: "In/s", sort: "stored_per_s", numeric: true, minor: true, cell: (q) => figure(q.stored_per_s, rate) },
  { title: "Out/s", sort: "consumed_per_s", numeric: true, minor: true, cell: (q) => figure(q.consumed_per_s, rate) },
];

function askCreate() {
  ask({
    title: "Create a queue or topic", label: "Create",
    fields: [
      { name: "name", label: "Name", required: true, placeholder: "orders.eu" },
      {
        name: "kind", label: "Kind", choices: ["queue", "topic"],
        hint: "A queue gives each message to one consumer. A topic gives it to every subscription.",
      },
    ],
    command: (v) => command(`${v.kind} create`, [v.name || "NAME"]),
    run: async (v) => {
      /** @type {API.Done} */
      const done = await change("PUT", ["queues", v.name], { query: { kind: v.kind } });
      go(href(["queues", v.name]));
      return `The ${v.kind} ${v.name} ${done.existed ? "already exists" : "was created"}.`;
    },
  });
}

/** Clients have temporary queues of their own, which would crowd the list. */
const lasting = "temporary=false";

async function temporaryLine() {
  const { total } = await get(["queues"], { where: ["temporary=true"], limit: 1, fields: "name" });
  return total > 0 && param("show") !== "Temporary" && h("p", {},
    h("a", { href: withParams({ show: "Temporary", page: "" }) }, `Temporary queues and topics: ${number(total)}`));
}

export function queuesPage() {
  return [
    heading("Queues and topics", {
      actions: button("Create", askCreate, { kind: "primary", lacks: lacks("create", me.any_permissions) }),
    }),
    list({
      label: "queues", path: ["queue-rates"], key: "queues", columns, sort: "name", prepare: loadReasons,
      usual: ["Queues and topics", [lasting]],
      filters: {
        Queues: [lasting, "kind=queue"], Topics: [lasting, "kind=topic"], "With messages": ["depth>0"],
        Paused: ["paused=true"], Temporary: ["temporary=true"],
      },
      none: ["No queues yet", "Create one here. By default, a queue is also created when a client first uses it."],
    }),
    region(temporaryLine),
  ];
}
