// The temporary queue in which a client gets the replies to all of its requests.
import type { Connection } from "./connection.js";
import { Deadline } from "./deadline.js";
import { describe, OncemQError } from "./errors.js";
import type { Message } from "./message.js";
import type { Pool } from "./pool.js";
import { decode } from "./sections.js";

/** A temporary queue. It is deleted when its connection ends. */
export interface ReplyQueue {
  address: string;
  ended: Deadline;
}

export class Replies {
  /** The requests that wait, by correlation ID. Any other reply is late, and is dropped. */
  readonly waiting = new Map<unknown, (reply: Message) => void>();
  #current?: { queue: Promise<ReplyQueue>; settled: Deadline };

  constructor(readonly pool: Pool) {}

  /** Returns the current queue. It throws Refused, or the deadline's reason. */
  async queue(deadline: Deadline): Promise<ReplyQueue> {
    this.#current ??= this.#start();
    const { queue, settled } = this.#current;
    // During an outage, the promise would keep every request that has ever waited for it.
    await deadline.sleep(Infinity, settled);
    if (deadline.passed) throw deadline.reason;
    return queue;
  }

  #start(): { queue: Promise<ReplyQueue>; settled: Deadline } {
    const session = this.pool.keep();
    const settled = new Deadline();
    const forget = () => {
      this.#current = undefined;
      this.pool.putBack(session);
    };
    const queue = session.run(this.pool.closed, (connection) => this.#open(connection));
    void queue.then(({ ended }) => ended.onPassed(forget), forget).then(() => settled.pass("the attempt has ended"));
    return { queue, settled };
  }

  async #open(connection: Connection): Promise<ReplyQueue> {
    const { destination } = await connection.subscribe("/temp-queue/replies", { id: "replies" }, (headers, body) => {
      try {
        const reply = decode(headers, body, destination);
        this.waiting.get(reply.correlationId)?.(reply);
      } catch (cause) { // nothing else would catch it, so the process would end
        this.pool.settings.onError(new OncemQError(`cannot decode a reply: ${describe(cause)}`, { cause }));
      }
    });
    return { address: destination, ended: connection.ended };
  }
}
