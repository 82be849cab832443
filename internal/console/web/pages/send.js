// The form that sends a text message.

import { change, request, unless } from "../lib/api.js";
import { sendOnce, unfinished } from "../lib/attempt.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { lines, moment } from "../lib/format.js";
import { checkMajority } from "../lib/health.js";
import { href, param } from "../lib/route.js";
import { lacks, me, permissionsOn } from "../lib/session.js";
import { form, Question } from "../ui/form.js";
import { heading, mono, notice, padded } from "../ui/parts.js";

/** @param {string} text has one name=value on each line */
export const parseProperties = (text) => Object.fromEntries(lines(text).map((line) => {
  const [name, value] = line.split(/=(.*)/);
  if (!name || value === undefined) throw new Error(`the property “${line}” must be written as name=value`);
  return [name.trim(), value.trim()];
}));

/** @param {string} text as for parseProperties */
export function questionIfJoined(text) {
  const [name, value] = Object.entries(parseProperties(text)).find(([, one]) => /\s[\p{L}\w.-]+\s*=/u.test(one)) ?? [];
  return name ? new Question(`This is one property, ${name}, with the value “${value}”. ` +
    "If you mean several, give each its own line.", "Keep it as one property") : undefined;
}

/** @type {(v: import("../ui/form.js").Values, key?: string) => string[]} the message ID and the duplicate ID */
const idsOf = (v, key = "") => [v.id, v.duplicate].map((typed) => typed || (key && `ID:${key}`));

/** @param {import("../ui/form.js").Values} v */
function sendCommand(v) {
  const to = v.to || "QUEUE";
  const [id, duplicate] = idsOf(v, unfinished(v)?.key);
  const flags = {
    property: lines(v.properties).map((line) => line.replace(/\s*=\s*/, "=")), // the command keeps such spaces
    id, "duplicate-id": duplicate, "correlation-id": v.correlation, "reply-to": v.reply, priority: v.priority,
    group: v.group, ttl: v.ttl, delay: v.delay,
  };
  if (v.body) return command("msg send", [to, v.body], flags);
  return `${command("msg send", [to], { ...flags, text: true })} </dev/null`; // it refuses an empty argument
}

/**
 * @param {import("../ui/form.js").Values} v
 * @param {string} key makes the default of both IDs. The broker stores only one message for it.
 */
async function send(v, key) {
  if (!/^\d?$/.test(v.priority)) throw new Error("the priority must be 0 to 9");
  const [id, duplicate] = idsOf(v, key);
  /** @type {Partial<API.TextMessage>} */
  const text = {
    body: v.body, id, duplicate_id: duplicate, group_id: v.group, ttl: v.ttl, delay: v.delay,
    correlation_id: v.correlation, reply_to: v.reply, priority: v.priority ? Number(v.priority) : undefined,
    properties: parseProperties(v.properties),
  };
  /** @type {API.Done} */
  const done = await change("POST", ["queues", v.to, "messages"], { body: { text } });
  if (done.dead_letter) {
    return notice("warning", "The duplicate ID was used with another body, so the message is a dead letter.");
  }
  if (done.existed && !v.duplicate) return notice("ok", "The last attempt had stored it, as ", mono(id), ".");
  if (done.existed) return notice("warning", "The duplicate ID is known, so the message was not stored again.");
  if (done.unmatched) {
    return notice("warning",
      "Sent, but no subscription matches it. It is lost, unless a route or a wildcard takes it.");
  }
  return notice("ok", "Sent as ", mono(id), ". ", h("a", { href: href(["queues", v.to]) }, `Open ${v.to}`));
}

/** @returns {import("../ui/form.js").Field[]} */
const fields = () => [
  { name: "to", label: "Queue or topic", required: true, value: param("to"), placeholder: "orders" },
  { name: "body", label: "Body", rows: 6, hint: "Text of up to 512 KiB." },
  {
    name: "properties", label: "Properties", rows: 2, placeholder: "region=EU",
    hint: "One name=value on each line. Whole numbers are sent as integers.",
  },
  { name: "group", label: "Group", half: true, placeholder: "none" },
  { name: "id", label: "Message ID", half: true, placeholder: "random" },
  { name: "duplicate", label: "Duplicate ID", half: true, placeholder: "random" },
  { name: "correlation", label: "Correlation ID", half: true, placeholder: "none" },
  { name: "reply", label: "Reply to", half: true, placeholder: "none" },
  { name: "priority", label: "Priority, 0 to 9", half: true, placeholder: "4" },
  { name: "ttl", label: "Time to live", half: true, placeholder: "such as 1h" },
  { name: "delay", label: "Delay", half: true, placeholder: "such as 30s" },
];

/** A cluster that is short of memory first takes duplicate IDs from the addresses that have more than this. */
const sparedIds = 1000;

/**
 * Whether an address still has every duplicate ID that it has stored since a time. It is false if that is unknown.
 * @param {string} address
 * @param {number} since by the browser's clock, in milliseconds
 */
async function remembers(address, since) {
  if (lacks("view", await permissionsOn(address))) return false;
  /** @type {API.DuplicateIDs | undefined} */
  const d = (await unless(request("GET", ["queues", address, "duplicates"]), 403, 404))?.data;
  const age = Date.now() - since;
  if (!d || d.max_ids === 0 || age >= d["retention-ms"]) return false;
  // The oldest IDs go first.
  return d.ids < Math.min(d.max_ids, sparedIds) || Date.parse(d.newest ?? "") - Date.parse(d.oldest ?? "") > age;
}

/**
 * Asks before a message whose send has lost its answer is sent again with the same duplicate ID.
 * @param {string} address
 * @param {number} since when the first attempt began
 */
export async function questionAfterDoubt(address, since) {
  return await remembers(address, since)
    ? new Question(`This message may have been sent at ${moment(since)}. ` +
      "Another attempt has the same duplicate ID, so it is stored once.", "Finish sending")
    : new Question(`It is unknown whether this message was stored, and ${address} may not recognize a repeat. ` +
      "If it was stored, another attempt is a second message.", "Send, and risk a second message");
}

/**
 * @param {import("../ui/form.js").Values} v
 * @param {{values: string, since: number}} last the last message that the form has sent
 */
async function questionOf(v, last) {
  const attempt = unfinished(v);
  if (attempt) return questionAfterDoubt(v.to, attempt.since);
  if (last.values !== JSON.stringify(v)) return questionIfJoined(v.properties);
  return v.duplicate && await remembers(v.to, last.since) ? undefined
    : new Question("This message has been sent already.", "Send it again");
}

export function sendPage() {
  const result = h("div", { role: "status" });
  let last = { values: "", since: 0 };
  return [
    heading("Send a message", { about: "It is confirmed once a majority of the nodes has it on disk." }),
    h("section", { class: "card narrow" }, padded(form({
      label: "Send", lacks: lacks("send", me.any_permissions), after: result, fields: fields(), command: sendCommand,
      submit: async (v, accepted) => {
        await checkMajority();
        const question = await questionOf(v, last);
        if (question && !accepted.includes(question.subject)) return question;
        patch(result);
        return sendOnce(v, async ({ key, since }) => {
          patch(result, await send(v, key));
          const values = JSON.stringify(v);
          if (last.values !== values || !v.duplicate) last = { values, since };
        }, (key) => `In another node's console, send it with the duplicate ID ${idsOf(v, key)[1]}. `);
      },
    }))),
  ];
}
