// What makes two messages the same. docs/messaging/identity.md has the rule. Go and Python compute the same IDs.
import { createHash, randomUUID } from "node:crypto";
import { inspect } from "node:util";
import { Reject } from "./errors.js";
import type { Lineage } from "./lineage.js";
import { type Message, type MessageId, ORIGIN } from "./message.js";
import { UUID } from "./values.js";

export const DUPLICATE_ID = "_AMQ_DUPL_ID";
/** In an ID, this is followed by the hash of an address or a queue that a message came from. */
export const ONWARD = "#from-";
const DEFAULT_ID = "ID:js-"; // JMS shows an ID unchanged only if it starts with "ID:"
const PREFIX = /^(?:(?:queue|topic):\/\/|\/(?:queue|topic)\/|jms\.(?:queue|topic)\.)/;
const MAX_NAME = 1024; // bytes of a name that a dead letter keeps
const MAX_NOTES = 16;

/** The annotations with which a received message goes on. */
export interface Trail {
  /** The broker's list of the addresses that it has been in. */
  via?: string;
  /** Its ID, a space, and another ID for inboxes. */
  inboxId?: string;
  /** What inboxes need to know if it comes back. */
  notes: string[];
}

/** Where a received message comes from, and what the program has done with its ID. All of its copies share this. */
export class Origin {
  /** The address that it was sent to, or empty if that is unknown. */
  readonly sentTo: string;
  /** Its first queue, its position there, and the queue that it was received from. */
  readonly first: string;
  readonly position: bigint;
  readonly here: string;
  /** Whether it was sent straight to the queue that it was received from. */
  readonly direct: boolean;
  /** Whether it has expired in another queue, as in a retry queue. */
  readonly expired: boolean;
  readonly id: string;
  readonly messageId: string;
  readonly trail: Trail;
  /** By address, the hash of each part that was sent on. */
  readonly sent = new Map<string, string[]>();
  /** While an inbox's function runs, the note of its inbox's row, and its lineage. */
  working = "";
  lineage?: Lineage;
  /** How often inboxes have been given it, as for two databases. */
  inboxCalls = 0;

  /** The message's address must still be its sender's. sections has its encoded values, by section code. */
  constructor(
    message: Message, source: string, position: bigint,
    readonly annotations: Record<string, unknown>, readonly sections: Map<number, Buffer>,
  ) {
    const text = (name: string) => typeof annotations[name] === "string" ? annotations[name] : undefined;
    const moved = placeOf(annotations["x-opt-ORIG-QUEUE"], annotations["x-opt-ORIG-MESSAGE-ID"]);
    this.here = queueOf(source);
    this.expired = moved !== undefined && moved[0] !== this.here && "x-opt-ACTUAL-EXPIRY" in annotations;
    [this.first, this.position] = original(moved ?? [this.here, position], Object(annotations["x-opt-oncemq-replay"]));
    // Leaving a queue overwrites the address that a route has noted.
    const routed = moved ? deathsOf(annotations)[0]?.["routed-from"] : text("x-opt-ORIG-ADDRESS") || this.first;
    const address = message.address || (typeof routed === "string" ? routed : "");
    this.sentTo = isWildcard(address) ? "" : nameOf(address);
    const subscribed = source.includes("::") || PREFIX.exec(source)?.[0].includes("topic") || isWildcard(source);
    this.direct = !subscribed && this.first === this.here && [this.here, ""].includes(this.sentTo);
    this.id = checkedId(message) || idOf(message);
    this.messageId = idText(message.id);
    this.trail = {
      via: text("x-opt-oncemq-via"),
      inboxId: text("x-opt-oncemq-inbox-id"),
      notes: text("x-opt-oncemq-inbox-notes")?.match(/\S+/g) ?? [],
    };
  }

  /** Returns whether the message, which has that inbox ID, may have been in its queue before with another identity. */
  mayBeBack(id: string): boolean {
    if (this.expired) return true;
    return id.includes(ONWARD) && this.trail.notes.some((note) => note.startsWith(suffixNote(id, this.here)));
  }

  /** Returns whether the message was sent to the address, or has been in it. */
  includes(address: string): boolean {
    return [this.sentTo, this.first, this.here].map(nameOf).includes(nameOf(address));
  }

  [inspect.custom](): string {
    return `from ${this.here}`;
  }
}

type Place = [queue: string, position: bigint];

/** An annotation has a position as a signed number, which is negative for a high priority. */
function placeOf(queue: unknown, position: unknown): Place | undefined {
  if (typeof queue !== "string" || typeof position !== "bigint" && !Number.isInteger(position)) return undefined;
  return [queueOf(queue), BigInt.asUintN(64, BigInt(position as number))];
}

/**
 * A replayed copy has the place of its original. The mark names the copy's own place, so it means nothing on a message
 * that a program has sent on.
 */
function original(place: Place, mark: Record<string, unknown>): Place {
  const [queue, position] = placeOf(mark.queue, mark.position) ?? [];
  return queue === place[0] && position === place[1] && placeOf(mark["first-queue"], mark["first-position"]) || place;
}

export function deathsOf(annotations: Record<string, unknown>): (Record<string, unknown> | null | undefined)[] {
  const deaths = annotations["x-opt-oncemq-death"];
  return Array.isArray(deaths) ? deaths : [];
}

/** Returns an address without its subscription, and without a prefix that states its kind. */
export function nameOf(address: string): string {
  const end = address.indexOf("::");
  return (end < 0 ? address : address.slice(0, end)).replace(PREFIX, "");
}

export function isWildcard(address: string): boolean {
  return /(^|\.)[*#](\.|$)/.test(nameOf(address));
}

/** Returns one name for all spellings of a queue or a subscription. "q::q" is also a spelling of the queue q. */
function queueOf(source: string): string {
  const name = nameOf(source);
  const subscription = /::(.*)/s.exec(source)?.[1] || name;
  const full = subscription === name ? name : `${name}::${subscription}`;
  if (Buffer.byteLength(full) <= MAX_NAME) return full;
  return full.slice(0, new TextEncoder().encodeInto(full, new Uint8Array(MAX_NAME)).read);
}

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
function checkedId(message: Message): string {
  return message.duplicateId || idText(message.properties?.[DUPLICATE_ID] as MessageId | undefined);
}

/** Returns the ID by which an inbox knows the message. It is empty for a part that has none of its own. */
export function inboxId(message: Message): string {
  const id = idOf(message);
  const other = message[ORIGIN]?.trail.inboxId;
  return other?.startsWith(`${id} `) ? other.slice(id.length + 1) : id;
}

/** Returns the first digits of a SHA-256, in hexadecimal. */
export function digest(content: string | Buffer, digits = 32): string {
  return createHash("sha256").update(content).digest("hex").slice(0, digits);
}

/** Returns the short form of an address or a queue. */
export function hashName(name: string): string {
  return digest(name, 12);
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
    if (rebuilt) out.trail = { notes: withSameId(rebuilt.id, rebuilt).notes };
    if (!origin || !keepsId(message, origin)) return this.encode(out);
    const { sentTo, first, here } = origin;
    // A routed message that goes back to its queue keeps its field to, or an inbox would take it for new.
    if (origin.includes(address) && !["", first, here, address].map(nameOf).includes(sentTo)) out.to = sentTo;
    if (ownId) return this.encode({ ...out, trail: withSameId(ownId, origin) });
    const number = this.#number(nameOf(address), message, origin);
    if (number !== undefined) return this.encode({ ...out, ...part(address, message, origin, number, this.#undo) });
    if (checkedId(message) && !origin.includes(address)) {
      throw new Reject("another message with this received ID has gone to that address: " +
        "give each part a duplicateId of its own, or send all in one transaction");
    }
    // The broker stores it, so only an inbox has to refuse it.
    return this.encode({ ...out, trail: { ...origin.trail, inboxId: `${idOf(message)} ` } });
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

/** Returns what differs in the part with that number. It adds to undo what to call if the send fails. */
function part(
  address: string, message: Message, origin: Origin, number: number, undo: (() => void)[],
): Partial<Outgoing> {
  const { first, here, position, lineage } = origin;
  const id = checkedId(message) || inboxId(message);
  let { trail } = origin;
  let onward = id + suffixOf(id, origin);
  if (lineage && (number > 0 || !origin.includes(address))) {
    // This is new work. It must get the same ID after any client has put the message off, so neither the position nor a
    // retry queue counts.
    onward = digest(`${onward.split(expiryMark(here), 1)[0]} ${here} ${number}`);
    const [note, forget] = lineage.sends(onward);
    undo.push(forget);
    trail = withNotes({ ...trail, notes: trail.notes.filter((each) => !each.startsWith("work:")) }, note);
  } else if (number > 0) { // the position keeps apart the parts of a message that came back
    onward = digest(`${id} ${first} ${position} ${number}`);
  } else if (origin.includes(address)) {
    return { trail: withSameId(id, origin) };
  } else {
    trail = withNotes(trail, suffixNote(onward, here));
  }
  if (onward === id) return { trail };
  if (checkedId(message)) return { message: { ...message, duplicateId: onward }, trail: { ...trail, via: undefined } };
  return { trail: { ...trail, inboxId: `${idOf(message)} ${onward}` } };
}

/** Returns the trail of a message that keeps its ID, with what is needed in case it comes back. */
function withSameId(id: string, origin: Origin): Trail {
  return withNotes(origin.trail, origin.working, suffixNote(id, origin.here) + suffixOf(id, origin));
}

/** Returns what keeps an ID apart, at the next address, from those of the other sources of its queue. */
function suffixOf(id: string, { sentTo, first, here, position, trail, expired }: Origin): string {
  if (!sentTo && isWildcard(first)) return ONWARD + hashName(`${first} ${position}`); // it does not name its topic
  let suffix = "";
  if (!["", nameOf(first), nameOf(here)].includes(sentTo)) { // a wildcard or a route
    suffix = ONWARD + hashName(sentTo);
  } else if (trail.notes.length > 0) {
    const prefix = suffixNote(id, here);
    const noted = trail.notes.find((note) => note.startsWith(prefix));
    if (noted) return noted.slice(prefix.length);
  }
  if ([first, `DLQ.${first}`, sentTo].includes(here)) return suffix;
  return suffix + (expired ? expiryMark(here) : ONWARD) + hashName(first);
}

/** Returns the start of the suffix for a queue whose messages expire into this one. */
function expiryMark(here: string): string {
  return `${ONWARD}${hashName(here)}-`;
}

/** Returns the start of the note of the suffix that an ID gets if it comes back to that queue, and goes on again. */
function suffixNote(id: string, queue: string): string {
  return `from:${digest(`${id} ${queue}`, 16)}:`;
}

function withNotes(trail: Trail, ...notes: string[]): Trail {
  const earlier = trail.notes.filter((note) => !notes.includes(note));
  return { ...trail, notes: [...earlier, ...notes].filter(Boolean).slice(-MAX_NOTES) };
}
