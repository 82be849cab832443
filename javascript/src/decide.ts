// What makes two messages the same. docs/reference/identity.md has the rule, whose result depends on no state.
import * as crypto from "node:crypto";
import { Reject } from "./errors.js";

/** In an ID, this is followed by the hash of an address or a queue that a message came from. */
export const ONWARD = "#from-";
export const PREFIX = /^(?:(?:queue|topic):\/\/|\/(?:queue|topic)\/|jms\.(?:queue|topic)\.)/;
const MAX_NOTES = 16;
const MAX_NAMES = 1000;
/** Most messages have the same few names. */
const nameHashes = new Map<string, string>();
/** It exists since Node.js 20.12, and takes half the time of createHash for a short text. */
const { hash } = crypto as { hash?: (algorithm: string, content: string | Buffer) => string };

/** Where a received message comes from. Origin describes the fields. */
export interface Place {
  sentTo: string;
  first: string;
  here: string;
  position: bigint;
  expired: boolean;
  notes: string[];
}

/** All that decides the identity of a received message which a program sends on. */
export interface Sending {
  id: string;
  place: Place;
  to: string;
  /** The note of the row of an inbox whose function runs. */
  working?: string;
  /** The notes of the rows that the program has recorded in its own transactions. */
  recorded?: string[];
  /** Whether id is a duplicate ID, which the broker checks. */
  checked?: boolean;
  /** The number of earlier messages with this ID and address in the same transaction. */
  part?: number;
  /** Whether other content has gone there with this ID, outside that transaction. */
  loose?: boolean;
  /** Whether the program has passed the ID as its own. */
  kept?: boolean;
}

/**
 * Returns the ID and the notes at the next address. An empty ID means that an inbox must refuse the message. It throws
 * Reject for a loose part that the broker would skip. All languages share the examples in testdata/identity.json.
 */
export function decide(sending: Sending): { id: string; notes: string[] } {
  const { id, place, to, working = "", recorded = [], checked, part = 0, loose, kept } = sending;
  const { first, here, position, notes } = place;
  const goesBack = includes(place, to);
  if (loose && checked && !goesBack) {
    throw new Reject("another message with this received ID has gone to that address: " +
      "give each part a duplicateId of its own, or send all in one transaction");
  }
  if (loose) return { id: "", notes };
  const suffix = suffixOf(id, place);
  if (kept || (goesBack && part === 0)) {
    return { id, notes: withNotes(notes, ...recorded, working, suffixNote(id, here) + suffix) };
  }
  if (working) {
    // This is new work. It must get the same ID after any client has postponed the message, so neither the position nor
    // a retry queue counts.
    const [own] = (id + suffix).split(expiryMark(here), 1);
    return { id: digest(`${own} ${here} ${part}`), notes };
  }
  // The position keeps apart the parts of a message that came back.
  if (part > 0) return { id: digest(`${id} ${first} ${position} ${part}`), notes };
  return { id: id + suffix, notes: withNotes(notes, suffixNote(id + suffix, here)) };
}

/** Returns whether the message was sent to the address, or has been in it. */
export function includes({ sentTo, first, here }: Place, address: string): boolean {
  return [sentTo, first, here].map(nameOf).includes(nameOf(address));
}

/** Returns what keeps an ID apart, at the next address, from those of the other sources of its queue. */
function suffixOf(id: string, { sentTo, first, here, position, notes, expired }: Place): string {
  if (!sentTo && isWildcard(first)) return ONWARD + hashName(`${first} ${position}`); // it does not name its topic
  let suffix = "";
  if (!["", nameOf(first), nameOf(here)].includes(sentTo)) { // a wildcard or a route
    suffix = ONWARD + hashName(sentTo);
  } else if (notes.length > 0) {
    const prefix = suffixNote(id, here);
    const noted = notes.find((note) => note.startsWith(prefix));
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
export function suffixNote(id: string, queue: string): string {
  return `from:${digest(`${id} ${queue}`, 16)}:`;
}

/** Returns an address without its subscription, and without a prefix that states its kind. */
export function nameOf(address: string): string {
  const end = address.indexOf("::");
  return (end < 0 ? address : address.slice(0, end)).replace(PREFIX, "");
}

export function isWildcard(address: string): boolean {
  return /(^|\.)[*#](\.|$)/.test(nameOf(address));
}

/** Returns the first digits of a SHA-256, in hexadecimal. */
export function digest(content: string | Buffer, digits = 32): string {
  return (hash?.("sha256", content) ?? crypto.createHash("sha256").update(content).digest("hex")).slice(0, digits);
}

/** Returns the short form of an address or a queue. */
export function hashName(name: string): string {
  if (nameHashes.size >= MAX_NAMES) nameHashes.clear();
  if (!nameHashes.has(name)) nameHashes.set(name, digest(name, 12));
  return nameHashes.get(name) as string;
}

/** Returns the newest of all these notes, each once. */
export function withNotes(earlier: string[], ...notes: string[]): string[] {
  return [...earlier.filter((note) => !notes.includes(note)), ...notes].filter(Boolean).slice(-MAX_NOTES);
}
