// A database restore undoes work, but not the messages that it has sent. So such a message names that work in a note,
// which docs/reference/amqp-extensions.md describes. Go and Python find the same values.
import { digest, hashName, ONWARD } from "./decide.js";
import type { Origin } from "./origin.js";

const MAX_STEPS = 32;
const DIGITS = 16;
const NEW_WORK = /#replay-[0-9a-f]{12}/g;
const FORM = /^work:\w+:(\w*):(\w+):(own|new):(\d{1,18}):((?:\w{16}[#\w-]{0,20}\.\w{16},){1,32})$/;

/** One attempt of an inbox to handle a message. A step is the name of such work, a dot, and the key of a message. */
export class Lineage {
  /** The steps that have led to the message, oldest first, and the time of the last in ms since 1970. */
  readonly earlier: string[] = [];
  readonly time: number = 0;
  /** Whether steps after the first may be missing. */
  readonly isCut: boolean = false;
  /** The steps of the messages that the work has sent. */
  readonly sent = new Set<string>();
  #name?: string;
  readonly #inboxCalls: number;
  readonly #inbox: string;
  readonly #queue: string;
  /** Whether a program has chosen the ID of an earlier step, so that other work may send it too. */
  readonly #followsOwnId: boolean = false;

  constructor(consumer: string, readonly id: string, readonly origin: Origin) {
    this.#inboxCalls = origin.inboxCalls;
    this.#inbox = hashName(consumer);
    this.#queue = hashName(origin.here);
    const note = origin.notes.find((each) => each.startsWith(startOf(id)));
    if (!note) return;
    const [, inbox, queue, kind, time, steps] = FORM.exec(`${note},`) ?? [];
    if (!steps || inbox !== this.#inbox && queue !== this.#queue) return;
    this.earlier = steps.split(",").slice(0, -1).map((step) => shiftMark(step, markOf(id)));
    this.time = Number(time);
    this.#followsOwnId = kind === "own";
    this.isCut = this.earlier.length >= MAX_STEPS - 1;
  }

  /** It is equal in all attempts, also for a replayed copy. It is made on demand, because most work needs none. */
  get name(): string {
    if (this.#name) return this.#name;
    const { id, origin: { sentTo, first, here, expired } } = this;
    const mark = id.match(NEW_WORK)?.[0] ?? "";
    const place = expired ? `${here} ${here}` : `${sentTo} ${first}`; // a retry queue does not count
    return this.#name = digest(`${id.replace(NEW_WORK, "")} ${place} ${this.#inboxCalls}`, DIGITS) + mark;
  }

  /** Notes that the work sends a message with a new ID. Returns its note, and what to call if the send fails. */
  sends(id: string, isOwn = true): [note: string, undo: () => void] {
    const step = `${this.name}.${digest(id, DIGITS)}`;
    const isNew = !this.sent.has(step);
    this.sent.add(step);
    const steps = [...this.earlier, step].map((each) => shiftMark(each, 2 ** 48 - markOf(id)));
    steps.splice(1, steps.length - MAX_STEPS);
    // A send past an outbox is stored even if the work then fails. With "own", no inbox skips it without a dead letter.
    const kind = isOwn || this.#followsOwnId ? "own" : "new";
    const note = `${startOf(id)}${this.#inbox}:${this.#queue}:${kind}:${Date.now()}:${steps.join()}`;
    return [note, () => isNew && this.sent.delete(step)];
  }
}

/** Returns the sum of what replays as new work have added to an ID or a step. */
function markOf(text: string): number {
  return parseInt(text.match(NEW_WORK)?.[0].slice(-12) ?? "0", 16);
}

/** Adds to a step's mark. In a note it is relative to the message's, because a replay adds the same to both. */
function shiftMark(step: string, by: number): string {
  const mark = (markOf(step) + by) % 2 ** 48;
  return step.replace(/(#.*)?\./, mark ? `#replay-${mark.toString(16).padStart(12, "0")}.` : ".");
}

/** Ties a note to an ID, so that a copy with a new ID is free of it. */
function startOf(id: string): string {
  return `work:${digest(id.split(ONWARD, 1)[0].replace(NEW_WORK, ""), 12)}:`;
}
