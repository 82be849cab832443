// Corrects the body of a message on hold or of a dead letter, and retries it.

import { change, get } from "../lib/api.js";
import { command } from "../lib/command.js";
import { bytes } from "../lib/format.js";
import { messagesLink } from "../lib/history.js";
import { go } from "../lib/route.js";
import { ask } from "../ui/dialog.js";

/** The size limit of a new body, in bytes. */
const maxBytes = 512 << 10;

/**
 * Returns a message's whole body as text. It throws if a form cannot edit that body without damaging it.
 * @param {string} queue
 * @param {string} position
 * @param {Record<string, string>} query
 */
async function editableBody(queue, position, query) {
  /** @type {API.MessageDetail} */
  const detail = await get(["queues", queue, "previews", position], { ...query, "body-length": maxBytes });
  if (detail.body_bytes > maxBytes) throw new Error(`this body is larger than the limit of ${bytes(maxBytes)}`);
  if (detail.body_type === "value") throw new Error("this body is an AMQP value, and not text or bytes");
  const data = Uint8Array.from(atob(detail.body ?? ""), (character) => character.charCodeAt(0));
  const text = new TextDecoder().decode(data);
  if (/[\0\r\ufffd]/.test(text)) {
    throw new Error("a form would change some bytes of this body; correct it on the command line, with --body");
  }
  return text;
}

/** @param {string} text */
const base64 = (text) => btoa(Array.from(new TextEncoder().encode(text), (b) => String.fromCharCode(b)).join(""));

/**
 * @param {Promise<string>} present the body
 * @param {{about: string, line: string, send: (body: string) => Promise<void>}} action send takes the body in base64
 */
async function askCorrect(present, { about, line, send }) {
  ask({
    title: "Correct the body and retry", label: "Retry",
    about: `${about} It keeps its IDs and properties, and the events and its trace show the change.`,
    fields: [{ name: "body", label: "Body", rows: 12, required: true, value: await present }],
    command: () => line,
    run: ({ body }) => send(base64(body)).then(() => "The message is corrected, and is being retried."),
  });
}

/**
 * @param {API.Queue} q
 * @param {string} id that of an API.WaitingRetry
 */
export function askCorrectOnHold(q, id) {
  const [position, subscription = ""] = id.split(":").reverse();
  return askCorrect(editableBody(q.name, position, { subscription }), {
    about: "The message stays the first of its group.",
    line: command(`${q.kind} retry`, [q.name], { id, body: "FILE" }),
    send: (body) => change("POST", ["queues", q.name, "retries"], { body: { id, body } }),
  });
}

/**
 * @param {string} queue
 * @param {API.MessageDetail} detail
 */
export function askCorrectDeadLetter(queue, { incarnation, message: { position, from } }) {
  return askCorrect(editableBody(queue, position, { incarnation }), {
    about: `The message moves back to ${from}.`,
    line: command("dlq retry", [queue], { position, incarnation, body: "FILE" }),
    send: async (body) => {
      // These numbers have 64 bits, which JavaScript's numbers cannot hold.
      const json = `{"incarnation":${incarnation},"positions":[${position}],"to":${JSON.stringify(from)},` +
        `"body":"${body}"}`;
      /** @type {API.Moved} */
      const moved = await change("POST", ["queues", queue, "move"], { json });
      if (moved.messages + (moved.displaced ?? 0) === 0) {
        throw new Error(`nothing was changed: ${moved.full ? `${from} is full` : `the message has left ${queue}`}`);
      }
      go(messagesLink(queue));
    },
  });
}
