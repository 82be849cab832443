// The running handlers of one call of consume. A message that hangs its handler must not take the others too.
import { Deadline } from "./deadline.js";
import { OncemQError } from "./errors.js";
import type { Delivery } from "./receiver.js";
import type { Work } from "./transaction.js";

/** How long a redelivery waits for a handler that still runs and does not hang. */
export const RECHECK_MS = 500;
export const STILL_HANDLED = "the handler of an earlier delivery of this message is still running";
/** How long a handler may go on after its time is up before it counts as hanging. */
const HANGS_AFTER_MS = 2000;

/** One call of a handler. */
export interface Call {
  tx: Work;
  /** Whether it has outlasted the settle-timeout. One that has only met a failover may be healthy. */
  hangs: boolean;
  /** Notes that the node has taken its message back. */
  timeIsUp(): void;
  /** Notes that it has returned. */
  end(): void;
}

/** A position alone would match a message of a new queue with the same name. */
function keyOf({ headers, message }: Delivery): string {
  return `${headers["oncemq-position"]}/${String(message.id)}`;
}

export class Running {
  readonly #calls = new Map<string, Call>();

  constructor(readonly concurrency: number, readonly report: (error: Error) => void) {}

  /** Returns the call that still runs for an earlier delivery of the message. */
  find(delivery: Delivery): Call | undefined {
    return delivery.message.redelivered ? this.#calls.get(keyOf(delivery)) : undefined;
  }

  /** Notes a call. The caller must end it. */
  begin(delivery: Delivery, tx: Work): Call {
    const key = keyOf(delivery);
    const { settleTimeout, source } = delivery.receiver;
    const patience = new Deadline(settleTimeout + HANGS_AFTER_MS);
    const call = {
      tx,
      hangs: false,
      timeIsUp: () => patience.passIn(HANGS_AFTER_MS),
      end: () => {
        patience.release();
        this.#calls.delete(key);
      },
    };
    patience.onPassed(() => this.#noteHanging(call, source.address));
    this.#calls.set(key, call);
    return call;
  }

  #noteHanging(call: Call, address: string): void {
    call.hangs = true;
    const count = [...this.#calls.values()].filter(({ hangs }) => hangs).length;
    if (count < this.concurrency) return;
    const text = `${address}: all handlers hang (${count}), so no message is handled until one returns`;
    this.report(new OncemQError(text));
  }
}
