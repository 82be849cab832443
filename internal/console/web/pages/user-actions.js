// What an operator can do to users and roles. A password never appears in a command.

import { change, get, request, unless } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { beginEdit } from "../lib/edit.js";
import { count, lines } from "../lib/format.js";
import { go, href } from "../lib/route.js";
import { me } from "../lib/session.js";
import { ask, dialog } from "../ui/dialog.js";
import { Question } from "../ui/form.js";
import { button, notice } from "../ui/parts.js";

/** @import { Field } from "../ui/form.js" */

export const permissions = ["send", "consume", "browse", "create", "delete", "manage", "view"];

/** @type {Field} */
const passwordField = { name: "password", label: "Password", type: "password", autocomplete: "new-password" };
const rolesField = { name: "roles", label: "Roles", hint: "Separated by commas. Built in: admin, client and monitor." };
const closes = "Connections that lose a permission are closed.";

/** @param {string} text */
const items = (text) => lines(text.replaceAll(",", "\n"));

/**
 * Reads a grant's pattern as the commands do.
 * @param {string} text
 */
function patternOf(text) {
  const prefix = /^(?:(?:queue|topic):\/\/|\/(?:queue|topic)\/|jms\.(?:queue|topic)\.)/.exec(text.trim());
  if (prefix) throw new Error(`this pattern would match no address, because ${prefix[0]} is not part of a name`);
  return text.trim();
}

/**
 * Changes a user's access, unless another client changes it between the read and the write.
 * @param {string} user
 * @param {(access: API.Access) => Partial<API.Access>} edit returns the parts to replace
 */
async function editAccess(user, edit) {
  const { data, tag } = await request("GET", ["users", user, "access"]);
  await change("PUT", ["users", user, "access"], { body: { ...data, ...edit(data) }, headers: { "If-Match": tag } });
}

export function askAddUser() {
  ask({
    title: "Add a user", label: "Add",
    fields: [{ name: "name", label: "Name", required: true },
      { ...passwordField, hint: "Leave it empty for a user that has only a certificate or API tokens." }, rolesField],
    command: (v) => command("user add", [v.name || "NAME"], { role: items(v.roles), "no-password": !v.password }),
    run: async (v) => {
      const roles = items(v.roles);
      await Promise.all(roles.map((role) => request("GET", ["roles", role]))); // a typo must not leave half a user
      await change("PUT", ["users", v.name],
        { body: { password: v.password || null }, headers: { "If-None-Match": "*" } });
      if (roles.length > 0) await editAccess(v.name, () => ({ roles }));
      return `The user ${v.name} was added.`;
    },
  });
}

/** @param {API.User} u */
export function askPassword(u) {
  ask({
    title: `Set the password of ${u.name}`, label: "Set password",
    fields: [{ ...passwordField, required: true },
      { name: "retain", type: "checkbox", label: "Keep the current password working, until I end it" }],
    about: "Otherwise the old password stops working, and its connections and console sessions are closed. " +
      "The user's API tokens stay valid.",
    command: (v) => command("user passwd", [u.name], { "retain-current": Boolean(v.retain) }),
    run: async ({ password, retain }) => {
      await change("PUT", ["users", u.name, "password"], { body: { password, retain_current: Boolean(retain) } });
      return "The password was set.";
    },
  });
}

/** @param {API.User} u */
export function askDiscardOld(u) {
  ask({
    title: `End the old password of ${u.name}`, label: "End it",
    loss: "Programs that still have it are disconnected. The page Connections marks them with “old password”.",
    command: () => command("user passwd", [u.name], { "discard-old": true }),
    run: () => change("DELETE", ["users", u.name, "old-password"]).then(() => "Only the new password works now."),
  });
}

/** @param {API.User} u */
export async function askDeleteUser(u) {
  /** @type {API.UserRemoval} */
  const { warnings } = await get(["users", u.name, "removal"]);
  ask({
    title: `Delete user ${u.name}`, label: "Delete",
    loss: `This deletes the user with its grants and ${count(u.tokens?.length ?? 0, "API token")}, and closes ` +
      `${count(u.usage.connections, "connection")}.${u.name === me.user ? " You are logged in as this user." : ""}` +
      warnings.map((warning) => `\n\n${warning}`).join(""),
    command: () => command("user rm", [u.name]),
    run: async () => {
      await change("DELETE", ["users", u.name]);
      go(href(["users"]));
      return `The user ${u.name} was deleted.`;
    },
  });
}

/**
 * Asks again before the only administrator loses a role or a grant.
 * @param {API.User} u
 */
async function questionIfLast(u) {
  /** @type {API.UserRemoval} */
  const { last_administrator: isLast } = await get(["users", u.name, "removal"]);
  return isLast ? new Question(`${u.name} is the only administrator. If this takes manage on $cluster away, ` +
    "only a node's admin.token can give it back.", "Save anyway") : undefined;
}

/** @param {API.User} u */
export async function askSetRoles(u) {
  const edit = await beginEdit(["users", u.name, "access"]);
  /** @type {string[]} */
  const roles = edit.data.roles ?? [];
  ask({
    title: `Set the roles of ${u.name}`, label: "Save", about: closes,
    fields: [{ ...rolesField, value: roles.join(", ") }],
    check: async (v) => (roles.every((role) => items(v.roles).includes(role)) ? undefined : questionIfLast(u)),
    command: (v) => command("user roles", [u.name, ...items(v.roles).length > 0 ? items(v.roles) : ["-"]]),
    run: (v) => edit.save({ ...edit.data, roles: items(v.roles) }).then(() => "The roles were saved."),
  });
}

/** @param {API.User} u */
export function askGrant(u) {
  ask({
    title: `Add a grant to ${u.name}`, label: "Save", about: "It replaces the user's grant on the same pattern.",
    fields: [
      { name: "pattern", label: "Pattern", required: true, placeholder: "orders.#" },
      { name: "rights", label: "Permissions", required: true, hint: `Any of: ${permissions.join(", ")}.` },
    ],
    check: async (v) => (u.grants?.[v.pattern]?.includes("manage") && !items(v.rights).includes("manage")
      ? questionIfLast(u) : undefined),
    command: (v) => command("grant set", [u.name, `${v.pattern.trim() || "PATTERN"}=${items(v.rights)}`]),
    run: async (v) => {
      await editAccess(u.name, ({ grants }) => ({ grants: { ...grants, [patternOf(v.pattern)]: items(v.rights) } }));
      return "The grant was saved.";
    },
  });
}

/**
 * @param {API.User} u
 * @param {string} pattern
 */
export function askRemoveGrant(u, pattern) {
  ask({
    title: `Remove the grant on ${pattern}`, label: "Remove",
    loss: `${u.name} loses these permissions, unless another grant gives them. ${closes}`,
    check: async () => (u.grants?.[pattern]?.includes("manage") ? questionIfLast(u) : undefined),
    command: () => command("grant rm", [u.name, pattern]),
    run: async () => {
      await editAccess(u.name, ({ grants }) =>
        ({ grants: Object.fromEntries(Object.entries(grants ?? {}).filter(([other]) => other !== pattern)) }));
      return "The grant was removed.";
    },
  });
}

/** @param {API.User} u */
export function askCreateToken(u) {
  ask({
    title: `Create an API token for ${u.name}`, label: "Create",
    about: "It has the user's permissions.",
    fields: [{ name: "name", label: "Name", required: true, half: true },
      { name: "lifetime", label: "Lifetime", value: "720h", half: true, hint: "Empty means until it is revoked." }],
    check: async (v) => {
      /** @type {{users: API.User[]}} */
      const { users } = await get(["users"], { where: `name=${u.name}` });
      return users[0]?.tokens?.some((t) => t.name === v.name) ? new Question(`${u.name} has a token ${v.name} ` +
        "already. Scripts and console sessions that use it stop working.", "Replace the token") : undefined;
    },
    command: (v) => command("token add", [u.name, v.name || "NAME"], { expires: v.lifetime }),
    run: async (v) => {
      /** @type {API.Token} */
      const { token } = await change("POST", ["users", u.name, "tokens", v.name], { body: { lifetime: v.lifetime } });
      dialog("The new API token", (close) => [
        notice("info", "Copy it now. It cannot be shown again."),
        h("input", { readonly: true, value: token, "aria-label": "API token" }),
        h("div", { class: "buttons" }, button("Done", close, { kind: "primary" })),
      ]).querySelector("input")?.select();
    },
  });
}

/**
 * @param {API.User} u
 * @param {string} token its name
 */
export function askRevokeToken(u, token) {
  ask({
    title: `Revoke token ${token}`, label: "Revoke", loss: "Scripts and console sessions that use it stop working.",
    command: () => command("token rm", [u.name, token]),
    run: () => change("DELETE", ["users", u.name, "tokens", token]).then(() => "The token was revoked."),
  });
}

/**
 * Reads one grant from each line. Those with the same pattern add up.
 * @param {string} text
 */
function grantsOf(text) {
  /** @type {Map<string, string[]>} */
  const grants = new Map();
  for (const line of lines(text)) {
    const at = line.lastIndexOf("=");
    if (at < 1) throw new Error(`the grant “${line}” must be written as pattern=permissions`);
    const pattern = patternOf(line.slice(0, at));
    if (/=\S+\s/.test(pattern)) throw new Error(`“${line}” has several grants; give each its own line`);
    grants.set(pattern, [...grants.get(pattern) ?? [], ...items(line.slice(at + 1))]);
  }
  return Object.fromEntries(grants);
}

/**
 * Asks again before the user's own role loses manage. Only then can an edit of a role leave no administrator.
 * @param {API.Role} role
 * @param {Record<string, string[]>} kept its new grants
 */
async function questionIfOwn({ name, grants }, kept) {
  const loses = Object.entries(grants ?? {}).some(([pattern, had]) =>
    had?.includes("manage") && !kept[pattern]?.includes("manage"));
  const own = loses && await unless(get(["users", me.user, "access"]), 400, 404);
  return own?.roles?.includes(name) ? new Question("You have this role. If this takes manage on $cluster from every " +
    "administrator, only a node's admin.token can give it back.", "Save anyway") : undefined;
}

/** @param {API.Role} [role] an existing one */
export async function askSetRole(role) {
  const edit = role && await beginEdit(["roles", role.name]);
  ask({
    title: role ? `Edit role ${role.name}` : "Add a role", label: "Save", about: role && closes,
    fields: [...role ? [] : [{ name: "name", label: "Name", required: true }], {
      name: "grants", label: "Grants", rows: 4, required: true, placeholder: "orders.#=send,consume",
      hint: `One pattern=permissions on each line. The permissions are ${permissions.join(", ")}.`,
      value: Object.entries(edit?.data.grants ?? {}).map(([pattern, granted]) => `${pattern}=${granted}`).join("\n"),
    }],
    check: async (v) => role && questionIfOwn({ ...role, ...edit?.data }, grantsOf(v.grants)),
    command: (v) => command("role set", [role?.name ?? (v.name || "NAME"), ...lines(v.grants)], { new: !role }),
    run: async (v) => {
      const body = { grants: grantsOf(v.grants) };
      await (edit?.save(body) ?? change("PUT", ["roles", v.name], { body, headers: { "If-None-Match": "*" } })
        .catch((error) => Promise.reject(error.status === 412 ? new Error("this role already exists") : error)));
      return "The role was saved.";
    },
  });
}

/** @param {API.Role} role */
export function askDeleteRole(role) {
  ask({
    title: `Delete role ${role.name}`, label: "Delete",
    loss: `This deletes its ${count(Object.keys(role.grants ?? {}).length, "grant")}. It fails if a user has the role.`,
    command: () => command("role rm", [role.name]),
    run: () => change("DELETE", ["roles", role.name]).then(() => "The role was deleted."),
  });
}
