// The start page: health in one sentence, what needs attention, totals, charts, and the largest backlogs.

import { get, unless } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { bytes, count, duration, number, rate } from "../lib/format.js";
import { nodeName, overview } from "../lib/health.js";
import { region } from "../lib/live.js";
import { href } from "../lib/route.js";
import { attentionCard } from "../ui/attention.js";
import { depthChart, sampleCharts, rateChart } from "../ui/samples.js";
import { icon } from "../ui/icons.js";
import { card, empty, heading, name, notice, stats } from "../ui/parts.js";
import { figure, table } from "../ui/table.js";

/** @type {import("../ui/samples.js").HistoryChart} */
const transactionChart = {
  title: "Transactions", unit: "per second",
  lines: [["Committed", "committed_per_s", "blue"], ["Rolled back", "rolled_back_per_s", "amber"]],
};

/** @type {import("../ui/samples.js").HistoryChart} */
const deadLetterChart = {
  title: "Failures", unit: "per second",
  lines: [["Redelivered", "redelivered_per_s", "amber"], ["Dead-lettered", "dead_lettered_per_s", "red"]],
};

/**
 * The sentence on health. A critical one is in the banner already.
 * @param {API.Overview} o
 */
export function healthSentence(o) {
  const tone = o.health === "ok" ? "ok" : "warning";
  return o.health !== "critical" && h("p", { class: `notice health ${tone}` }, icon(tone), o.summary);
}

/** @param {API.Overview} o */
function totals({ totals: t, nodes, health }) {
  const serving = nodes.filter((n) => n.serving).length;
  return stats([
    {
      label: "Nodes up", value: `${serving} of ${nodes.length}`, href: href(["cluster"]),
      note: `majority: ${Math.floor(nodes.filter((n) => n.role === "voter").length / 2) + 1}`,
      tone: serving === nodes.length ? undefined : health === "critical" ? "critical" : "warning",
    },
    { label: "Messages", value: number(t.messages), note: bytes(t.bytes), href: href(["queues"], { sort: "-depth" }) },
    { // as in the list, which leaves out the clients' temporary ones
      label: "Queues", value: number(t.queues - t.temporary_queues), href: href(["queues"]),
      note: `and ${count(t.topics - t.temporary_topics, "topic")}`,
    },
    {
      label: "Connections", value: number(t.connections), href: "#/connections",
      note: count(t.consumers - t.temporary_consumers, "consumer"),
    },
    {
      label: "Prepared", value: number(t.prepared), note: `${number(t.in_doubt)} in doubt`,
      href: href(["transactions", "prepared"]), tone: t.in_doubt ? "warning" : undefined,
    },
    {
      label: "Dead letters", value: number(t.dead_letters + t.in_dead_letter_targets), href: href(["dead-letters"]),
      note: t.in_dead_letter_targets ? "with policies' targets" : "in DLQ queues",
    },
  ]);
}

async function deepest() {
  /** @type {{queues: API.QueueRate[]}} */
  const { queues } = await get(["queue-rates"], { sort: "-depth", where: "depth>0", limit: 5 });
  if (queues.length === 0) return empty("No messages are waiting", "Every queue is empty.", "ok");
  return table("Largest backlogs", [
    { title: "Name", cell: (q) => name(q.name, href(["queues", q.name])) },
    { title: "Messages", numeric: true, cell: (q) => figure(q.depth) },
    { title: "Oldest", numeric: true, cell: (q) => figure(q.age_s, duration) },
    { title: "Consumers", numeric: true, minor: true, cell: (q) => figure(q.consumers) },
    { title: "In/s", numeric: true, minor: true, cell: (q) => figure(q.stored_per_s, rate) },
    { title: "Out/s", numeric: true, minor: true, cell: (q) => figure(q.consumed_per_s, rate) },
  ], queues);
}

/** Only the nodes themselves know whether they are drained. */
async function drainedNodes() {
  /** @type {[API.Overview, {resources: API.Resources[]} | undefined]} */
  const [o, found] = await Promise.all([overview(), unless(get(["cluster", "resources"]), 403, 503)]);
  return o.nodes.filter((n) => found?.resources.some((r) => r.node === n.node && r.drained)).map((n) =>
    notice("warning", `${nodeName(n)} is drained, and refuses clients. `, h("a", { href: "#/cluster" }, "Show nodes")));
}

async function summary() {
  const o = await overview();
  const alarms = o.status.alarms.length + (o.status.peer_alarms?.length ?? 0);
  // The list is current only with a majority, and the banner explains an outage.
  const listed = o.health !== "critical" && o.attention + o.refused + alarms > 0;
  return [healthSentence(o), listed && await attentionCard(), totals(o)];
}

export function overviewPage() {
  return [
    heading("Overview"),
    region(summary),
    region(drainedNodes),
    ...sampleCharts(["samples"], [rateChart, depthChart, transactionChart, deadLetterChart]),
    card("Largest backlogs", region(deepest), h("a", { href: href(["queues"], { sort: "-depth" }) }, "All queues")),
  ];
}
