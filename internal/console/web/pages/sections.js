// The table of the console's sections, from which both the navigation and the routing are made.

import { h } from "../lib/dom.js";
import { lacks, me } from "../lib/session.js";
import { empty, heading } from "../ui/parts.js";
import { bridgesPage } from "./bridges.js";
import { clusterPage } from "./cluster.js";
import { connectionsPage } from "./connections.js";
import { deadLettersPage } from "./dead-letters.js";
import { definitionsPage } from "./definitions.js";
import { eventsPage } from "./events.js";
import { overviewPage } from "./overview.js";
import { policiesPage } from "./policies.js";
import { queuePage } from "./queue.js";
import { queuesPage } from "./queues.js";
import { routesPage } from "./routes.js";
import { schedulesPage } from "./schedules.js";
import { sendPage } from "./send.js";
import { tracePage } from "./trace.js";
import { transactionsPage } from "./transactions.js";
import { usersPage } from "./users.js";

/** @import { Content } from "../lib/dom.js" */
/**
 * @typedef {object} Section
 * @property {string} path
 * @property {string} title
 * @property {import("../ui/icons.js").IconName} icon
 * @property {(...rest: string[]) => Content} page gets the further parts of the path
 * @property {string} [group] begins a group in the navigation
 * @property {boolean} [cluster] needs the view permission on $cluster
 * @property {string} [needs] a permission that it needs on some address
 */

/** @type {Section["page"]} */
const queueOrList = (name, ...rest) => (name ? queuePage(name, ...rest) : queuesPage());

/** @type {Section[]} */
export const sections = [
  { path: "overview", title: "Overview", icon: "overview", page: overviewPage, cluster: true },
  { path: "cluster", title: "Cluster", icon: "cluster", page: clusterPage, cluster: true },
  { path: "queues", title: "Queues and topics", icon: "queues", page: queueOrList, group: "Messaging" },
  { path: "send", title: "Send", icon: "send", page: sendPage, needs: "send" },
  { path: "trace", title: "Trace", icon: "search", page: tracePage, needs: "browse" },
  { path: "dead-letters", title: "Dead letters", icon: "dead", page: deadLettersPage },
  { path: "transactions", title: "Transactions", icon: "transactions", page: transactionsPage, cluster: true },
  { path: "routes", title: "Routes", icon: "routes", page: routesPage },
  { path: "schedules", title: "Schedules", icon: "schedules", page: schedulesPage },
  { path: "bridges", title: "Bridges", icon: "bridges", page: bridgesPage, cluster: true },
  { path: "connections", title: "Connections", icon: "connections", page: connectionsPage, cluster: true },
  { path: "policies", title: "Policies", icon: "policies", page: policiesPage, group: "Administration" },
  { path: "users", title: "Users", icon: "users", page: usersPage, cluster: true },
  { path: "events", title: "Events and audit", icon: "events", page: eventsPage, cluster: true },
  { path: "definitions", title: "Definitions", icon: "definitions", page: definitionsPage, cluster: true },
];

/** @param {Section} s */
export const isOffered = (s) => !(s.cluster && lacks("view")) && !(s.needs && lacks(s.needs, me.any_permissions));

/**
 * @param {string[]} path
 * @returns {{section: string, content: Content}}
 */
export function pageFor([section = lacks("view") ? "queues" : "overview", ...rest]) {
  const found = sections.find((s) => s.path === section);
  if (found) return { section, content: found.page(...rest) };
  const home = h("a", { href: "#/" }, "Go to the start page");
  const nothing = h("div", { class: "card" }, empty("No page has this address", home));
  return { section, content: [heading("Page not found"), nothing] };
}
