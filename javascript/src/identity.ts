// A message's IDs, and how a received one is sent on. decide.ts has the rule.
import { randomUUID } from "node:crypto";
import { decide, digest, includes, nameOf, withNotes } from "./decide.js";
import { type Message, type MessageId, ORIGIN } from "./message.js";
import type { Label, Origin, Trail } from "./origin.js";
import { UUID } from "./values.js";

export const DUPLICATE_ID = "_AMQ_DUPL_ID";
const DEFAULT_ID = "ID:js-"; // JMS shows an ID unchanged only if it starts with "ID:"

export function newId(): string {
  return DEFAULT_ID + randomUUID();
}

function idText(id: MessageId | null | undefined): string {
  if (typeof id === "string") return id;
  if (typeof id === "number" || typeof id === "bigint") return `ulong:${id}`;
  if (id instanceof UUID) return `uuid:${id.text.replaceAll("-", "")}`;
  return id?.length ? `binary:${Buffer.from(id).toString("hex")}` : "";
}

/** Returns the duplicate ID, or else the message ID as text, or else an empty string. */
export function idOf(message: Message): string {
  return message.duplicateId || idText(message.id);
}

/** Returns the ID that the broker checks. One that is no string is among the properties. */
export function checkedId(message: Message): string {
  return message.duplicateId || idText(message.properties?.[DUPLICATE_ID] as MessageId | undefined);
}

export function labelOf(message: Message): Label {
  return { address: message.address, id: checkedId(message) || idOf(message), messageId: idText(message.id) };
}

/** Returns the ID by which an inbox knows the message. It is empty for a part that has none of its own. */
export function inboxId(message: Message): string {
  const id = idOf(message);
  const other = message[ORIGIN]?.trail.inboxId;
  return other?.startsWith(`${id} `) ? other.slice(id.length + 1) : id;
}

/** A message as it must be sent: with its field to, and its annotations. */
export interface Outgoing {
  message: Message;
  to: string;
  trail?: Trail;
}

/**
 * What one transaction sends of received messages. The parts of a message are numbered, so a repeat of the transaction
 * has the same IDs, in whatever order it sends them.
 */
export class Parts {
  /** The messages that the transaction has received, by ID. */
  readonly consumed = new Map<string, Origin>();
  readonly #counts = new Map<string, number>();
  readonly #undo: (() => void)[] = [];

  constructor(readonly encode: (outgoing: Outgoing) => Buffer) {}

  /**
   * Encodes a message so that neither the broker nor an inbox mistakes it for a repeat. It throws Reject for a further
   * part that is not committed together with the first: another attempt could begin with it, and it would be skipped.
   * ownId is a duplicate ID that the program has passed with the send. It stays, even if it is the received one.
   */
  add(address: string, message: Message, ownId?: string): Buffer {
    const origin = message[ORIGIN];
    const out = { message, to: address, trail: origin?.trail };
    const rebuilt = !origin && message.duplicateId ? this.consumed.get(message.duplicateId) : undefined;
    if (rebuilt) {
      const { id, working, recorded } = rebuilt;
      out.trail = { notes: decide({ id, place: rebuilt, to: address, working, recorded, kept: true }).notes };
    }
    if (!origin || !keepsId(message, origin)) return this.encode(out);
    const { sentTo, first, here } = origin;
    // A routed message that goes back to its queue keeps its field to, or an inbox would take it for new.
    if (includes(origin, address) && !["", first, here, address].map(nameOf).includes(sentTo)) out.to = sentTo;
    return this.encode({ ...out, ...this.#onward(address, message, origin, ownId) });
  }

  /** Returns what differs in a message that goes on under the ID that it was received with. */
  #onward(to: string, message: Message, origin: Origin, ownId?: string): Partial<Outgoing> {
    const { working, recorded, entry } = origin;
    const checked = checkedId(message) !== "";
    const id = ownId || checkedId(message) || inboxId(message);
    const part = ownId ? 0 : this.#number(nameOf(to), message, origin);
    const loose = part === undefined;
    const onward = decide({ id, place: origin, to, working, recorded, checked, part, loose, kept: !!ownId });
    const trail = { ...origin.trail, notes: onward.notes };
    if (onward.id === id) return { trail };
    if (onward.id && entry) {
      const [note, forget] = entry.lineage.sends(onward.id);
      this.#undo.push(forget);
      trail.notes = withNotes(trail.notes.filter((each) => !each.startsWith("work:")), note);
    }
    if (!onward.id || !checked) return { trail: { ...trail, inboxId: `${idOf(message)} ${onward.id}` } };
    if (trail.inventedId === id) trail.inventedId = onward.id;
    return { message: { ...message, duplicateId: onward.id }, trail: { ...trail, via: undefined } };
  }

  /** Returns the part's number, or undefined if another transaction has given that to another part. */
  #number(to: string, message: Message, origin: Origin): number | undefined {
    // The time and the trace context may differ in a repeat.
    const properties = { ...message.properties, traceparent: undefined, tracestate: undefined };
    const content = digest(this.encode({ to, message: { ...message, id: 0, timestamp: new Date(0), properties } }));
    const sent = origin.sent.get(to) ?? [];
    const key = [origin.id, origin.first, origin.position, to].join("\0");
    const number = this.#counts.get(key) ?? 0;
    if (number >= sent.length) {
      sent.push(content);
      origin.sent.set(to, sent);
      this.#undo.push(() => sent.splice(number));
    } else if (sent[number] !== content) {
      return undefined;
    }
    this.#counts.set(key, number + 1);
    return number;
  }

  /** Notes that the transaction has failed, so that the next one is its repeat. */
  undo(): void {
    for (const undo of this.#undo.splice(0)) undo();
  }
}

/** Returns whether the message would be sent on under the ID that it was received with. */
function keepsId(message: Message, origin: Origin): boolean {
  const checked = checkedId(message);
  return checked ? checked === origin.id : inboxId(message) !== "" && idOf(message) === origin.messageId;
}
