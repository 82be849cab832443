// Dead letters, grouped by where and why they failed, and their retry.

import { change, get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes, count, duration, moment, number, sentence } from "../lib/format.js";
import { region } from "../lib/live.js";
import { go, href } from "../lib/route.js";
import { lacks, me, permissionsOn } from "../lib/session.js";
import { targetWarning } from "../lib/target.js";
import { ask } from "../ui/dialog.js";
import { form } from "../ui/form.js";
import { list } from "../ui/list.js";
import { badge, button, card, empty, heading, muted, name, notice, padded } from "../ui/parts.js";
import { figure, table } from "../ui/table.js";
import { terminal } from "../ui/terminal.js";
import { toast } from "../ui/toast.js";
import { askPurge, questionIfTargetChanged } from "./queue-actions.js";

/** Grouping reads every message that it counts, so it stops here to keep the page quick. */
const counted = 10_000;

/** This description stands for all those that did not get a group of their own, so it selects no message. */
const others = "(others)";

/** Only a retry that names this reason takes such dead letters. */
const usedId = "duplicate-id";
const doubling = "Their duplicate IDs were already used. If one only repeats the first message with its ID, " +
  "its retry does the work twice.";

/** @param {API.DeadLetterGroup[]} groups */
const sum = (groups) => groups.reduce((total, g) => total + g.messages, 0);

/**
 * @param {API.Queue} q
 * @param {API.DeadLetters} found what the page shows. Later arrivals stay, so repeating a retry moves nothing twice.
 * @param {API.DeadLetterGroup} [group] undefined for all
 */
async function askRetry({ name: queue, depth }, { groups, end }, group) {
  const chosen = group ? [group] : groups.filter((g) => g.reason !== usedId);
  const uncounted = sum(groups) >= counted ? Math.max(0, depth - sum(groups)) : 0;
  const sources = group?.reason === usedId ? [] : [...new Set(chosen.map((g) => g.from))].filter(Boolean);
  const targets = await Promise.all(sources.map(async (target) => {
    const messages = sum(chosen.filter((g) => g.from === target)) + uncounted;
    return { target, messages, warning: await targetWarning(target, messages) };
  }));
  const description = group?.description;
  const limit = sum(chosen) + uncounted;
  ask({
    title: `Retry ${uncounted > 0 ? "up to " : ""}${count(limit, "dead letter")}`, label: "Retry",
    loss: group?.reason === usedId ? doubling : targets.map((t) => t.warning).filter(Boolean).join("\n"),
    check: () => Promise.all(targets.map((said) => questionIfTargetChanged("Retry", said))),
    about: [`Each moves back to ${group?.from ?? "where it came from"}, and its failure count restarts at 0.`,
      group && uncounted > 0 && ` So do those with this cause among the ${number(uncounted)} that are not counted.`,
      !group && ` Those with the reason ${usedId} stay, because they may be repeats.`],
    command: () => command("dlq retry", [queue], {
      reason: group?.reason, from: group?.from, description: description === undefined ? [] : [description],
    }),
    run: async () => {
      const total = { messages: 0, skipped: 0, next: "" };
      do {
        const rest = limit - total.messages - total.skipped;
        const body = { from: group?.from, reason: group?.reason, description, limit: rest, end, after: total.next };
        /** @type {API.Retried} */
        const done = await change("POST", ["queues", queue, "retry"], { body });
        Object.assign(total,
          { messages: total.messages + done.messages, skipped: total.skipped + done.skipped, next: done.next });
      } while (total.next);
      const skipped = ` Skipped ${number(total.skipped)}: a consumer holds them, or their source is unknown, ` +
        "gone or full.";
      toast(`Moved ${count(total.messages, "message")} back.${total.skipped ? skipped : ""}`,
        total.skipped ? "warning" : "ok");
    },
  });
}

/** @param {string} queue */
async function causes(queue) {
  /** @type {[API.Queue, API.DeadLetters, string[]]} */
  const [q, found, granted] = await Promise.all([
    get(["queues", queue]), get(["queues", queue, "dead-letters"], { "max-messages": counted }), permissionsOn(queue)]);
  const missing = lacks("consume", granted);
  const { groups, advice = [] } = found;
  const seen = sum(groups);
  const retriable = groups.reduce((rest, g) => rest - (g.reason === usedId ? g.messages : 0), q.depth);
  const content = groups.length === 0 ? empty("No dead letters", "This queue is empty.", "ok") : table("Causes", [
    { title: "From", cell: (g) => (g.from ? name(g.from, href(["queues", g.from])) : muted("sent here directly")) },
    { title: "Reason", cell: (g) => g.reason && badge(g.reason, "warning") },
    {
      title: "Description", wraps: true,
      cell: (g) => [g.description,
        g.example !== g.description && h("div", {}, h("small", {}, `Such as: ${g.example}`))],
    },
    { title: "Messages", numeric: true, cell: (g) => figure(g.messages) },
    { title: "Latest", minor: true, cell: (g) => muted(moment(g.time)) },
    {
      title: "",
      cell: (g) => g.from && g.description !== others &&
        button("Retry", () => askRetry(q, found, g), { small: true, lacks: missing }),
    },
  ], groups);
  return [
    heading(queue, {
      up: [["Dead letters", href(["dead-letters"])]], about: count(q.depth, "message"),
      actions: [
        h("a", { class: "button", href: href(["queues", queue, "messages"]) }, "Browse"),
        button("Purge", () => askPurge(q), { kind: "danger", lacks: lacks("manage", granted) }),
        button("Retry all", () => askRetry(q, found),
          { kind: "primary", lacks: retriable > 0 ? missing : "There is nothing to retry." }),
      ],
    }),
    seen >= counted && seen < q.depth && notice("info", `The causes are those of the first ${number(seen)} messages.`),
    advice.map((text) => notice("info", sentence(text))),
    card("Causes", [content, h("footer", {}, terminal(command("dlq explain", [queue])))]),
  ];
}

const mayNotRead = () => lacks("browse", me.any_permissions);

/**
 * Links to a queue's causes, or to its figures if the user may read no messages.
 * @param {{name: string}} q
 */
const linkTo = (q) => name(q.name, href([mayNotRead() ? "queues" : "dead-letters", q.name]));

/** @type {import("../ui/table.js").Column<API.QueueRate>[]} */
const columns = [
  { title: "Queue", sort: "name", cell: linkTo },
  { title: "Dead letters", sort: "depth", numeric: true, cell: (q) => figure(q.depth) },
  { title: "Size", sort: "bytes", numeric: true, minor: true, cell: (q) => figure(q.bytes, bytes) },
  { title: "Oldest", sort: "age_s", numeric: true, cell: (q) => figure(q.age_s, duration) },
];

/** The other queues to which policies send dead letters, or nothing if there is none. */
async function policyTargets() {
  /** @type {{queues: API.Queue[]}} */
  const { queues } = await get(["dead-letter-targets"], { sort: "-depth" });
  return queues.length > 0 && card("Targets of policies, which may hold live work too", table("Targets of policies", [
    { title: "Queue", cell: linkTo },
    { title: "Messages", numeric: true, cell: (q) => figure(q.depth) },
  ], queues));
}

/** @param {string} [queue] */
export function deadLettersPage(queue) {
  if (queue) return region(() => causes(queue), { polls: false });
  return [
    heading("Dead letters", { about: "Messages that consumers rejected or failed on. Open a queue to see why." }),
    list({
      label: "dead-letter queues", path: ["queue-rates"], key: "queues", where: ["name~^DLQ\\."], sort: "-depth",
      columns,
      none: ["No dead letters in DLQ queues", "A message that keeps failing in the queue orders moves to DLQ.orders."],
    }),
    region(policyTargets),
    card("Another queue", padded(form({
      inline: true, label: "Show causes", lacks: mayNotRead(), submit: (v) => go(href(["dead-letters", v.queue])),
      fields: [{ name: "queue", label: "A policy's dead-letter or expiry address", required: true }],
    }))),
  ];
}
