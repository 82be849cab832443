// Charts of a node's recorded history.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { localZone } from "../lib/format.js";
import { region } from "../lib/live.js";
import { param, withParams } from "../lib/route.js";
import { chart } from "./chart.js";
import { columns, tabs } from "./parts.js";

/** @typedef {{title: string, unit?: string, lines: [label: string, series: string, color: string][]}} HistoryChart */

const periods = new Map([[5, "5 min"], [15, "15 min"], [60, "1 hour"]]);

/** @type {HistoryChart} */
export const rateChart = {
  title: "Message rates", unit: "per second",
  lines: [["In", "stored_per_s", "blue"], ["Out", "consumed_per_s", "teal"],
    ["Redelivered", "redelivered_per_s", "amber"]],
};

/** @type {HistoryChart} */
export const depthChart = {
  title: "Stored messages", lines: [["Total", "depth", "blue"], ["In flight", "in_flight", "teal"]],
};

/**
 * @param {string[]} path of the history in the admin API
 * @param {HistoryChart[]} charts
 */
export function sampleCharts(path, charts) {
  const minutes = () => (periods.has(Number(param("minutes"))) ? Number(param("minutes")) : 60);
  const choice = async () => tabs("Period",
    [...periods].map(([n, label]) => [label, withParams({ minutes: n }), n === minutes()]), "segments");
  const load = async () => {
    /** @type {API.History} */
    const history = await get(path, { last: `${minutes()}m` });
    // A node that has just started has less than the period. Its samples fill the chart instead of a corner.
    const latest = history.times_ms.at(-1) ?? 0;
    const to = history.now_ms - latest > 2 * history.step_ms ? history.now_ms : latest;
    const from = Math.min(history.times_ms[0] ?? to, to - 60_000);
    return columns(charts.map(({ title, unit, lines }) => chart({
      title, unit, from, to, times: history.times_ms, gap: 2.5 * history.step_ms,
      lines: lines.map(([label, series, color]) => ({ label, color, values: history.series[series] })),
    })));
  };
  return [
    h("div", { class: "section" }, h("h2", {}, "Activity", h("small", {}, ` times in ${localZone()}`)),
      region(choice, { polls: false })),
    region(load),
  ];
}
