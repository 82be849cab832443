// The duplicate IDs of the messages that a service's handler sends.
import { randomUUID } from "node:crypto";
import { inspect } from "node:util";
import { digest, withNotes } from "./decide.js";
import type { Entry } from "./inbox-rows.js";
import { jsonMessage } from "./json.js";
import type { Message } from "./message.js";
import { deathsOf } from "./origin.js";
import { encode } from "./sections.js";

/** A message whose handler sends. In a unit test it has no entry in the inbox. */
export interface Cause {
  message: Message;
  entry?: Entry;
  /** They are made on demand, because many handlers send nothing. */
  ids?: WorkIds;
}

/** Returns the message that a send names, or undefined for the whole batch. Otherwise it throws TypeError. */
export function causeAmong(causes: Cause[], name: unknown): Cause | undefined {
  if (name === "batch") return undefined;
  if (typeof name === "number" && causes[name]) return causes[name];
  throw new TypeError(`a batch handler's send has the cause ${inspect(name)}: pass { cause: i } with the index of ` +
    `its message, from 0 to ${causes.length - 1}, or { cause: "batch" } if it belongs to the whole batch`);
}

/**
 * If a database is restored and the work is done again, the same messages get the same IDs. Other content always gets
 * another ID, so it is never skipped.
 */
export class WorkIds {
  #work?: string;
  /** By the hash of a content, how often it was sent. */
  readonly #counts = new Map<string, number>();

  constructor(readonly entry: Entry, readonly isRedelivered: boolean) {}

  /** No two deliveries get the same IDs, except through a replay: an earlier one may have sent equal messages. */
  #nameWork(): string {
    const { entry } = this;
    const { annotations } = entry.origin;
    const isUnfinished = "unfinished" in Object(annotations["x-opt-oncemq-replay"]); // its original was redelivered
    if (this.isRedelivered || isUnfinished) return randomUUID();
    return jsonMessage([entry.table, entry.name(), deathsOf(annotations)]).body;
  }

  /** Returns the ID of the next message. It leaves out the fields that differ in a repeat. */
  derive(to: string, message: Message): string {
    const properties = { ...message.properties };
    for (const name of ["traceparent", "tracestate", "oncemq_replay"]) delete properties[name];
    const bare = { ...message, id: message.id ?? 0, timestamp: new Date(0), ttl: undefined, properties };
    const content = digest(encode({ to, message: bare }));
    const count = (this.#counts.get(content) ?? 0) + 1;
    this.#counts.set(content, count);
    this.#work ??= this.#nameWork();
    return digest(`${this.#work} ${content} ${count}`);
  }

  /** Returns a message's notes with its lineage. */
  notesFor(id: string, isOwn: boolean, notes: string[] = []): string[] {
    if (id === this.entry.origin.id) return notes;
    const [note] = this.entry.lineage.sends(id, isOwn);
    return withNotes(notes.filter((each) => !each.startsWith("work:")), note);
  }
}
