// A subscription that gets one message at a time, when it asks for one.
import type { Connection } from "./connection.js";
import { Deadline } from "./deadline.js";
import { describe, isBlameless, Reject, RetryLater } from "./errors.js";
import { nameOf } from "./decide.js";
import type { Message } from "./message.js";
import type { Pool } from "./pool.js";
import { brokerDelay } from "./retry.js";
import { decode } from "./sections.js";

const MAX_ERROR = 1024; // the broker keeps no more
/** How long a message may wait in a worker for the ones before it. Another worker can then have it. */
export const AHEAD_MS = 2000;

export interface Source {
  address: string;
  selector?: string;
  subscription?: string;
  /** Whether the address must be a topic, or become one. A subscription implies that. */
  isTopic?: boolean;
}

/** A message that the client holds. */
export interface Delivery {
  receiver: Receiver;
  headers: Record<string, string>;
  message: Message;
  /** The later messages that run with it, in a batch. */
  others?: Delivery[];
}

/** Throws unless a program may use the address. */
export function checkAddress(address: string): void {
  if (typeof address !== "string" || /^$|^\$oncemq\.|^\/temp-|\0|\p{Surrogate}/u.test(nameOf(address))) {
    throw new TypeError(`the address ${JSON.stringify(address)} is not the name of a queue or topic`);
  }
}

function asHeader(text: string): string {
  return text.slice(0, MAX_ERROR).replaceAll("\0", "\uFFFD");
}

let lastId = 0;

export class Receiver {
  /** Settles when the node has answered the SUBSCRIBE. */
  readonly ready: Promise<void>;
  /** Whether it has a subscription of its own, which ends with its connection. */
  isPrivate = false;
  /** The ms for which the queue lets it hold a message. */
  settleTimeout = Infinity;
  protected readonly id = String(++lastId);
  protected wake = () => {};
  readonly #pool: Pool;
  /** The headers of the deliveries that have gone back with a delay. */
  readonly #postponed = new WeakSet<object>();
  #closed?: Promise<void>;
  #asked = false;
  #draining = false;
  /** Whether it has given the latest message back by itself. */
  #skipped = false;
  #arrived?: Delivery;

  /** handlers is the concurrency of its worker, or 0 for a plain receiver. The broker lets workers share the groups. */
  constructor(
    readonly connection: Connection, readonly source: Source, pool: Pool, readonly handlers = 0, maxBytes = 0,
  ) {
    const { address, selector = "", subscription, isTopic = Boolean(subscription) } = source;
    const kind = isTopic && { "subscription-type": "MULTICAST" };
    const shared = subscription && { "x-queue-name": subscription, durable: "true" };
    const worker = handlers > 0 && { "oncemq-handlers": String(handlers) };
    const batches = maxBytes > 0 && { "oncemq-max-bytes": String(maxBytes) };
    const headers = { id: this.id, ack: "client-individual", selector, ...kind, ...shared, ...worker, ...batches };
    this.#pool = pool;
    this.ready = connection.subscribe(address, headers, (...frame) => this.onMessage(...frame)).then((answer) => {
      this.isPrivate = answer.destination.startsWith("/topic/") && !subscription && !address.includes("::");
      this.settleTimeout = Number(answer["oncemq-settle-timeout"]) || Infinity;
    });
  }

  protected onMessage(headers: Record<string, string>, body: Buffer): void {
    this.#asked = false;
    this.wake();
    if (headers.browser === "end") {
      this.#draining = false;
      return;
    }
    const message = this.decode(headers, body);
    if (message instanceof Reject) this.refuse(headers, message);
    else {
      const delivery = { receiver: this, headers, message };
      const failure = this.#pool.refusedReplies.take(delivery);
      if (failure) this.giveBack(headers, failure);
      else this.#arrived = delivery;
    }
    this.#skipped = !this.#arrived;
  }

  protected decode(headers: Record<string, string>, body: Buffer): Message | Reject {
    const { address, subscription } = this.source;
    try {
      return decode(headers, body, subscription ? `${address}::${subscription}` : address);
    } catch (cause) {
      return new Reject(`the JavaScript client cannot decode a message of ${address}: ${describe(cause)}`);
    }
  }

  protected refuse(headers: Record<string, string>, error: Reject): void {
    this.#pool.settings.onError(error);
    this.giveBack(headers, error);
  }

  /** Asks for the next message, unless it has done so. */
  ask(): void {
    if (this.#asked || this.#arrived) return;
    this.#asked = true;
    this.connection.ask(this.id, false);
  }

  /** Takes back the request of ask, and returns any message to its queue. It never throws. */
  async retract(): Promise<void> {
    try {
      const delivery = this.#take() ?? await this.drain();
      if (delivery) this.giveBack(delivery.headers);
    } catch {
      // The end of the connection has returned it.
    }
  }

  /** Returns the next message, or undefined at the deadline. It throws if the connection has ended. */
  async next(deadline: Deadline): Promise<Delivery | undefined> {
    this.ask();
    while (!this.#arrived && !deadline.passed) {
      this.ask();
      await this.change(deadline);
    }
    return this.#take();
  }

  /** Takes back the request of next. It returns a message if one was available, on whichever node it was stored. */
  async drain(): Promise<Delivery | undefined> {
    do {
      if (this.#skipped) this.ask();
      this.#skipped = false;
      this.#draining = true;
      this.connection.ask(this.id, true);
      while (this.#draining) await this.change();
    } while (this.#skipped);
    return this.#take();
  }

  protected async change(deadline?: Deadline): Promise<void> {
    const wait = new Deadline(Infinity, deadline, this.connection.ended);
    this.wake = () => wait.pass("a frame has arrived");
    await new Promise<void>((resolve) => wait.onPassed(resolve));
    wait.release();
    if (this.connection.ended.passed) throw this.connection.ended.reason;
  }

  #take(): Delivery | undefined {
    if (this.connection.ended.passed) throw this.connection.ended.reason;
    const delivery = this.#arrived;
    this.#arrived = undefined;
    return delivery;
  }

  /** Returns a message to its queue. That counts a failure if there is an error that the message may have caused. */
  giveBack(headers: Record<string, string>, error?: Error): void {
    if (this.connection.ended.passed) return;
    const pauses = error && (this.handlers > 0 ? isBlameless(error) : error instanceof RetryLater);
    const delay = pauses ? brokerDelay(headers, this.handlers, error) : 0;
    if (delay > 0) return this.postpone(headers, delay, describe(error));
    if (!error || isBlameless(error)) {
      const reason = error instanceof RetryLater ? asHeader(describe(error)) : "";
      return this.nack(headers, { "oncemq-release": "true", "oncemq-error": reason });
    }
    const text = error instanceof Reject ? describe(error) : `${error.name}: ${describe(error)}`;
    this.nack(headers, { requeue: String(!(error instanceof Reject)), "oncemq-error": asHeader(text) });
  }

  protected nack({ ack }: Record<string, string>, outcome: Record<string, string>): void {
    if (!this.connection.ended.passed) this.connection.stomp.nack(ack, this.id, outcome);
  }

  /** Returns a message, which then waits in the broker. It must have come with the header oncemq-serial. */
  postpone(headers: Record<string, string>, ms: number, reason: string): void {
    if (this.connection.ended.passed) return;
    this.nack(headers, { "oncemq-retry-after": String(Math.ceil(ms)), "oncemq-error": asHeader(reason) });
    this.#postponed.add(headers);
  }

  /** Returns whether that delivery has gone back with a delay. */
  hasPostponed(headers: Record<string, string>): boolean {
    return this.#postponed.has(headers);
  }

  /** Returns a request to its queue, and asks for none with its reply address for a few seconds. */
  bypassCaller(headers: Record<string, string>): void {
    this.nack(headers, { "oncemq-bypass-caller": "true" });
  }

  /** Ends the subscription, and waits for up to ms until its messages are back. It never throws. */
  close(ms: number): Promise<void> {
    this.#closed ??= this.#close(ms);
    return this.#closed;
  }

  /** Whether close has been called. */
  get isClosed(): boolean {
    return Boolean(this.#closed);
  }

  async #close(ms: number): Promise<void> {
    const { connection } = this;
    const answer = connection.unsubscribe(this.id);
    await new Deadline(ms).during((limit) => limit.race(answer)).catch((error) => connection.abandon(error));
  }
}
