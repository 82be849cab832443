// The lists of users and roles, and the question "may this user do that?".

import { get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes } from "../lib/format.js";
import { region, setParams } from "../lib/live.js";
import { href, param } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { form } from "../ui/form.js";
import { list } from "../ui/list.js";
import { pairs } from "../ui/pairs.js";
import { badge, button, card, heading, mono, muted, name, notice, padded, tabs } from "../ui/parts.js";
import { figure } from "../ui/table.js";
import { askAddUser, askDeleteRole, askSetRole, permissions } from "./user-actions.js";
import { userPage } from "./user.js";

/** @import { Column } from "../ui/table.js" */

/** @param {API.User} u */
function passwordOf(u) {
  if (u.source !== "local") return u.source;
  if (u.old_password) return "old and new";
  return u.password ? "set" : "none";
}

/** @type {Column<API.User>[]} */
const userColumns = [
  { title: "Name", sort: "name", cell: (u) => name(u.name, href(["users", "user", u.name])) },
  { title: "Roles", wraps: true, cell: (u) => u.roles?.map((role) => badge(role, "info")) },
  { title: "Own grants", wraps: true, minor: true, cell: (u) => pairs(Object.entries(u.grants ?? {})) },
  { title: "Password", minor: true, cell: (u) => muted(passwordOf(u)) },
  { title: "API tokens", numeric: true, minor: true, cell: (u) => figure(u.tokens?.length ?? 0) },
  { title: "Connections", numeric: true, cell: (u) => figure(u.usage.connections) },
  { title: "Leftovers", numeric: true, minor: true, cell: (u) => muted(bytes(u.usage["leftover-bytes"] ?? 0)) },
];

/** @type {Column<API.Role>[]} */
const roleColumns = [
  { title: "Name", sort: "name", cell: (r) => [h("strong", {}, name(r.name)), r.builtin && badge("built in")] },
  { title: "Grants", wraps: true, cell: (r) => pairs(Object.entries(r.grants ?? {})) },
  {
    title: "",
    cell: (r) => !r.builtin && [button("Edit", () => askSetRole(r), { small: true, lacks: lacks("manage") }),
      button("Delete", () => askDeleteRole(r), { small: true, kind: "danger", lacks: lacks("manage") })],
  },
];

async function answer() {
  const [user, address, permission] = ["user", "address", "permission"].map(param);
  if (!user || !address) return undefined;
  /** @type {{grants: API.Granted[]}} */
  const { grants } = await get(["users", user, "permissions"], { address });
  const giving = (grants ?? []).filter((g) => g.permissions.includes(permission));
  if (giving.length === 0) {
    return padded(notice("critical", h("strong", {}, "No."), ` No grant gives ${user} ${permission} on ${address}.`));
  }
  return padded(notice("ok", h("strong", {}, "Yes."), ` ${user} has ${permission} on ${address}.`,
    giving.map((g) => h("div", {}, "It comes from the grant on ", mono(g.pattern), ` of ${g.of}.`))));
}

function permissionCheck() {
  return h("div", { class: "lookup" }, card("May this user do that?", [
    padded(form({
      inline: true, label: "Check", submit: setParams,
      fields: [
        { name: "user", label: "User", required: true, value: param("user") },
        { name: "permission", label: "Permission", choices: permissions, value: param("permission") },
        { name: "address", label: "Address", required: true, value: param("address"), placeholder: "orders.eu" },
      ],
      command: (v) => command("grant test", [v.user || "USER", v.address || "ADDRESS", v.permission]),
    })),
    h("div", { role: "status" }, region(answer, { polls: false })),
  ]));
}

const views = new Map([
  ["", () => list({
    label: "users", path: ["users"], key: "users", columns: userColumns, words: "user ls", sort: "name",
    none: ["No users", "Add one for each application and each person."],
  })],
  ["roles", () => list({
    label: "roles", path: ["roles"], key: "roles", columns: roleColumns, words: "role ls", none: ["No roles", ""],
  })],
  ["check", permissionCheck],
]);

/**
 * @param {string} [tab]
 * @param {string} [user]
 */
export function usersPage(tab = "", user = "") {
  if (tab === "user" && user) return userPage(user);
  const chosen = views.has(tab) ? tab : "";
  return [
    heading("Users", {
      about: "A user may do what its own grants and its roles allow, in every protocol and in this console.",
      actions: [button("Add a role", () => askSetRole(), { lacks: lacks("manage") }),
        button("Add a user", askAddUser, { kind: "primary", lacks: lacks("manage") })],
    }),
    tabs("Users and roles", [["Users", href(["users"]), chosen === ""],
      ["Roles", href(["users", "roles"]), chosen === "roles"],
      ["Check a permission", href(["users", "check"]), chosen === "check"]]),
    views.get(chosen)?.(),
  ];
}
