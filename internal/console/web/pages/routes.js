// The routes that copy or move what is sent to an address.

import { change } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { href } from "../lib/route.js";
import { lacks, me } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, heading, muted, name } from "../ui/parts.js";
import { figure } from "../ui/table.js";

const mayNotChange = () => lacks("manage", me.any_permissions);

/**
 * @param {API.Route} [r]
 * @returns {import("../ui/form.js").Field[]}
 */
function fieldsOf(r) {
  return [
    { name: "from", label: "From", required: true, half: true, value: r?.from, placeholder: "orders" },
    { name: "to", label: "To", required: true, half: true, value: r?.to, placeholder: "orders.audit" },
    {
      name: "kind", label: "Kind", choices: ["copy", "move"], value: r && !r.copy ? "move" : "copy",
      hint: "The source's consumers do not get a message that is moved.",
    },
    {
      name: "selector", label: "Selector", value: r?.selector, placeholder: "total > 1000",
      hint: "Without one, the route takes every message.",
    },
  ];
}

/** @param {import("../ui/form.js").Values} v */
const specOf = (v) => ({ from: v.from, to: v.to, copy: v.kind === "copy", selector: v.selector });

function askAdd() {
  ask({
    title: "Add a route", label: "Add", about: "Both addresses must exist. Stored messages stay where they are.",
    fields: [{ name: "name", label: "Name", required: true, placeholder: "audit" }, ...fieldsOf()],
    command: (v) => command("route add", [v.name || "NAME"], specOf(v)),
    run: async (v) => {
      await change("PUT", ["routes", v.name], { body: specOf(v), headers: { "If-None-Match": "*" } });
      return `The route ${v.name} was added.`;
    },
  });
}

/** @param {API.Route} r */
function askEdit(r) {
  ask({
    title: `Edit ${r.name}`, label: "Save", fields: fieldsOf(r),
    command: (v) =>
      command("route set", [r.name], { ...specOf(v), selector: [v.selector], "copy=false": v.kind === "move" }),
    run: async (v) => {
      await change("PUT", ["routes", r.name], { body: { ...specOf(v), owner: r.owner } });
      return `The route ${r.name} was changed.`;
    },
  });
}

/** @param {API.Route} r */
function askRemove(r) {
  ask({
    title: `Remove ${r.name}`, label: "Remove", loss: `It will bring no more messages from ${r.from} to ${r.to}.`,
    command: () => command("route rm", [r.name]),
    run: async () => {
      await change("DELETE", ["routes", r.name]);
      return `The route ${r.name} was removed.`;
    },
  });
}

/** @param {API.Route} r */
function kindOf(r) {
  if (r.state === "active") return badge(r.copy ? "copies" : "moves", "info");
  return h("div", { class: "stack" }, badge(r.state, "warning"),
    h("small", {}, `Its owner ${r.owner} lacks a permission.`));
}

/** @type {import("../ui/table.js").Column<API.Route>[]} */
const columns = [
  { title: "Name", sort: "name", cell: (r) => name(r.name) },
  { title: "Kind", cell: kindOf },
  { title: "From", sort: "from", minor: true, cell: (r) => name(r.from, href(["queues", r.from])) },
  { title: "To", sort: "to", minor: true, cell: (r) => name(r.to, href(["queues", r.to])) },
  { title: "Selector", minor: true, cell: (r) => (r.selector ? name(r.selector) : muted("none")) },
  { title: "Messages", sort: "messages", numeric: true, minor: true, cell: (r) => figure(r.messages) },
  {
    title: "",
    cell: (r) => [
      button("Edit", () => askEdit(r), { small: true, lacks: mayNotChange() }),
      button("Remove", () => askRemove(r), { small: true, lacks: mayNotChange() }),
    ],
  },
];

export function routesPage() {
  return [
    heading("Routes", {
      about: "A route copies or moves what is sent to an address, as part of the send.",
      actions: button("Add a route", askAdd, { kind: "primary", lacks: mayNotChange() }),
    }),
    list({
      label: "routes", path: ["routes"], key: "routes", columns, words: "route ls",
      none: ["No routes", "Every message stays in the address to which it is sent."],
    }),
  ];
}
