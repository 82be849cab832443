// Where a received message comes from, and how it is sent on. decide.ts has the rule for its ID.
import { randomUUID } from "node:crypto";
import { inspect } from "node:util";
import { decide, digest, includes, isWildcard, nameOf, ONWARD, PREFIX, suffixNote, withNotes } from "./decide.js";
import type { Lineage } from "./lineage.js";
import { type Message, type MessageId, ORIGIN } from "./message.js";
import { UUID } from "./values.js";

export const DUPLICATE_ID = "_AMQ_DUPL_ID";
const DEFAULT_ID = "ID:js-"; // JMS shows an ID unchanged only if it starts with "ID:"
const MAX_NAME = 1024; // bytes of a name that a dead letter keeps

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

  get notes(): string[] {
    return this.trail.notes;
  }

  [inspect.custom](): string {
    return `from ${this.here}`;
  }
}

type Slot = [queue: string, position: bigint];

/** An annotation has a position as a signed number, which is negative for a high priority. */
function placeOf(queue: unknown, position: unknown): Slot | undefined {
  if (typeof queue !== "string" || typeof position !== "bigint" && !Number.isInteger(position)) return undefined;
  return [queueOf(queue), BigInt.asUintN(64, BigInt(position as number))];
}

/**
 * A replayed copy has the place of its original. The mark names the copy's own place, so it means nothing on a message
 * that a program has sent on.
 */
function original(place: Slot, mark: Record<string, unknown>): Slot {
  const [queue, position] = placeOf(mark.queue, mark.position) ?? [];
  return queue === place[0] && position === place[1] && placeOf(mark["first-queue"], mark["first-position"]) || place;
}

export function deathsOf(annotations: Record<string, unknown>): (Record<string, unknown> | null | undefined)[] {
  const deaths = annotations["x-opt-oncemq-death"];
  return Array.isArray(deaths) ? deaths : [];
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
      const { id, working } = rebuilt;
      out.trail = { notes: decide({ id, place: rebuilt, to: address, working, kept: true }).notes };
    }
    if (!origin || !keepsId(message, origin)) return this.encode(out);
    const { sentTo, first, here } = origin;
    // A routed message that goes back to its queue keeps its field to, or an inbox would take it for new.
    if (includes(origin, address) && !["", first, here, address].map(nameOf).includes(sentTo)) out.to = sentTo;
    return this.encode({ ...out, ...this.#onward(address, message, origin, ownId) });
  }

  /** Returns what differs in a message that goes on under the ID that it was received with. */
  #onward(to: string, message: Message, origin: Origin, ownId?: string): Partial<Outgoing> {
    const { working, lineage } = origin;
    const checked = checkedId(message) !== "";
    const id = ownId || checkedId(message) || inboxId(message);
    const part = ownId ? 0 : this.#number(nameOf(to), message, origin);
    const onward = decide({ id, place: origin, to, working, checked, part, loose: part === undefined, kept: !!ownId });
    const trail = { ...origin.trail, notes: onward.notes };
    if (onward.id === id) return { trail };
    if (onward.id && lineage) {
      const [note, forget] = lineage.sends(onward.id);
      this.#undo.push(forget);
      trail.notes = withNotes(trail.notes.filter((each) => !each.startsWith("work:")), note);
    }
    if (!onward.id || !checked) return { trail: { ...trail, inboxId: `${idOf(message)} ${onward.id}` } };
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
