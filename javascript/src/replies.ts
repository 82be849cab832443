// The temporary queue in which a client gets the replies to all of its requests.
import type { Connection } from "./connection.js";
import type { Deadline } from "./deadline.js";
import { describe, OncemQError } from "./errors.js";
import type { Message } from "./message.js";
import type { Pool } from "./pool.js";
import { decode } from "./sections.js";
import type { Session } from "./session.js";

/** A temporary queue. It is deleted when its connection ends. */
export interface ReplyQueue {
  address: string;
  ended: Deadline;
}

export class Replies {
  /** The requests that wait, by correlation ID. Any other reply is late, and is dropped. */
  readonly waiting = new Map<unknown, (reply: Message) => void>();
  #session?: Session;
  #queue?: Promise<ReplyQueue>;

  constructor(readonly pool: Pool) {}

  /** Returns the current queue. It tries until the client closes, or throws Refused. */
  queue(): Promise<ReplyQueue> {
    if (this.#queue) return this.#queue;
    const forget = () => {
      this.#queue = undefined;
    };
    this.#session ??= this.pool.take();
    this.#queue = this.#session.run(this.pool.closed, (connection) => this.#open(connection));
    this.#queue.then(({ ended }) => ended.onPassed(forget), forget);
    return this.#queue;
  }

  async #open(connection: Connection): Promise<ReplyQueue> {
    const { destination } = await connection.subscribe("/temp-queue/replies", {}, (headers, body) => {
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
