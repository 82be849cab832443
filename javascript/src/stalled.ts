// Reply addresses that stay full. Waiting for one would let its caller stop a service.
// docs/reference/delivery.md has the rule.
import { Refused } from "./errors.js";
import { nameOf } from "./decide.js";
import type { Result } from "./session.js";

export const TEMPORARY_ID = /temp-(?:queue|topic):[^@]+/;
/** How long attempts must have failed before a caller counts as stalled. */
const STALLED_AFTER_MS = 5000;
/** Each stalled caller adds this to the pause between attempts, so that those leave time for other callers. */
const RETRY_EVERY_MS = 10_000;
const LONGEST_PAUSE_MS = 300_000;
/** How much longer than that pause attempts may be apart, and still count together. */
const FORGOTTEN_AFTER_MS = 60_000;

/** What one worker knows of them. */
export class StalledCallers {
  /** The times of the failed attempts. */
  readonly #full = new Map<string, { first: number; last: number }>();

  /** Returns whether requests with that reply address must not be handled now. */
  has(replyTo: string): boolean {
    const now = performance.now();
    const stalled = [...this.#full].filter(([, { first, last }]) => last - first >= STALLED_AFTER_MS);
    const pause = Math.min(RETRY_EVERY_MS * stalled.length, LONGEST_PAUSE_MS);
    for (const [address, { last }] of this.#full) {
      if (now - last > pause + FORGOTTEN_AFTER_MS) this.#full.delete(address);
    }
    // Other callers must not cost a temporary one more dead letters.
    const ownPause = TEMPORARY_ID.test(replyTo) ? RETRY_EVERY_MS : pause;
    return stalled.some(([address, { last }]) => address === replyTo && now - last < ownPause);
  }

  /** Records how an attempt has ended. */
  note(replyTo: string, result: Result): void {
    if (result === "committed") {
      this.#full.delete(replyTo);
    } else if (saysFull(result, replyTo)) {
      const last = performance.now();
      this.#full.set(replyTo, { first: this.#full.get(replyTo)?.first ?? last, last });
    }
  }
}

function saysFull({ cause }: Error, address: string): boolean {
  return cause instanceof Refused && cause.fullAddress !== undefined && names(cause.fullAddress, address);
}

function names(name: string, address: string): boolean {
  const id = TEMPORARY_ID.exec(name)?.[0];
  return id ? address.includes(id) : nameOf(name) === nameOf(address);
}
