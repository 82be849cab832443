// The demo's live page.

import { h, patch } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { applyTheme, toggleTheme } from "../lib/theme.js";
import { chart } from "../ui/chart.js";
import { icon } from "../ui/icons.js";
import { badge, button, card, empty, mono, muted, notice } from "../ui/parts.js";
import { toasts } from "../ui/toast.js";
import { faults, nodeCards } from "./nodes.js";
import { control, readState } from "./state.js";
import { orderTracer } from "./trace.js";

/** @import { Incident, State } from "./state.js" */

/** @param {number} ms */
const minutes = (ms) => `${Math.floor(ms / 60_000)}:${String(Math.floor(ms / 1000) % 60).padStart(2, "0")}`;

/** @param {State} s */
function topBar(s) {
  const lacks = s.running ? "" : "The demo has ended.";
  const theme = "Switch between light and dark";
  return h("header", { class: "between" },
    h("div", { class: "brand" }, h("img", { src: "logo.svg", alt: "", width: 30, height: 30 }),
      h("h1", {}, "OncemQ demo"), s.safety_off && badge("safety off", "critical")),
    h("div", { class: "row" },
      h("span", { class: "muted remaining" }, s.running ? `${minutes(s.remaining)} left` : ""),
      button("Add a minute", () => control("extend"), { lacks }),
      button(s.automatic ? "Stop random faults" : "Start random faults", () => control(`automatic/${!s.automatic}`),
        { lacks }),
      h("button", { class: "plain", "aria-label": theme, title: theme, onclick: toggleTheme }, icon("theme"))));
}

/**
 * @param {State} s
 * @param {boolean} gone the demo no longer answers
 */
function phase(s, gone) {
  const again = [" Run ", mono(s.safety_off ? "oncemq demo" : "oncemq demo --safety off"), " to compare."];
  if (s.verdict?.passed) {
    return notice("ok", h("strong", {}, `All ${number(s.sent)} orders took effect exactly once.`), again);
  }
  if (s.verdict) return notice("critical", h("strong", {}, "The check failed."), " The terminal has details.", again);
  if (gone) return notice("warning", "The demo was stopped before its final check.");
  if (!s.running) return notice("info", "The workers are finishing the last orders. The final check follows.");
  return h("p", { class: "muted" }, s.safety_off
    ? "Safety is off: the leader confirms before it has replicated or synced. Kill or isolate it to see the cost."
    : "Each order is one transaction: take it, debit, credit, send a receipt. " +
      "The nodes are real processes: break one.");
}

/** @param {State} s */
function counters(s) {
  /** @type {(label: string, n: number, note: string) => HTMLElement} */
  const zero = (label, n, note) => h("div", { class: `zero-card ${n > 0 ? "critical" : "ok"}`, "data-counter": label },
    h("strong", {}, number(n)), h("div", {}, h("h2", {}, label), h("p", {}, note)));
  /** @type {(label: string, value: string) => HTMLElement} */
  const figure = (label, value) => h("div", {}, h("dt", {}, label), h("dd", {}, value));
  return h("div", { class: "counters" },
    zero("Lost", s.lost, "Confirmed, then gone"), zero("Duplicated", s.duplicated, "Took effect twice"),
    h("dl", { class: "card figures" },
      figure("Orders sent", number(s.sent)), figure("Committed", number(s.committed)),
      figure("Faults", number(s.faults)),
      figure("Last failover", s.failover ? `${number(s.failover)} ms` : "–")));
}

/** @param {State} s */
function throughput(s) {
  const start = Math.min(s.times?.[0] ?? 0, s.incidents?.[0]?.time ?? Infinity);
  const from = Math.max(start, s.now - 60_000);
  return chart({
    title: "Commits", unit: "per second", from, to: Math.max(s.now, from + 20_000), gap: Infinity, timeLabel: minutes,
    times: s.times ?? [], lines: [{ label: "Now", values: s.rates ?? [], color: "blue" }],
    marks: s.incidents?.filter((x) => !x.over)
      .map((x) => ({ time: x.time, label: `${x.fault} ${x.node}`, kind: faults[x.fault].tone })),
  });
}

/** @param {Incident} x */
function caption(x) {
  if (x.over) return [h("strong", {}, `Node ${x.node} is back.`), " It fetches the entries that it missed."];
  const who = x.leader ? `The leader, node ${x.node},` : `Node ${x.node}`;
  return [h("strong", {}, `${who} was ${faults[x.fault].state}. `), x.leader
    ? "The others elect a new leader, and clients ask it what became of their commits."
    : "The others still have a majority, and its clients move to them."];
}

/** @param {State} s */
function story(s) {
  const latest = (s.incidents ?? []).slice(-4).reverse();
  return card("What you are seeing", latest.length === 0 ? empty("No faults yet", "Press Kill on the leader.", "leader")
    : h("ul", { class: "story" }, latest.map((x) => h("li", {}, muted(minutes(x.time)), h("p", {}, caption(x))))));
}

const live = h("div", { class: "live" });

/** @param {State} [last] */
async function refresh(last) {
  const fresh = await readState().catch(() => undefined);
  const s = fresh ?? (last && { ...last, running: false });
  if (s) {
    patch(live, topBar(s), h("div", { role: "status" }, phase(s, !fresh)), counters(s), nodeCards(s),
      h("div", { class: "lower" }, throughput(s), story(s)));
  }
  if (!s?.verdict) setTimeout(refresh, fresh ? 250 : 2000, s);
}

applyTheme();
document.body.replaceChildren(h("main", { class: "demo" }, live, orderTracer()), toasts);
void refresh();
