// The consumers of an address, and the subscriptions of a topic.

import { change, get, request } from "../lib/api.js";
import { loadReasons, reasonsOf } from "../lib/attention.js";
import { command } from "../lib/command.js";
import { count, duration } from "../lib/format.js";
import { href } from "../lib/route.js";
import { lacks, me } from "../lib/session.js";
import { reasonBadge } from "../ui/attention.js";
import { ask } from "../ui/dialog.js";
import { list } from "../ui/list.js";
import { badge, button, mono, muted, name } from "../ui/parts.js";
import { figure } from "../ui/table.js";
import { toast } from "../ui/toast.js";
import { heldNote, only, questionIfNew, waiting } from "./queue-actions.js";

/** @param {{selector_text: string}} reader */
const selectorOf = (reader) => (reader.selector_text ? mono(reader.selector_text) : figure(0));

/** @type {import("../ui/table.js").Column<API.Consumer>[]} */
const consumerColumns = [
  {
    title: "Client", sort: "client",
    cell: (c) => (c.connection === "0" ? badge("disconnected", "warning")
      : name(c.name ? `${c.client} (${c.name})` : c.client, href(["connections"], { search: c.connection }))),
  },
  { title: "User", sort: "user", cell: (c) => name(c.user) },
  { title: "Link", sort: "link", minor: true, cell: (c) => muted(name(c.link)) },
  { title: "Credit", sort: "credit", numeric: true, cell: (c) => figure(c.credit) },
  { title: "Holds", sort: "held", numeric: true, cell: (c) => figure(c.held) },
  { title: "Unsettled for", sort: "unsettled_s", numeric: true, cell: (c) => figure(c.unsettled_s, duration) },
  { title: "Selector", wraps: true, cell: selectorOf },
];

/** @param {string} address */
export function consumerList(address) {
  return list({
    label: "consumers", path: ["consumers"], key: "consumers", where: [`address=${address}`], words: "consumer ls",
    columns: consumerColumns, none: ["No consumers", "Messages stay here until a client receives them."],
  });
}

/**
 * @param {API.Subscription} s
 * @param {"Pause" | "Resume" | "Purge" | "Delete"} verb
 */
function askChange(s, verb) {
  const { word, method, path, loss } = {
    Pause: { word: "pause", method: "PUT", path: ["pause"], loss: "" },
    Resume: { word: "resume", method: "DELETE", path: ["pause"], loss: "" },
    Purge: {
      word: "purge", method: "POST", path: ["purge"],
      loss: `This subscription will never get its ${count(waiting(s), "waiting message")}. ${heldNote(s)}`,
    },
    Delete: {
      word: "rm", method: "DELETE", path: [],
      loss: `This deletes the subscription with ${count(s.depth, "message")} for good, unless the topic keeps ` +
        "history. It gets no new messages.",
    },
  }[verb];
  /** @param {API.Subscription} x */
  const removed = (x) => ({ messages: verb === "Purge" ? waiting(x) : x.depth, mark: x.mark });
  ask({
    title: `${verb} subscription ${s.name || s.id}`, label: verb, loss,
    about: "The topic's other subscriptions are not affected.",
    check: async () => {
      if (!loss) return undefined;
      const query = { where: [`topic=${s.topic}`, `id=${s.id}`] };
      const [now = s] = (await request("GET", ["subscriptions"], { query })).data.subscriptions;
      return questionIfNew(verb, s.topic, removed(s), removed(now));
    },
    command: () => command(`sub ${word}`, [s.topic, s.name || "-"], { id: s.id }),
    run: async (_, takesAll) => {
      const query = loss ? only(removed(s), takesAll) : {};
      await change(method, ["queues", s.topic, "subscriptions", s.id, ...path], { query });
      if (verb === "Resume" && (await get(["queues", s.topic])).paused) {
        return toast(`The subscription gets no messages until you resume the topic ${s.topic} too.`, "warning");
      }
      return `The subscription was ${verb.toLowerCase()}d.`;
    },
  });
}

/** @param {API.Subscription} s */
function askTransfer(s) {
  ask({
    title: `Transfer subscription ${s.name}`, label: "Transfer",
    fields: [{ name: "user", label: "New user", required: true }],
    about: `The new user gets its ${count(s.depth, "message")}, and ${s.user} can no longer read it. ` +
      "Stop its consumers first.",
    command: (v) => command("sub transfer", [s.topic, s.name, v.user || "USER"], { id: s.id }),
    run: async ({ user }) => {
      await change("PUT", ["queues", s.topic, "subscriptions", s.id, "owner"], { body: { user } });
      return `The subscription belongs to ${user} now.`;
    },
  });
}

/** @param {API.Subscription} s */
function subscriptionActions(s) {
  /** @type {(verb: Parameters<typeof askChange>[1], permission: string, kind?: "danger") => HTMLElement} */
  const action = (verb, permission, kind) =>
    button(verb, () => askChange(s, verb), { small: true, kind, lacks: lacks(permission, me.any_permissions) });
  return [action(s.paused ? "Resume" : "Pause", "manage"),
    s.durable && button("Transfer", () => askTransfer(s), { small: true, lacks: lacks("manage") }),
    action("Purge", "manage", "danger"), action("Delete", "delete", "danger")];
}

/** @param {API.Subscription} s */
const backlogLink = (s) =>
  (lacks("browse", me.any_permissions) ? undefined : href(["queues", s.topic, "subscriptions", s.id]));

/** @type {import("../ui/table.js").Column<API.Subscription>[]} */
const subscriptionColumns = [
  {
    title: "Name", sort: "name",
    cell: (s) => [name(s.name || "unnamed", backlogLink(s)),
      s.durable && badge("durable"), s.declared && badge("declared"), s.shared && badge("shared"),
      s.paused && badge("paused", "warning"),
      s.name && reasonsOf(s.topic, s.name).filter((reason) => reason !== "paused").map(reasonBadge)],
  },
  { title: "User", sort: "user", minor: true, cell: (s) => name(s.user) },
  { title: "Selector", wraps: true, minor: true, cell: selectorOf },
  { title: "Messages", sort: "depth", numeric: true, cell: (s) => figure(s.depth) },
  { title: "Oldest", sort: "age_s", numeric: true, minor: true, cell: (s) => figure(s.age_s, duration) },
  { title: "Consumers", sort: "consumers", numeric: true, cell: (s) => figure(s.consumers) },
  { title: "", cell: subscriptionActions },
];

/** @param {string} topic */
export function subscriptionList(topic) {
  return list({
    label: "subscriptions", path: ["subscriptions"], key: "subscriptions", where: [`topic=${topic}`], words: "sub ls",
    columns: subscriptionColumns, sort: "name", prepare: loadReasons,
    none: ["No subscriptions", "A topic without subscriptions stores nothing."],
  });
}
