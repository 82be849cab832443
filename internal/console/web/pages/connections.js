// The connections of all nodes, and their senders and receivers.

import { change } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes, count, moment, number } from "../lib/format.js";
import { href } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, heading, muted, name, tabs } from "../ui/parts.js";
import { figure } from "../ui/table.js";

/** @import { Column } from "../ui/table.js" */

const protocols = new Map([
  ["amqp", "AMQP 1.0"], ["openmq", "Open MQ"], ["core", "Core"], ["stomp", "STOMP"], ["openwire", "OpenWire"],
]);

const logins = new Map([
  ["scram", "SCRAM"], ["ldap", "LDAP"], ["oidc", "OpenID Connect"], ["anonymous", "no login"], ["internal", "bridge"],
]);

/** @param {API.Connection} c */
function loginOf(c) {
  return h("div", { class: "stack" }, name(c.user), h("small", {}, logins.get(c.login) ?? c.login),
    c.old_password && badge("old password", "warning"));
}

/** @param {API.Connection} c */
function tlsOf(c) {
  if (!c.tls) return muted("unknown");
  if (c.login === "internal") return muted("internal");
  return h("div", { class: "stack" }, c.tls === "none" ? badge("no TLS", "warning") : badge(`TLS ${c.tls}`, "ok"),
    c.certificate && h("small", {}, name(c.certificate)));
}

/**
 * Leaves out the consumers of temporary queues, which libraries open for their answers.
 * @param {API.Connection} c
 */
const consumersOf = (c) => c.consumers - c.temporary_consumers;

/** @param {API.Connection} c */
function askClose(c) {
  ask({
    title: `Close the connection of ${c.client}`, label: "Close connection",
    loss: `This detaches ${count(consumersOf(c), "consumer")} and rolls back the connection's open transactions. ` +
      "The messages that it holds are delivered again, and the client may reconnect.",
    command: () => command("conn close", [c.id]),
    run: () => change("DELETE", ["connections", c.id]).then(() => "The connection was closed."),
  });
}

/** @type {Column<API.Connection>[]} */
const connectionColumns = [
  {
    title: "Client", sort: "client",
    cell: (c) => h("div", { class: "stack" }, c.name && name(c.name),
      name(c.client, href(["connections", "links"], { search: c.id })),
      h("small", {}, `${c.id} on ${c.node_name || `node ${c.node}`}`)),
  },
  { title: "User, login", sort: "user", cell: loginOf },
  { title: "TLS", sort: "tls", cell: tlsOf },
  {
    title: "Address, protocol", sort: "address",
    cell: (c) => h("div", { class: "stack" }, c.address ? name(c.address) : muted("unknown"),
      h("small", {}, protocols.get(c.protocol) ?? c.protocol)),
  },
  { title: "Since", sort: "since", cell: (c) => h("span", { class: "muted moment" }, moment(c.since)) },
  { title: "In", sort: "bytes_in", numeric: true, cell: (c) => figure(c.bytes_in, bytes) },
  { title: "Out", sort: "bytes_out", numeric: true, cell: (c) => figure(c.bytes_out, bytes) },
  {
    title: "Consumers", sort: "consumers", numeric: true, minor: true,
    cell: (c) => h("div", { class: "stack" }, figure(consumersOf(c)),
      c.temporary_consumers > 0 && h("small", {}, `and ${number(c.temporary_consumers)} temporary`)),
  },
  {
    title: "",
    cell: (c) => button("Close", () => askClose(c), { small: true, kind: "danger", lacks: lacks("manage") }),
  },
];

/** @type {Column<API.Link>[]} */
const linkColumns = [
  {
    title: "Address", sort: "address",
    cell: (l) => [l.address ? name(l.address, href(["queues", l.address])) : muted("any"),
      l.blocked && badge("blocked", "warning")],
  },
  { title: "Role", sort: "role", cell: (l) => l.role },
  { title: "Client", sort: "client", cell: (l) => name(l.client) },
  { title: "User", sort: "user", minor: true, cell: (l) => name(l.user) },
  { title: "Credit", sort: "credit", numeric: true, minor: true, cell: (l) => figure(l.credit) },
  { title: "Unsettled", sort: "unsettled", numeric: true, cell: (l) => figure(l.unsettled) },
];

/** @param {string} [tab] */
export function connectionsPage(tab) {
  return [
    heading("Connections", { about: "The clients of all nodes." }),
    tabs("Connections", [["Connections", href(["connections"]), tab !== "links"],
      ["Senders and receivers", href(["connections", "links"]), tab === "links"]]),
    tab === "links" ? list({
      label: "links", path: ["cluster", "links"], key: "links", columns: linkColumns, words: "link ls",
      filters: { Blocked: ["blocked=true"] }, none: ["No senders or receivers", "No client has opened one."],
    }) : list({
      label: "connections", path: ["connections"], key: "connections", columns: connectionColumns, words: "conn ls",
      sort: "client",
      filters: {
        ...Object.fromEntries([...protocols].map(([key, title]) => [title, [`protocol=${key}`]])),
        "Without TLS": ["tls=none", "login!=internal"],
      },
      none: ["No client is connected", "The cluster page lists the addresses that clients connect to."],
    }),
  ];
}
