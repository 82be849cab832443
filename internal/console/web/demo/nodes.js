// The demo's nodes, with the buttons that break them.

import { h } from "../lib/dom.js";
import { count, number } from "../lib/format.js";
import { icon } from "../ui/icons.js";
import { badge, muted } from "../ui/parts.js";
import { control } from "./state.js";

/** @import { DemoNode, Fault, State } from "./state.js" */

/** @type {Record<Fault, {label: string, state: string, tone: import("../ui/parts.js").Tone, how: string}>} */
export const faults = {
  kill: { label: "Kill", state: "killed", tone: "critical", how: "kill -9, and a restart after 2 s" },
  freeze: { label: "Freeze", state: "frozen", tone: "warning", how: "SIGSTOP for 2 s" },
  isolate: { label: "Isolate", state: "isolated", tone: "warning", how: "No traffic to the other nodes for 5 s" },
};

const cells = 32;

/**
 * The end of a node's log. The cells scroll as the log grows, and those that the node lacks stay empty.
 * @param {DemoNode} n
 * @param {number} newest the highest index of any node
 */
function log(n, newest) {
  const perCell = 100;
  const first = Math.max(0, Math.floor(newest / perCell) - cells + 1);
  return h("div", { class: "log", "aria-hidden": "true" }, Array.from({ length: cells }, (_, i) => {
    const has = (first + i) * perCell <= n.applied + (n.fault ? 0 : perCell / 2) && (first + i) * perCell <= newest;
    return h("i", { class: has ? `has ${(first + i) % 8 < 4 ? "" : "other"}` : "" });
  }));
}

/**
 * @param {DemoNode} n
 * @param {State} s
 * @param {Fault} fault
 */
function faultButton(n, s, fault) {
  const queued = s.waiting.node === n.id && s.waiting.fault === fault;
  return h("button", {
    class: `button ${fault === "kill" ? "danger" : ""}`, title: faults[fault].how, disabled: !s.running,
    "aria-label": `${faults[fault].label} node ${n.id}`, onclick: () => control(`nodes/${n.id}/${fault}`),
  }, queued ? "Next…" : faults[fault].label);
}

/** @param {State} s */
export function nodeCards(s) {
  const newest = Math.max(...s.nodes.map((n) => n.applied));
  return h("div", { class: "machines" }, s.nodes.map((n) => {
    const fault = n.fault && faults[n.fault];
    const role = n.leader ? h("span", { class: "badge info" }, icon("leader"), "leader") : badge("follower");
    return h("section", { class: `card machine ${fault ? fault.tone : ""} ${n.leader ? "info" : ""}` },
      h("div", { class: "between" }, h("h2", {}, `Node ${n.id}`), fault ? badge(fault.state, fault.tone) : role),
      log(n, newest),
      h("div", { class: "between" },
        h("span", {}, muted("Log entry "), h("strong", {}, number(n.applied))),
        muted(fault ? `${number(newest - n.applied)} behind` : `term ${n.term} · ${count(n.workers, "worker")}`)),
      h("div", { class: "faults" }, faultButton(n, s, "kill"), faultButton(n, s, "freeze"),
        faultButton(n, s, "isolate")),
      h("div", { class: "between" }, h("small", {}, `pid ${n.pid}`),
        h("small", {}, s.running && h("a", { href: `http://${n.admin}/console/`, target: "_blank" },
          "Open its console"))));
  }));
}
