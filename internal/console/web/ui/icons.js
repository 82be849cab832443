// Line icons on a grid of 20 by 20.

import { svg } from "../lib/dom.js";

const ring = "M10 2.5a7.5 7.5 0 1 0 0 15a7.5 7.5 0 0 0 0-15";

const paths = {
  overview: "M2.5 10.5h3l2.5-6l4 11l2.5-5h3",
  cluster: "M7.5 2.5h5v4.5h-5zM2.5 13h5v4.5h-5zM12.5 13h5v4.5h-5zM10 7v3M5 13v-3h10v3",
  queues: "M3 4h14v3.5H3zM3 11h14M3 15.5h14",
  send: "M17.5 2.5l-15 6l6.5 2.5l2.5 6.5zM9 11l8.5-8.5",
  dead: "M3 4.5h14v11H3zM8 8l4 4M12 8l-4 4",
  transactions: "M3 6.5h13M13 3.5l3 3l-3 3M17 13.5H4M7 10.5l-3 3l3 3",
  routes: "M2.5 10H7l3-4.5h7M7 10l3 4.5h7M14.5 3 17 5.5 14.5 8M14.5 12l2.5 2.5-2.5 2.5",
  schedules: "M3 4.5h14v12H3zM3 8.5h14M7 2.5v4M13 2.5v4",
  bridges: "M2 7h16M2.5 7v8.5h3a4.5 4.5 0 0 1 9 0h3V7",
  connections: "M7 2.5v4M13 2.5v4M4.5 6.5h11v2a5.5 5.5 0 0 1-11 0zM10 14v3.5",
  users: "M10 3a3.2 3.2 0 1 0 0 6.4a3.2 3.2 0 0 0 0-6.4M3.5 17c.5-6 12.5-6 13 0",
  policies: "M3 6h7M14 6h3M3 14h3M10 14h7M10 4h4v4h-4zM6 12h4v4H6z",
  events: `${ring}M10 6v4l2.5 2`,
  definitions: "M5 2.5h6.5L15.5 6.5v11H5zM8 10h4.5M8 13.5h4.5",
  ok: `${ring}M6.8 10.2l2.2 2.2l4.2-4.6`,
  warning: "M10 3l7.8 13.5H2.2zM10 8v4M10 14.2v.1",
  critical: `${ring}M7.5 7.5l5 5M12.5 7.5l-5 5`,
  info: `${ring}M10 9.5v4M10 6.5v.1`,
  lock: "M4.5 9h11v8h-11zM7 9V6a3 3 0 0 1 6 0v3",
  search: "M9 3.5a5.5 5.5 0 1 0 0 11a5.5 5.5 0 0 0 0-11M13 13l4 4",
  theme: `${ring}M10 2.5v15M10 6.5h6.5M10 10h7.5M10 13.5h6.5`,
  menu: "M3 5.5h14M3 10h14M3 14.5h14",
  copy: "M7.5 7.5h9v9h-9zM4 12.5v-8.5h8.5",
  leader: "M3.5 15.5h13l1-9.5l-4.5 3.5l-3-5.5l-3 5.5l-4.5-3.5z",
  empty: "M3 11l2.5-7h9l2.5 7v5H3zM3 11h4.5l1 2h3l1-2H17",
};

/** @typedef {keyof typeof paths} IconName */

/** @param {IconName} name */
export function icon(name) {
  return svg("svg", { class: "icon", viewBox: "0 0 20 20", "aria-hidden": "true" }, svg("path", { d: paths[name] }));
}
