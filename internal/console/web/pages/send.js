// The form that sends a text message.

import { change, isInDoubt } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h, patch } from "../lib/dom.js";
import { lines } from "../lib/format.js";
import { checkMajority } from "../lib/health.js";
import { href, param } from "../lib/route.js";
import { lacks, me } from "../lib/session.js";
import { form, Question } from "../ui/form.js";
import { heading, mono, notice, padded } from "../ui/parts.js";

/** @param {string} line */
function property(line) {
  const [name, value] = line.split(/=(.*)/);
  if (!name || value === undefined) throw new Error(`the property “${line}” must be written as name=value`);
  return [name.trim(), value.trim()];
}

/** @param {import("../ui/form.js").Values} v */
function sendCommand(v) {
  const to = v.to || "QUEUE";
  const flags = {
    property: lines(v.properties).map((line) => line.replace(/\s*=\s*/, "=")), // the command keeps such spaces
    id: v.id, "duplicate-id": v.duplicate, "correlation-id": v.correlation, "reply-to": v.reply, priority: v.priority,
    group: v.group, ttl: v.ttl, delay: v.delay,
  };
  if (v.body) return command("msg send", [to, v.body], flags);
  return `${command("msg send", [to], { ...flags, text: true })} </dev/null`; // it refuses an empty argument
}

/**
 * @param {import("../ui/form.js").Values} v
 * @param {string} key the default of both IDs. The broker stores only one message for it.
 */
async function send(v, key) {
  if (!/^\d?$/.test(v.priority)) throw new Error("the priority must be 0 to 9");
  const id = v.id || key;
  /** @type {Partial<API.TextMessage>} */
  const text = {
    body: v.body, id, duplicate_id: v.duplicate || key, group_id: v.group, ttl: v.ttl, delay: v.delay,
    correlation_id: v.correlation, reply_to: v.reply, priority: v.priority ? Number(v.priority) : undefined,
    properties: Object.fromEntries(lines(v.properties).map(property)),
  };
  await checkMajority();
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

const repeatQuestion = () => new Question("This message has been sent already.", "Send it again");
const finishQuestion = () => new Question("This message may have been sent. Another attempt has the same duplicate " +
  "ID, so it is stored once, unless its policy has duplicate-ids=0.", "Finish sending");

export function sendPage() {
  const result = h("div", { role: "status" });
  let last = { values: "", key: "", isInDoubt: false };
  return [
    heading("Send a message", { about: "It is confirmed once a majority of the nodes has it on disk." }),
    h("section", { class: "card narrow" }, padded(form({
      label: "Send", lacks: lacks("send", me.any_permissions), after: result, fields: fields(), command: sendCommand,
      submit: async (v, accepted) => {
        const isRepeat = last.values === JSON.stringify(v);
        if (isRepeat && !v.duplicate && !accepted) return last.isInDoubt ? finishQuestion() : repeatQuestion();
        patch(result);
        const key = isRepeat && last.isInDoubt ? last.key : `ID:${crypto.randomUUID()}`;
        const report = await send(v, key).catch((error) => {
          if (isInDoubt(error)) last = { values: JSON.stringify(v), key, isInDoubt: true };
          throw error;
        });
        last = { values: JSON.stringify(v), key, isInDoubt: false };
        return patch(result, report);
      },
    }))),
  ];
}
