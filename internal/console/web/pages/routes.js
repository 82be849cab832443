// The routes that copy or move what is sent to an address.

import { change, get, request } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { beginEdit } from "../lib/edit.js";
import { href } from "../lib/route.js";
import { lacks, me } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, card, heading, muted, name } from "../ui/parts.js";
import { figure, table } from "../ui/table.js";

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
const definitionOf = (r) => ({ from: r.from, to: r.to, copy: r.copy, selector: r.selector });

/** @param {API.Route} shown */
async function askEdit(shown) {
  const edit = await beginEdit(["routes", shown.name], (r) => ({ ...definitionOf(r), owner: r.owner }));
  /** @type {API.Route} */
  const r = edit.data;
  ask({
    title: `Edit ${r.name}`, label: "Save", fields: fieldsOf(r),
    about: lacks("manage") && r.owner !== me.user && "You become its owner.",
    command: (v) =>
      command("route set", [r.name], { ...specOf(v), selector: [v.selector], "copy=false": v.kind === "move" }),
    run: async (v) => {
      await edit.save({ ...specOf(v), owner: edit.data.owner });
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
function askTakeOver(r) {
  const owner = lacks("manage") ? me.user : "the cluster";
  ask({
    title: `Take over ${r.name}`, label: "Take over",
    about: `The route will belong to ${owner}, and no longer depend on the permissions of ${r.owner}.`,
    loss: `It will ${r.copy ? "copy" : "move"} new messages from ${r.from} to ${r.to}` +
      `${r.selector ? ` if they match ${r.selector}` : ""}. Check who can read them there.`,
    command: () => command("route set", [r.name], { owner: [""] }),
    run: async () => {
      const body = definitionOf(r);
      const { data: now, tag } = await request("GET", ["routes", r.name]);
      if (JSON.stringify(definitionOf(now)) !== JSON.stringify(body)) {
        throw new Error("the route has changed since this dialog opened: cancel, and look at it again");
      }
      await change("PUT", ["routes", r.name], { body, headers: { "If-Match": tag } });
      return `The route ${r.name} belongs to ${owner}.`;
    },
  });
}

/** @param {API.Route} r */
function kindOf(r) {
  return h("div", { class: "stack" }, badge(r.copy ? "copies" : "moves", "info"),
    r.state !== "active" && badge(r.state, "warning"));
}

/** @param {API.Route} r */
function ownerOf(r) {
  if (!r.owner) return muted("the cluster");
  return h("div", { class: "stack" }, name(r.owner), r.lacks?.map((what) => h("small", {}, name(`lacks ${what}`))));
}

/** @param {API.Route} r */
function buttons(r) {
  const options = { small: true, lacks: mayNotChange() };
  const alreadyMine = r.owner === me.user && lacks("manage");
  return [
    r.owner && !alreadyMine && button("Take over", () => askTakeOver(r), options),
    button("Edit", () => askEdit(r), options), button("Remove", () => askRemove(r), options),
  ];
}

/** @type {import("../ui/table.js").Column<API.Route>[]} */
const columns = [
  { title: "Name", sort: "name", cell: (r) => name(r.name) },
  { title: "Kind", cell: kindOf },
  { title: "From", sort: "from", cell: (r) => name(r.from, href(["queues", r.from])) },
  { title: "To", sort: "to", cell: (r) => name(r.to, href(["queues", r.to])) },
  { title: "Selector", minor: true, cell: (r) => (r.selector ? name(r.selector) : muted("none")) },
  { title: "Owner", cell: ownerOf },
  { title: "Messages", sort: "messages", numeric: true, minor: true, cell: (r) => figure(r.messages) },
  { title: "", cell: buttons },
];

/** A panel shows so many routes in each direction. The page of routes has the others. */
const shownRoutes = 10;

/**
 * The panel of the routes from and to an address, if it has any.
 * @param {string} address
 */
export async function routesPanel(address) {
  /** @type {{routes: API.Route[], total: number}[]} */
  const [from, to] = await Promise.all(["from", "to"]
    .map((end) => get(["routes"], { where: `${end}=${address}`, sort: "name", limit: shownRoutes })));
  const routes = [...from.routes, ...to.routes];
  const hidden = from.total + to.total - routes.length;
  return routes.length > 0 && card("Routes", table("Routes", columns, routes),
    hidden > 0 && h("a", { href: href(["routes"], { search: address }) }, `${hidden} more`));
}

export function routesPage() {
  return [
    heading("Routes", {
      about: "A route copies or moves what is sent to an address, as part of the send.",
      actions: button("Add a route", askAdd, { kind: "primary", lacks: mayNotChange() }),
    }),
    list({
      label: "routes", path: ["routes"], key: "routes", columns, words: "route ls",
      filters: { Suspended: ["state=suspended"] },
      none: ["No routes", "Every message stays in the address to which it is sent."],
    }),
  ];
}
