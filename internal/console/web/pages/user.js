// One user: its roles, grants, limits and API tokens.

import { ApiError, get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { bytes, count, moment, number } from "../lib/format.js";
import { region } from "../lib/live.js";
import { href } from "../lib/route.js";
import { lacks } from "../lib/session.js";
import { badge, button, card, columns, empty, facts, heading, muted, name, padded } from "../ui/parts.js";
import { table } from "../ui/table.js";
import * as actions from "./user-actions.js";

/** @type {(label: string, onclick: () => unknown, kind?: "danger") => HTMLElement} */
const small = (label, onclick, kind) => button(label, onclick, { small: true, kind, lacks: lacks("manage") });

/**
 * @param {API.User} u
 * @param {API.Granted[]} grants those of the user and of its roles
 */
function grantsCard(u, grants) {
  return card("Permissions", grants.length === 0 ? empty("No permissions", "Give it a role or a grant.", "lock")
    : table("Permissions", [
      { title: "Pattern", cell: (g) => h("strong", {}, name(g.pattern)) },
      { title: "Permissions", cell: (g) => g.permissions.map((permission) => badge(permission)) },
      { title: "From", cell: (g) => muted(name(g.of)) },
      {
        title: "",
        cell: (g) => !g.of.startsWith("role ") && small("Remove", () => actions.askRemoveGrant(u, g.pattern), "danger"),
      },
    ], grants),
  h("div", { class: "row" }, small("Set roles", () => actions.askSetRoles(u)),
    small("Add a grant", () => actions.askGrant(u))));
}

/** @param {API.User} u */
function tokensCard(u) {
  return card("API tokens", !u.tokens ? empty("No API tokens", "A token lets a script use the admin API.", "lock")
    : table("API tokens", [
      { title: "Name", cell: (t) => name(t.name) },
      { title: "Expires", cell: (t) => muted(moment(t.expires) || "never") },
      { title: "", cell: (t) => small("Revoke", () => actions.askRevokeToken(u, t.name), "danger") },
    ], u.tokens), small("Create a token", () => actions.askCreateToken(u)));
}

/** @param {API.User} u */
function limitsCard(u) {
  const limits = Object.entries(u.limits ?? {});
  return card("Limits", limits.length === 0 ? empty("No limits", "“oncemq limit set” adds some.", "policies")
    : padded(facts(limits.map(([limit, value]) => {
      const [show, used] = [limit.endsWith("bytes") ? bytes : number, Reflect.get(u.usage, limit)];
      return [limit, used === undefined ? show(value) : `${show(used)} of ${show(value)} used`];
    }))));
}

/** @param {API.User} u */
async function passwordsOf(u) {
  if (!u.old_password) return u.password ? "has a password" : "has no password";
  const { total } = await get(["connections"], { where: [`user=${u.name}`, "old_password=true"], limit: 1 });
  return `has an old and a new password; ${count(total, "connection")} logged in with the old one`;
}

/** @param {string} user */
async function load(user) {
  /** @type {[{users: API.User[]}, {grants: API.Granted[]}]} */
  const [{ users: [u] }, { grants }] =
    await Promise.all([get(["users"], { where: `name=${user}` }), get(["users", user, "permissions"])]);
  if (!u) throw new ApiError(404, `there is no user ${user}`);
  return [
    heading(u.name, {
      up: [["Users", href(["users"])]], badges: u.roles?.map((role) => badge(role, "info")),
      about: `${count(u.usage.connections, "connection")}; ${await passwordsOf(u)}`,
      actions: [
        h("a", { class: "button", href: href(["users", "check"], { user }) }, "Check a permission"),
        button("Set password", () => actions.askPassword(u), { lacks: lacks("manage") }),
        u.old_password && button("End the old password", () => actions.askDiscardOld(u), { lacks: lacks("manage") }),
        button("Delete", () => actions.askDeleteUser(u), { kind: "danger", lacks: lacks("manage") }),
      ],
    }),
    grantsCard(u, grants ?? []),
    columns(tokensCard(u), limitsCard(u)),
  ];
}

/** @param {string} user */
export const userPage = (user) => region(() => load(user));
