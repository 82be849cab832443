// The running handlers of one call of consume. A message that hangs its handler must not take the others too.
import { LONGEST } from "./deadline.js";
import { isBlameless, OncemQError } from "./errors.js";
import type { Delivery } from "./receiver.js";
import type { Work } from "./transaction.js";

/** How long a redelivery waits for a handler that still runs and does not hang. */
export const RECHECK_MS = 500;
export const STILL_HANDLED = "the handler of an earlier delivery of this message is still running";
/** How long a handler may go on after its time is up before it counts as hanging. */
const HANGS_AFTER_MS = 2000;

/** One call of a handler. */
export interface Call {
  /** Whether it has outlasted the settle-timeout, or a service's limit. One that has met a failover may be healthy. */
  hangs: boolean;
  /**
   * Returns whether a redelivery counts a failure. None does if the handler has waited for its database. In a service,
   * one does for each further time limit that the handler outlasts. Otherwise a single slow call would use up all
   * attempts that have no pause.
   */
  takesBlame(): boolean;
  /** Notes that the node or a service has taken its message away. */
  timeIsUp(): void;
  /** Notes that it has returned. */
  end(): void;
}

/** A position alone would match a message of a new queue with the same name. */
function keyOf({ headers, message }: Delivery): string {
  return `${headers["oncemq-position"]}/${String(message.id)}`;
}

export class Running {
  readonly #calls = new Map<string | Delivery, Call>();

  constructor(readonly concurrency: number, readonly report: (error: Error) => void) {}

  /** Returns the call that still runs for an earlier delivery of the message. */
  find(delivery: Delivery): Call | undefined {
    return delivery.message.redelivered ? this.#calls.get(keyOf(delivery)) : undefined;
  }

  /** Whether no worker is left to handle a message. */
  get allHang(): boolean {
    return [...this.#calls.values()].filter(({ hangs }) => hangs).length === this.concurrency;
  }

  /** Notes a call, which the caller must end. onHang is called when it begins to hang. */
  begin(delivery: Delivery, tx: Work, onHang: () => void): Call {
    const key = delivery.others?.length ? delivery : keyOf(delivery); // the innocent messages of a batch must not wait
    const { settleTimeout, source: { address } } = delivery.receiver;
    const began = performance.now();
    let timer: NodeJS.Timeout | undefined;
    let blameFrom = Infinity;
    let blameEvery = 0;
    const noteHanging = () => {
      if (call.hangs || tx.commitsElsewhere) return;
      call.hangs = true;
      if (tx.reported) blameEvery = performance.now() - began;
      if (!isBlameless(tx.reported)) blameFrom = performance.now() + blameEvery;
      onHang();
      const text = `${address}: all handlers hang (${this.concurrency}), so no message is handled until one returns`;
      if (this.allHang) this.report(new OncemQError(text));
    };
    const hangIn = (ms: number) => {
      clearTimeout(timer);
      if (ms <= LONGEST) timer = setTimeout(noteHanging, ms);
    };
    const call = {
      hangs: false,
      takesBlame: () => {
        if (performance.now() < blameFrom) return false;
        blameFrom = performance.now() + blameEvery;
        return true;
      },
      timeIsUp: () => hangIn(HANGS_AFTER_MS),
      end: () => {
        clearTimeout(timer);
        this.#calls.delete(key);
      },
    };
    hangIn(settleTimeout + HANGS_AFTER_MS);
    this.#calls.set(key, call);
    return call;
  }
}
