// The members of the cluster, and the node that serves the console.

import { change, get, unless } from "../lib/api.js";
import { command, thisNode } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes, count, moment, number, sentence } from "../lib/format.js";
import { nodeName, overview } from "../lib/health.js";
import { region } from "../lib/live.js";
import { href } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, card, columns, facts, heading, mono, muted, name, notice, padded, tabs } from "../ui/parts.js";
import { healthSentence } from "./overview.js";

/** @typedef {{resources: API.Resources[], unreachable: API.Unreachable[]}} AllResources */

/** @param {API.NodeHealth} n */
function askTransfer(n) {
  ask({
    title: `Make ${nodeName(n)} the leader`, label: "Move leadership",
    about: "Clients stay connected, and notice at most a short pause.",
    command: () => command("cluster transfer", [String(n.node)]),
    run: async () => {
      const { leader } = await change("POST", ["cluster", "transfer"], { body: { to: n.node } });
      if (leader !== n.node) throw new Error(`${nodeName(n)} has handed the leadership on again`);
      return `${nodeName(n)} is the leader now.`;
    },
  });
}

/** @param {API.NodeHealth} n */
function askDrain(n) {
  ask({
    title: `Drain ${nodeName(n)}`, label: "Drain",
    loss: `This closes ${count(n.connections, "connection")} over 10 seconds. ` +
      "Running handlers get 8 seconds to finish; other open transactions are rolled back. " +
      "The node refuses clients until you undrain or restart it. No stored message is lost.",
    command: () => command("cluster drain", [], { admin: thisNode() }),
    run: () => change("POST", ["node", "drain"]).then(() => `${nodeName(n)} is draining.`),
  });
}

/**
 * @param {API.NodeHealth} n
 * @param {boolean} self whether it serves the console
 */
function askUndrain(n, self) {
  ask({
    title: `Undrain ${nodeName(n)}`, label: "Undrain",
    about: ["The node accepts clients again.", !self && " The command must run on its machine."],
    command: () => command("cluster undrain", [], { admin: self ? thisNode() : n.admin }),
    run: () => change("POST", ["node", "undrain"], { query: { node: n.node } })
      .then(() => `${nodeName(n)} accepts clients again.`),
  });
}

/**
 * @param {API.NodeHealth} n
 * @param {API.Status} status
 * @param {boolean} drained whether the node that serves the console is
 * @param {AllResources} all
 * @param {boolean} twoSites whether the cluster has a standby site
 */
function member(n, status, drained, all, twoSites) {
  const [self, leads] = [n.node === status.node, n.node === status.leader && n.serving];
  const own = all.resources.find((r) => r.node === n.node);
  const options = { small: true, lacks: lacks("manage") };
  const isDrained = self ? drained : own?.drained;
  const actions = [
    n.serving && !leads && !isDrained && n.role === "voter" && button("Make leader", () => askTransfer(n), options),
    isDrained && button("Undrain", () => askUndrain(n, self), options),
    self && !isDrained && button("Drain", () => askDrain(n), options),
  ];
  return card(nodeName(n), [
    padded(facts([
      ["Role", `${n.role}, ID ${n.node}`], ["Site", twoSites && n.site],
      ["Lag", n.lag?.unknown ? "no copy confirmed" : n.lag && `${n.lag.seconds.toFixed(1)} s, ${bytes(n.lag.bytes)}`],
      ["Connections", n.serving && number(n.connections)],
      ["Clients", (n.amqps || n.amqp) && mono(n.amqps || n.amqp)], ["Peers", n.peer && mono(n.peer)],
      ["Joined", moment(n.added)], ["Version", own?.version],
    ]), own ? [usage("Memory", own.memory_used_bytes, own.memory_limit_bytes),
      usage("Disk", own.disk_total_bytes - own.disk_free_bytes, own.disk_total_bytes),
      own.disk !== "ok" && notice("warning", `Its disk is ${own.disk === "low" ? "nearly full" : own.disk}.`)]
      : muted(`Memory and disk are unknown: ${all.unreachable.find((u) => u.node === n.node)?.error ?? "no answer"}.`)),
    actions.some(Boolean) && h("footer", {}, actions),
  ], h("div", { class: "row" },
    self && badge("this node"), isDrained && badge("drained", "warning"),
    n.role === "standby" && badge("standby", "info"), n.leaving && badge("leaving", "warning"),
    leads && badge("leader", "info"), n.serving ? badge("up", "ok") : badge("down", "critical")));
}

/**
 * @param {string} label
 * @param {number} used
 * @param {number} total
 */
function usage(label, used, total) {
  return total > 0 && h("div", { class: "usage" },
    h("div", { class: "row" }, label, muted(`${bytes(used)} of ${bytes(total)}`)),
    h("div", { class: "meter" }, h("div", { style: { width: `${Math.min(100, 100 * used / total)}%` } })));
}

async function members() {
  /** @type {[API.Overview, API.NodeService, AllResources | undefined]} */
  const [o, service, found] =
    await Promise.all([overview(), get(["node"]), unless(get(["cluster", "resources"]), 503)]);
  const all = found ?? { resources: [], unreachable: [] };
  const twoSites = o.nodes.some((n) => n.site !== o.nodes[0].site);
  const { capacity, ...s } = o.status;
  return [
    healthSentence(o),
    h("div", { class: "nodes" }, o.nodes.map((n) => member(n, o.status, service.drained, all, twoSites))),
    columns(
      card("This node", padded(facts([
        ["Raft", `${s.role} in term ${number(s.term)}`],
        ["Applied entry", number(s.applied_index)], ["Lag", `${number(s.lag_ms)} ms`],
        ["Certificates expire", s.certificates?.map((c) => h("div", {}, `${moment(c.expires)} (for ${c.for})`))],
      ]))),
      card("Capacity", padded(
        usage("Memory for the cluster's state", capacity.memory_used_bytes, capacity.memory_budget_bytes),
        s.alarms.map((alarm) => notice("warning", sentence(alarm)))))),
  ];
}

function settings() {
  /** @type {import("../ui/table.js").Column<API.Setting>[]} */
  const settingColumns = [
    { title: "Setting", sort: "name", cell: (s) => s.name },
    { title: "Value", wraps: true, cell: (s) => mono(s.value) },
    { title: "Source", sort: "origin", cell: (s) => name(s.origin) },
    { title: "A change needs", minor: true, cell: (s) => muted(s.reloads ? "a reload" : "a restart") },
  ];
  return list({
    label: "settings", path: ["node", "config"], key: "settings", columns: settingColumns, words: "config running",
    none: ["No settings", "This node was configured by a program."],
  });
}

/** @param {string} [tab] */
export function clusterPage(tab) {
  return [
    heading("Cluster", { about: "Every node has all messages. A majority of them must be up." }),
    tabs("Cluster", [["Nodes", href(["cluster"]), tab !== "settings"],
      ["This node's settings", href(["cluster", "settings"]), tab === "settings"]]),
    tab === "settings" ? settings() : region(members),
  ];
}
