// Draws values over time. The plot is an SVG that stretches, and the labels are HTML, so nothing has to be measured.

import { h, patch, svg } from "../lib/dom.js";
import { clock, compact, rate } from "../lib/format.js";

/** @typedef {{label: string, values: number[], color: string}} Line color names a CSS variable, such as "blue" */
/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {string} [unit]
 * @property {Line[]} lines
 * @property {number[]} times of the values, in milliseconds
 * @property {number} from
 * @property {number} to
 * @property {number} gap the distance in time above which two values are not joined
 * @property {{time: number, label: string, kind: string}[]} [marks]
 * @property {(time: number) => string} [timeLabel]
 */

const [width, height] = [1000, 100];

/**
 * The lowest round number that is at least n, and whose half is round too.
 * @param {number} n
 */
function ceiling(n) {
  const power = 10 ** Math.floor(Math.log10(Math.max(n, 2)));
  return power * ([1, 1.2, 1.6, 2, 3, 4, 6, 8].find((step) => step * power >= Math.max(n, 2)) ?? 10);
}

/**
 * @param {Chart} c
 * @param {number} time
 */
const fraction = (c, time) => (time - c.from) / (c.to - c.from);

/**
 * @param {Chart} c
 * @param {Line} line
 * @param {number} top the value at the top edge
 */
function draw(c, line, top) {
  /** @type {[string, string][][]} */
  const runs = [];
  c.times.forEach((time, i) => {
    if (i === 0 || time - c.times[i - 1] > c.gap) runs.push([]);
    runs.at(-1)?.push([(fraction(c, time) * width).toFixed(1), (height * (1 - line.values[i] / top)).toFixed(1)]);
  });
  const strokes = runs.map((run) => `M${run.join("L")}h0`);
  const areas = runs.map((run, i) => `${strokes[i]}V${height}H${run[0][0]}z`);
  return svg("g", { style: { color: `var(--${line.color})` } },
    svg("path", { class: "area", d: areas.join("") }), svg("path", { class: "line", d: strokes.join("") }));
}

/**
 * @param {Chart} c
 * @param {number} at the index of the values to show
 */
function legend(c, at) {
  return c.lines.map((line) => h("span", { class: "key", style: { "--key": `var(--${line.color})` } },
    line.label, h("strong", {}, at < 0 ? "–" : rate(line.values[at]))));
}

/**
 * Shows the values under the pointer in the legend, or the latest ones when it leaves.
 * @param {Chart} c
 * @param {PointerEvent} event
 */
function follow(c, event) {
  const plot = /** @type {HTMLElement} */ (event.currentTarget);
  const [keys, cursor] = [plot.closest(".chart")?.querySelector(".legend"), plot.querySelector(".cursor")];
  if (!keys || !(cursor instanceof HTMLElement) || c.times.length === 0) return;
  const box = plot.getBoundingClientRect();
  const time = c.from + (c.to - c.from) * (event.clientX - box.left) / box.width;
  cursor.hidden = event.type === "pointerleave";
  const found = cursor.hidden ? -1 : c.times.findIndex((t) => t >= time);
  const at = found < 0 ? c.times.length - 1 : found;
  cursor.style.left = `${fraction(c, c.times[at]) * 100}%`;
  patch(cursor, h("span", {}, (c.timeLabel ?? clock)(c.times[at])));
  patch(keys, legend(c, at));
}

/** @param {Chart} c */
export function chart(c) {
  const highest = Math.max(0, ...c.lines.flatMap((line) => line.values));
  const top = ceiling(highest * 1.05);
  const timeLabel = c.timeLabel ?? ((time) => clock(time).slice(0, c.to - c.from < 600_000 ? 8 : 5));
  /** @param {PointerEvent} event */
  const onpointer = (event) => follow(c, event);
  const picture = { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", role: "img" };
  return h("section", { class: "card chart" },
    h("header", {}, h("h2", {}, c.title, c.unit && h("small", {}, ` ${c.unit}`)),
      h("div", { class: "legend" }, legend(c, c.times.length - 1))),
    h("div", { class: "frame" },
      h("div", { class: "y", "aria-hidden": "true" }, [top, top / 2, 0].map((n) => h("span", {}, compact(n)))),
      h("div", { class: "plot", onpointermove: onpointer, onpointerleave: onpointer },
        svg("svg", { ...picture, "aria-label": `${c.title} over time; the highest value is ${rate(highest)}` },
          c.lines.map((line) => draw(c, line, top)).reverse()),
        h("div", { class: "cursor", hidden: true }),
        c.times.length === 0 && h("p", { class: "muted" }, "Waiting for the first samples"),
        c.marks?.filter((mark) => mark.time >= c.from).map((mark) =>
          h("div", { class: `mark ${mark.kind}`, style: { left: `${fraction(c, mark.time) * 100}%` } },
            h("span", {}, mark.label)))),
      h("div", { class: "x", "aria-hidden": "true" },
        [0, 1, 2, 3, 4].map((i) => h("span", {}, timeLabel(c.from + (c.to - c.from) * i / 4))))));
}
