// Adds and edits bridges.

import { change, request } from "../lib/api.js";
import { command } from "../lib/command.js";
import { staleError } from "../lib/edit.js";
import { ask } from "../ui/dialog.js";

/** @import { Field, Values } from "../ui/form.js" */
/** @typedef {Record<string, string | boolean>} Options by their keys in the admin API */

/**
 * The type demands a field for every option of the admin API, because an edit would reset one that is missing here.
 * @type {Record<Exclude<keyof API.NewBridge, "password">, Omit<Field, "name">>}
 */
const optionFields = {
  from: { label: "From", required: true, half: true, placeholder: "outbox" },
  to: { label: "To", required: true, half: true, placeholder: "amqps://eu1,eu2/orders" },
  selector: { label: "Selector", hint: "Other messages stay at the source." },
  user: { label: "User", half: true, hint: "On the other broker." },
  secret: {
    label: "File name in bridge-secrets", half: true, placeholder: "eu-link.txt",
    hint: "Each node reads the password from this file. Do not type it here.",
  },
  ca: {
    label: "CA certificates", rows: 2,
    hint: "In PEM format; by default the system's. The command reads them from remote-ca.pem.",
  },
  allow_cleartext: { label: "Allow sending the password without TLS", type: "checkbox" },
  until_empty: { label: "End the bridge once its source is empty", type: "checkbox" },
  skip_routes: { label: "Skip the target's routes, as the other broker has applied its own", type: "checkbox" },
  require_body: { label: "Leave messages without a body in ActiveMQ, as they may be blobs", type: "checkbox" },
  text_as_bytes: { label: "Send text as bytes, for RabbitMQ's AMQP 0-9-1 consumers", type: "checkbox" },
  source_keeps_rejected: { label: "Reject what cannot cross, as the source keeps dead letters", type: "checkbox" },
  await_target: { label: "Wait until the other OncemQ cluster has the target", type: "checkbox" },
};

/**
 * @param {Partial<API.Bridge>} b
 * @returns {Field[]}
 */
function fieldsOf(b) {
  return Object.entries(optionFields).map(([name, field]) => {
    const value = Reflect.get(b, name) || "";
    // A text area changes line ends in the same way, which must not count as an edit.
    return { ...field, name, value: value === true ? "on" : value.replace(/\r\n?/g, "\n") };
  });
}

/**
 * The options that the user has changed.
 * @param {Field[]} fields
 * @param {Values} v
 * @returns {Options}
 */
function changed(fields, v) {
  return Object.fromEntries(fields.filter((f) => v[f.name] !== f.value)
    .map((f) => [f.name, f.type === "checkbox" ? Boolean(v[f.name]) : v[f.name]]));
}

/** @param {Options} options */
function flagsOf(options) {
  return Object.fromEntries(Object.entries(options).map(([key, value]) => {
    const flag = key.replaceAll("_", "-");
    if (key === "ca") return ["remote-ca", [value && "remote-ca.pem"]];
    if (typeof value === "string") return [flag, [value]];
    return [value ? flag : `${flag}=false`, true];
  }));
}

const needsFile = "a user needs the name of the file that has its password";

export function askAddBridge() {
  const fields = fieldsOf({});
  ask({
    title: "Add a bridge", label: "Add",
    about: "One end is a queue or topic of this cluster. The other may be a URL. " +
      "A target here may be a subscription, TOPIC::NAME.",
    fields: [{ name: "name", label: "Name", required: true, placeholder: "to-eu" }, ...fields],
    command: (v) => command("bridge add", [v.name || "NAME"], flagsOf(changed(fields, v))),
    run: async (v) => {
      if (v.user && !v.secret) throw new Error(needsFile);
      await change("PUT", ["bridges", v.name], { body: changed(fields, v), headers: { "If-None-Match": "*" } });
      return `The bridge ${v.name} was added.`;
    },
  });
}

/**
 * Changes options of the bridge as it is now, which keeps what others have changed since the dialog opened.
 * It refuses once if they have changed one of the same options.
 * @param {API.Bridge} seen is brought up to date by a refusal
 * @param {Options} options
 */
async function update(seen, options) {
  const { name } = seen;
  const { data: now } = await request("GET", ["bridges", name]);
  const [was, is] = [seen, now].map((b) => Object.fromEntries(Object.keys(options).map((key) => [key, b[key]])));
  Object.assign(seen, is);
  if (JSON.stringify(was) !== JSON.stringify(is)) throw staleError(was, is);
  const body = Object.fromEntries(Object.keys(optionFields).map((key) => [key, options[key] ?? now[key]]));
  if (!body.user) body.secret = options.secret;
  if (body.user && !body.secret && ("user" in options || "secret" in options)) throw new Error(needsFile);
  await change("PUT", ["bridges", name], { body, query: { removing: now.state === "removing" ? "true" : "" } });
}

/** @param {API.Bridge} b */
export function askEditBridge(b) {
  const fields = fieldsOf(b).filter((f) => f.name !== "selector");
  const seen = { ...b };
  ask({
    title: `Edit ${b.name}`, label: "Save", fields,
    about: ["The bridge reconnects, and keeps its place. Its hosts can change, but its addresses and selector cannot.",
      b.password && " Its stored password stays until you name a file."],
    command: (v) => command("bridge set", [b.name], flagsOf(changed(fields, v))),
    run: async (v) => {
      await update(seen, changed(fields, v));
      return `The bridge ${b.name} was changed.`;
    },
  });
}
