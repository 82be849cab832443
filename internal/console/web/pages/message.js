// One message: its headers, its history, and its body a part at a time.

import { get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { h } from "../lib/dom.js";
import { bytes, moment, number } from "../lib/format.js";
import { messagesLink, originOf } from "../lib/history.js";
import { region } from "../lib/live.js";
import { href, param } from "../lib/route.js";
import { bodyCard } from "../ui/body.js";
import { button, card, columns, empty, facts, heading, mono, name, padded } from "../ui/parts.js";
import { table } from "../ui/table.js";
import { terminal } from "../ui/terminal.js";
import { askCorrectDeadLetter } from "./correct.js";
import { lacksForActions, messageActions } from "./message-actions.js";
import { messageBadges } from "./messages.js";
import { failureCard } from "./retries.js";

/**
 * Puts the times that a node has written into the browser's zone, like the rest of the page.
 * @param {Record<string, string>} values
 */
function inLocalZone(values) {
  const time = /^(\d{4}-\d\d-\d\d)[T ]([\d:.]+)(?:Z| ([+-]\d\d)(\d\d) \S+)$/;
  return Object.fromEntries(Object.entries(values).map(([key, value]) => {
    if (/^x-opt-history-(time|arrived)$/.test(key) && Number(value) > 0) return [key, moment(Number(value))];
    const [, day, clock, hours = "+00", minutes = "00"] = time.exec(value) ?? [];
    return [key, day ? moment(`${day}T${clock}${hours}:${minutes}`) : value];
  }));
}

/** @param {[string, string][]} entries */
const asFacts = (entries) => facts(entries.map(([key, value]) => [key, mono(value)]));

/**
 * @param {string} queue
 * @param {string} position
 */
async function load(queue, position) {
  const subscription = param("subscription");
  const query = { incarnation: param("incarnation"), subscription, "body-offset": param("offset") };
  /** @type {[API.MessageDetail, string]} */
  const [detail, lacking] = await Promise.all([
    get(["queues", queue, "previews", position], query), lacksForActions(queue)]);
  const m = detail.message;
  const missing = m.held ? "A consumer holds this message." : lacking;
  const origin = originOf(queue);
  const id = m.id || detail.headers["duplicate-id"] || detail.headers["correlation-id"];
  const list = subscription ? href(["queues", queue, "subscriptions", subscription]) : messagesLink(queue);
  const isDeadLetter = !origin && !subscription && m.from && m.reason !== "moved" && m.from !== queue;
  const types = new Map(Object.entries(detail.property_types ?? {}));
  /** @type {[string, string][]} */
  const properties = Object.entries(m.properties)
    .map(([key, value]) => [types.get(key) ? `${key} (${types.get(key)})` : key, value]);
  const extras = [...properties, ...Object.entries(inLocalZone(detail.annotations))];
  return [
    heading(`Message ${position}`, {
      up: [["Queues and topics", href(["queues"])], [origin ? `History of ${origin}` : queue, list]],
      badges: messageBadges(m),
      actions: [id && h("a", { class: "button", href: href(["trace"], { id }) }, "Trace"),
        isDeadLetter && button("Correct and retry", () => askCorrectDeadLetter(queue, detail), { lacks: missing }),
        !subscription && messageActions({ queue, incarnation: detail.incarnation, messages: [m] }, { lacks: missing })],
    }),
    !origin && await failureCard(queue, subscription, position),
    columns(
      card("Headers", padded(asFacts(Object.entries({
        ...(m.id && { "message-id": m.id }), ...(m.arrived && { [origin ? "left" : "arrived"]: moment(m.arrived) }),
        ...inLocalZone(detail.headers), "delivery-count": number(m.count), size: bytes(m.bytes),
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
