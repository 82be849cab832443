// Requests whose reply address the broker refuses. The caller has chosen that address, so the refusal counts as a
// failure of its request. Otherwise the request would come again for ever, and hold up all other callers.
import { FULL, HELD_BACK, isBlameless, Refused, RolledBack } from "./errors.js";
import type { Message } from "./message.js";

const REMEMBERED = 1000;

/** The parts of a receiver's delivery that identify a request. */
interface Delivery {
  receiver: { source: { address: string; subscription?: string } };
  headers: Record<string, string>;
  message: Message;
}

/** Returns the failure to count for a request, if its reply address has caused an error that otherwise counts none. */
export function replyFailure({ message: { replyTo } }: Delivery, error: unknown): Error | undefined {
  if (typeof replyTo !== "string" || !(error instanceof RolledBack) || !isBlameless(error)) return;
  const { cause } = error;
  if (!(cause instanceof Refused) || cause.destination !== replyTo) return;
  return [FULL, HELD_BACK].includes(error.condition) ? undefined : new Error(`the reply was refused: ${cause.message}`);
}

/** A refused commit ends its connection, so the failure can be counted only when the request comes again. */
export class RefusedReplies {
  readonly #failures = new Map<string, Error>();

  note(request: Delivery, failure: Error): void {
    this.#failures.set(keyOf(request), failure);
    const [oldest] = this.#failures.keys();
    if (this.#failures.size > REMEMBERED) this.#failures.delete(oldest);
  }

  /** Returns the failure that is still to be counted for a message, and forgets it. */
  take(delivery: Delivery): Error | undefined {
    const key = keyOf(delivery);
    const failure = this.#failures.get(key);
    this.#failures.delete(key);
    return failure;
  }
}

function keyOf({ receiver: { source }, headers, message }: Delivery): string {
  const replyTo = typeof message.replyTo === "string" && message.replyTo;
  return `${source.address} ${source.subscription} ${headers["oncemq-position"]} ${replyTo}`;
}
