// The bridges that this cluster runs, and what holds them up.

import { change } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { duration, moment } from "../lib/format.js";
import { isCutOff } from "../lib/health.js";
import { lacks } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, heading, muted, name } from "../ui/parts.js";
import { figure } from "../ui/table.js";
import { askAddBridge, askEditBridge } from "./bridge-form.js";

/** @type {Record<string, import("../ui/parts.js").Tone>} */
const tones = { running: "ok", connecting: "warning", blocked: "warning", halted: "warning" };

/**
 * @typedef {{verb: string, method: string, path: string[], done: string, loss?: string, force?: boolean}} Change
 * @type {Record<string, Change>}
 */
const actions = {
  Pause: { verb: "pause", method: "PUT", path: ["pause"], done: "pauses once its ends agree on what has crossed" },
  Resume: { verb: "resume", method: "DELETE", path: ["pause"], done: "was resumed" },
  Reset: {
    verb: "reset", method: "POST", path: ["reset"], done: "was reset",
    loss: "A restored source sends messages again. A restored target lacks those that crossed since its backup.",
  },
  Remove: {
    verb: "rm", method: "DELETE", path: [], done: "is removed once its ends agree on what has crossed",
    loss: "Messages stay in a source queue. A topic's subscription is deleted with the messages that wait in it.",
  },
  "Remove now": {
    verb: "rm", method: "DELETE", path: [], force: true, done: "was removed",
    loss: "This does not wait for the other end. Messages that have crossed may stay at the source too.",
  },
};

/**
 * @param {string} label
 * @param {API.Bridge} b
 */
function action(label, b) {
  const { verb, method, path, done, loss, force } = actions[label];
  return button(label, () => ask({
    title: `${label}: ${b.name}`, label, loss,
    command: () => command(`bridge ${verb}`, [b.name], { force }),
    run: async () => {
      await change(method, ["bridges", b.name, ...path], { query: { force: force ? "true" : "" } });
      return `The bridge ${b.name} ${done}.`;
    },
  }), { small: true, lacks: lacks("manage") });
}

/** @param {API.Bridge} b */
function buttons(b) {
  const edit = button("Edit", () => askEditBridge(b), { small: true, lacks: lacks("manage") });
  if (b.state === "removing") return [edit, action("Remove now", b)]; // it may wait for a host that has changed
  const next = { halted: "Reset", paused: "Resume", pausing: "Resume", done: "Resume" }[b.state] ?? "Pause";
  return [edit, action(next, b), action("Remove", b)];
}

/** @type {import("../ui/table.js").Column<API.Bridge>[]} */
const columns = [
  { title: "Name", sort: "name", cell: (b) => name(b.name) },
  { title: "From and to", minor: true, cell: (b) => h("div", { class: "stack" }, name(b.from), name(b.to)) },
  {
    title: "State", sort: "state", wraps: true,
    cell: (b) => h("div", { class: "stack" },
      isCutOff ? badge(`was ${b.state}`) : badge(b.state, tones[b.state] ?? "info"),
      b.password && badge("password in clear", "warning"),
      ["pausing", "removing"].includes(b.state) && h("small", {}, "It waits until it reaches both ends."),
      b.state !== "running" && b.error && h("small", {}, `Last error, ${moment(b.error_at)}: ${b.error}`)),
  },
  { title: "Waiting", numeric: true, cell: (b) => (b.waiting === undefined ? muted("unknown") : figure(b.waiting)) },
  { title: "Oldest", numeric: true, minor: true, cell: (b) => (b.oldest_s ? duration(b.oldest_s) : muted("none")) },
  { title: "Moved", sort: "moved", numeric: true, minor: true, cell: (b) => figure(b.moved) },
  { title: "", cell: buttons },
];

export function bridgesPage() {
  return [
    heading("Bridges", {
      about: "A bridge moves messages to or from another cluster or broker.",
      actions: button("Add a bridge", askAddBridge, { kind: "primary", lacks: lacks("manage") }),
    }),
    list({
      label: "bridges", path: ["bridges"], key: "bridges", columns, words: "bridge ls",
      none: ["No bridges", "Add one here, or in a definitions file."],
    }),
  ];
}
