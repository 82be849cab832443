// Where a received message comes from.
import { inspect } from "node:util";
import { isWildcard, nameOf, ONWARD, PREFIX, suffixNote } from "./decide.js";

const MAX_NAME = 1024; // bytes of a name that a dead letter keeps

/** The annotations with which a received message goes on. */
export interface Trail {
  /** The broker's list of the addresses that it has been in. */
  via?: string;
  /** Its ID, a space, and another ID for inboxes. */
  inboxId?: string;
  /** A duplicate ID that an outbox has given it. Our JMS factory keeps that out of copied headers. */
  inventedId?: string;
  /** Names the message whose handler adds this one to an outbox, for traces. */
  cause?: string;
  /** What inboxes need to know if it comes back. */
  notes: string[];
}

/** The address and the IDs that a message has from its sender. id is the duplicate ID, or else the message ID. */
export interface Label {
  address?: string;
  id: string;
  messageId: string;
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
  /** While an inbox's function runs, its entry there. */
  entry?: { note(): string; lineage: { sends(id: string): [note: string, undo: () => void] } };
  /** The notes of the rows that Inbox.record has added for it. */
  readonly recorded: string[] = [];
  /** How often inboxes have been given it, as for two databases. */
  inboxCalls = 0;

  /** sections has the message's encoded values, by section code. */
  constructor(
    label: Label, source: string, position: bigint,
    readonly annotations: Record<string, unknown>, readonly sections: Map<number, Buffer>,
  ) {
    const text = (name: string) => typeof annotations[name] === "string" ? annotations[name] : undefined;
    const moved = placeOf(annotations["x-opt-ORIG-QUEUE"], annotations["x-opt-ORIG-MESSAGE-ID"]);
    this.here = queueOf(source);
    this.expired = moved !== undefined && moved[0] !== this.here && "x-opt-ACTUAL-EXPIRY" in annotations;
    [this.first, this.position] = original(moved ?? [this.here, position], Object(annotations["x-opt-oncemq-replay"]));
    // Leaving a queue overwrites the address that a route has noted.
    const routed = moved ? deathsOf(annotations)[0]?.["routed-from"] : text("x-opt-ORIG-ADDRESS") || this.first;
    const address = label.address || (typeof routed === "string" ? routed : "");
    this.sentTo = isWildcard(address) ? "" : nameOf(address);
    const subscribed = source.includes("::") || PREFIX.exec(source)?.[0].includes("topic") || isWildcard(source);
    this.direct = !subscribed && this.first === this.here && [this.here, ""].includes(this.sentTo);
    this.id = label.id;
    this.messageId = label.messageId;
    this.trail = {
      via: text("x-opt-oncemq-via"),
      inboxId: text("x-opt-oncemq-inbox-id"),
      inventedId: text("x-opt-oncemq-invented-id"),
      notes: text("x-opt-oncemq-inbox-notes")?.match(/\S+/g) ?? [],
    };
  }

  /** Returns whether the message, which has that inbox ID, may have been in its queue before with another identity. */
  mayBeBack(id: string): boolean {
    if (this.expired) return true;
    return id.includes(ONWARD) && this.trail.notes.some((note) => note.startsWith(suffixNote(id, this.here)));
  }

  /** While an inbox's function runs, the note of its inbox's row. */
  get working(): string {
    return this.entry?.note() ?? "";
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
