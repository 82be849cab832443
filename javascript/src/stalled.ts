// Temporary reply addresses that stay full. docs/messaging/request-reply.md has the rule.
// Only its caller can empty such an address, so waiting for it would let that caller stop a service.
import { describe, Reject } from "./errors.js";
import type { Result } from "./session.js";

/** How long attempts must have failed before a caller's requests are rejected, and for how long they are. */
const STALLED_AFTER_MS = 5000;
const STALLED_FOR_MS = 10_000;
/** The longest pause between attempts that count together. */
const FORGOTTEN_AFTER_MS = 60_000;
/** Only a refusal's text tells a full address from a full cluster or a quota. */
const FULL_TEMPORARY = /(temp-(?:queue|topic):[^"@]+).*" is full/;

/** What one worker knows of them. */
export class StalledCallers {
  /** The times of the failed attempts. */
  readonly #full = new Map<string, { first: number; last: number }>();

  /** Throws Reject if requests with that reply address must not be handled now. */
  check(replyTo: string): void {
    for (const [address, { first, last }] of this.#full) {
      const age = performance.now() - last;
      if (age > FORGOTTEN_AFTER_MS) this.#full.delete(address);
      if (address === replyTo && last - first >= STALLED_AFTER_MS && age < STALLED_FOR_MS) {
        throw new Reject(`the caller reads no replies: ${replyTo} stays full`);
      }
    }
  }

  /** Records how an attempt has ended. */
  note(replyTo: string, result: Result): void {
    if (result === "committed") {
      this.#full.delete(replyTo);
      return;
    }
    const name = FULL_TEMPORARY.exec(describe(result))?.[1];
    if (!name || !replyTo.includes(name)) return;
    const last = performance.now();
    this.#full.set(replyTo, { first: this.#full.get(replyTo)?.first ?? last, last });
  }
}
