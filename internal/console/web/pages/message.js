// One message: its headers, its history, and its body a part at a time.

import { change, get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes, moment, number } from "../lib/format.js";
import { region } from "../lib/live.js";
import { go, href, param } from "../lib/route.js";
import { lacks, rightsOn } from "../lib/session.js";
import { bodyCard } from "../ui/body.js";
import { ask } from "../ui/dialog.js";
import { button, card, columns, empty, facts, heading, mono, name, padded } from "../ui/parts.js";
import { table } from "../ui/table.js";
import { terminal } from "../ui/terminal.js";
import { messageBadges } from "./messages.js";

/**
 * @param {API.MessageDetail} detail
 * @param {"Move" | "Copy" | "Remove"} verb
 */
function askMove({ message: m, life }, verb) {
  const selector = m.id ? `JMSMessageID = '${m.id.replaceAll("'", "''")}'` : "JMSMessageID IS NULL";
  const word = verb === "Remove" ? "rm" : verb.toLowerCase();
  ask({
    title: `${verb} the message`, label: verb,
    loss: verb === "Remove" && `This deletes the message from ${m.queue} for good. No consumer will get it.`,
    fields: verb === "Remove" ? [] : [{ name: "to", label: "To queue", required: true, value: m.from }],
    command: ({ to }) =>
      command(`msg ${word}`, verb === "Remove" ? [m.queue] : [m.queue, to || "TO"], { selector, limit: "1" }),
    run: async ({ to }) => {
      // The two numbers have 64 bits, which JavaScript's numbers cannot hold.
      const json = `{"life":${life},"positions":[${m.position}],"to":${JSON.stringify(to ?? "")},` +
        `"keep":${verb === "Copy"}}`;
      /** @type {API.Moved} */
      const done = await change("POST", ["queues", m.queue, "move"], { json });
      if (done.full) throw new Error(`${to} is full, and nothing was changed`);
      if (!done.messages && !done.displaced) throw new Error("a consumer has taken it, and nothing was changed");
      if (verb !== "Copy") go(href(["queues", m.queue, "messages"]));
      return `The message was ${{ Move: "moved", Copy: "copied", Remove: "removed" }[verb]}.`;
    },
  });
}

/** @param {[string, string][]} entries */
const asFacts = (entries) => facts(entries.map(([key, value]) => [key, mono(value)]));

/**
 * @param {string} queue
 * @param {string} position
 */
async function load(queue, position) {
  const query = { life: param("life"), "body-offset": param("offset") };
  /** @type {[API.MessageDetail, string[]]} */
  const [detail, rights] = await Promise.all([get(["queues", queue, "previews", position], query), rightsOn(queue)]);
  const m = detail.message;
  const missing = m.held ? "A consumer holds this message." : lacks("consume", rights);
  const extras = [...Object.entries(m.properties), ...Object.entries(detail.annotations)];
  return [
    heading(`Message ${position}`, {
      up: [["Queues and topics", href(["queues"])], [queue, href(["queues", queue, "messages"])]],
      badges: messageBadges(m),
      actions: [button("Copy", () => askMove(detail, "Copy"), { lacks: missing }),
        button("Move", () => askMove(detail, "Move"), { lacks: missing }),
        button("Remove", () => askMove(detail, "Remove"), { kind: "danger", lacks: missing })],
    }),
    columns(
      card("Headers", padded(asFacts(Object.entries({
        ...(m.id && { "message-id": m.id }), ...detail.headers, "delivery-count": number(m.count), size: bytes(m.bytes),
      })))),
      card("Properties and annotations", extras.length > 0 ? padded(asFacts(extras)) : empty("None"))),
    bodyCard(detail),
    m.deaths?.length > 0 && card("Where it has been", table("Where it has been", [
      { title: "Time", cell: (d) => moment(d.time) },
      { title: "Left", cell: (d) => name(d.from) },
      { title: "Reason", cell: (d) => d.reason },
      { title: "Description", wraps: true, cell: (d) => d.description },
    ], m.deaths)),
    h("div", {}, terminal(command("msg get", [queue, position]))),
  ];
}

/**
 * @param {string} queue
 * @param {string} position
 */
export function messagePage(queue, position) {
  return region(() => load(queue, position), { polls: false });
}
