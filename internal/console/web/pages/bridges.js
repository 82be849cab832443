// The bridges that this cluster runs, and what holds them up.

import { change } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { duration } from "../lib/format.js";
import { lacks } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, heading, muted, name } from "../ui/parts.js";
import { figure } from "../ui/table.js";

/** @type {Record<string, import("../ui/parts.js").Tone>} */
const tones = { running: "ok", connecting: "warning", blocked: "warning", halted: "warning" };

/** @type {Record<string, {verb: string, method: "PUT" | "POST" | "DELETE", path: string[], loss?: string}>} */
const actions = {
  Pause: { verb: "pause", method: "PUT", path: ["pause"] },
  Resume: { verb: "resume", method: "DELETE", path: ["pause"] },
  Reset: {
    verb: "reset", method: "POST", path: ["reset"],
    loss: "A restored source sends messages again. A restored target lacks those that crossed since its backup.",
  },
  Remove: {
    verb: "rm", method: "DELETE", path: [],
    loss: "Messages stay in a source queue. A topic's subscription is deleted with the messages that wait in it.",
  },
};

/**
 * @param {string} label
 * @param {API.Bridge} b
 */
function action(label, b) {
  const { verb, method, path, loss } = actions[label];
  return button(label, () => ask({
    title: `${label} ${b.name}`, label, loss, about: b.why,
    command: () => command(`bridge ${verb}`, [b.name]),
    run: async () => {
      await change(method, ["bridges", b.name, ...path]);
      return "The bridge was changed.";
    },
  }), { small: true, lacks: lacks("manage") });
}

/** @param {API.Bridge} b */
function buttons(b) {
  if (b.state === "removing") return undefined;
  const next = { halted: "Reset", paused: "Resume", pausing: "Resume", done: "Resume" }[b.state] ?? "Pause";
  return [action(next, b), action("Remove", b)];
}

/** @type {import("../ui/table.js").Column<API.Bridge>[]} */
const columns = [
  { title: "Name", sort: "name", cell: (b) => name(b.name) },
  { title: "From and to", minor: true, cell: (b) => h("div", { class: "stack" }, name(b.from), name(b.to)) },
  {
    title: "State", sort: "state",
    cell: (b) => h("div", { class: "stack" }, badge(b.state, tones[b.state] ?? "info"),
      b.password && badge("password in clear", "warning"),
      b.state !== "running" && b.error && h("small", {}, b.error)),
  },
  { title: "Waiting", numeric: true, cell: (b) => (b.waiting === undefined ? muted("unknown") : figure(b.waiting)) },
  { title: "Oldest", numeric: true, minor: true, cell: (b) => (b.oldest_s ? duration(b.oldest_s) : muted("none")) },
  { title: "Moved", sort: "moved", numeric: true, minor: true, cell: (b) => figure(b.moved) },
  { title: "", cell: buttons },
];

/** @type {import("../ui/form.js").Field[]} */
const fields = [
  { name: "name", label: "Name", required: true, placeholder: "to-eu" },
  { name: "from", label: "From", required: true, half: true, placeholder: "outbox" },
  { name: "to", label: "To", required: true, half: true, placeholder: "amqps://eu1,eu2/orders" },
  { name: "selector", label: "Selector", hint: "Other messages stay at the source." },
  { name: "user", label: "User", half: true, hint: "On the other broker." },
  { name: "secret", label: "Secret", half: true, hint: "The password's file in each node's bridge-secrets." },
  {
    name: "ca", label: "CA certificates", rows: 2,
    hint: "In PEM format; by default the system's. The command reads them from remote-ca.pem.",
  },
  { name: "cleartext", label: "Allow sending the password without TLS", type: "checkbox" },
  { name: "untilEmpty", label: "End the bridge once its source is empty", type: "checkbox" },
];

function askAdd() {
  /** @param {import("../ui/form.js").Values} v */
  const texts = (v) => ({ from: v.from, to: v.to, selector: v.selector, user: v.user, secret: v.secret });
  ask({
    title: "Add a bridge", label: "Add", fields,
    about: "One end is a queue or topic of this cluster. The other may be a URL.",
    command: (v) => command("bridge add", [v.name || "NAME"], {
      ...texts(v), "remote-ca": v.ca && "remote-ca.pem",
      "allow-cleartext": Boolean(v.cleartext), "until-empty": Boolean(v.untilEmpty),
    }),
    run: async (v) => {
      if (v.user && !v.secret) throw new Error("a user needs a secret");
      const body = { ...texts(v), ca: v.ca, allow_cleartext: Boolean(v.cleartext), until_empty: Boolean(v.untilEmpty) };
      await change("PUT", ["bridges", v.name], { body, headers: { "If-None-Match": "*" } });
      return `The bridge ${v.name} was added.`;
    },
  });
}

export function bridgesPage() {
  return [
    heading("Bridges", {
      about: "A bridge moves messages to or from another cluster or broker.",
      actions: button("Add a bridge", askAdd, { kind: "primary", lacks: lacks("manage") }),
    }),
    list({
      label: "bridges", path: ["bridges"], key: "bridges", columns, words: "bridge ls",
      none: ["No bridges", "Add one here, or in a definitions file."],
    }),
  ];
}
