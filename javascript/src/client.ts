// The client.
import { caller, callFor } from "./caller.js";
import { Deadline, type WaitOptions } from "./deadline.js";
import { checkOptions, checkResult, describe, NoReply, OncemQError, OutcomeUnknown, RolledBack, rolledBack }
  from "./errors.js";
import { newId, Parts } from "./identity.js";
import { asMessage, type Message, type MessageFields } from "./message.js";
import { Pool } from "./pool.js";
import { checkAddress } from "./receiver.js";
import type { BatchLimits } from "./receiver-batch.js";
import { Replies, type ReplyQueue } from "./replies.js";
import { encode, MAX_TTL } from "./sections.js";
import { Retries } from "./retry.js";
import { Running } from "./running.js";
import { Sender } from "./sender.js";
import type { Result } from "./session.js";
import { type ConnectOptions, readSettings } from "./settings.js";
import { type Transaction, Work } from "./transaction.js";
import { type Handler, Worker } from "./worker.js";

export type Outcome = "committed" | "rolled back";

export interface SendOptions extends MessageFields, WaitOptions {}

export interface ConsumeOptions {
  /** How many handlers run at once, each with a connection of its own; 1 by default. */
  concurrency?: number;
  /** Takes only the messages that match it. */
  selector?: string;
  /** Subscribes under that name, which sets the selector. The address topic://TOPIC::NAME reads it as it is. */
  subscription?: string;
  /**
   * With false, a topic needs no subscription, and its waiting messages end with the connection. A new name then
   * becomes a topic.
   */
  durable?: boolean;
  /** Called once, when all handlers have subscribed. Its error goes to onError. */
  onSubscribed?: () => unknown;
  /** Stops this call as Client.stop does. */
  signal?: AbortSignal;
}

/**
 * Connects to one of the nodes, such as "stomps://mq1,mq2,mq3". It throws Refused for a bad login or certificate, and
 * Unavailable if no node answers in time.
 */
export async function connect(urls: string | readonly string[], options: ConnectOptions = {}): Promise<Client> {
  const pool = new Pool(readSettings(urls, options));
  try {
    await pool.connect(options.signal);
  } catch (error) {
    await pool.close();
    throw error;
  }
  return new Client(pool);
}

/** A client that moves to another node when its own fails. Any number of calls may run at once. */
export class Client {
  readonly #pool: Pool;
  readonly #replies: Replies;
  /** Those of each call of consume. */
  readonly #handlers = new Set<Running>();
  /** By address, so that a full one holds up no other. */
  readonly #senders = new Map<string, Sender>();
  readonly #stopping = new Deadline();
  readonly #running = new Set<Promise<unknown>>();
  #closing?: Promise<void>;

  /** @internal */
  constructor(pool: Pool) {
    this.#pool = pool;
    this.#replies = new Replies(pool);
  }

  /** Whether it has a connection to a node now. Without one, it connects again by itself. */
  get connected(): boolean {
    return this.#pool.isConnected();
  }

  /**
   * Stores a Message, or a message with that body, exactly once, or throws RolledBack or OutcomeUnknown. The calls for
   * one address keep their order, also if they are not awaited one by one.
   */
  send(address: string, message: unknown, options: SendOptions = {}): Promise<void> {
    return this.#run(async () => {
      const { timeout, signal, ...fields } = options;
      checkAddress(address);
      await this.#pool.settings.spans.sending(address, asMessage(message, fields), async (traced) => {
        const result = await this.#pool.deadline({ timeout, signal }).during((deadline) =>
          this.#send(address, traced, deadline, fields.duplicateId));
        if (result !== "committed") throw result;
      });
    });
  }

  async #send(address: string, message: Message, deadline: Deadline, ownId?: string): Promise<Result> {
    const parts = new Parts(encode);
    const sections = parts.add(address, message, ownId);
    let sender = this.#senders.get(address);
    if (!sender) {
      sender = new Sender(this.#pool);
      sender.done.onPassed(() => this.#senders.delete(address));
      this.#senders.set(address, sender);
    }
    const { result } = await sender.add([{ address, sections }], deadline);
    if (result instanceof RolledBack) parts.undo();
    return result;
  }

  /**
   * Calls work once, commits, and returns its result. If work throws, it rolls back and throws the same. The options
   * apply to the commit, which can throw RolledBack or OutcomeUnknown.
   */
  transaction<T>(work: (tx: Transaction) => T | Promise<T>, options: WaitOptions = {}): Promise<T> {
    return this.#run(async () => {
      if (typeof work !== "function") throw new TypeError("transaction needs a function, which gets the transaction");
      const tx = new Work(this.#pool);
      try {
        const value = checkResult(await callFor(this, () => work(tx)));
        tx.checkComplete();
        const result = await tx.finish(options);
        if (result !== "committed" && !tx.declined) throw result;
        return value;
      } catch (error) {
        await tx.abort(options.signal?.aborted && error === options.signal.reason ? rolledBack(error) : error);
        throw error;
      }
    });
  }

  /** Returns the final outcome of a transaction of this user. It throws OutcomeUnknown, OutcomeExpired or Refused. */
  resolve(id: string, options: WaitOptions = {}): Promise<Outcome> {
    return this.#run(async () => {
      const committed = await this.#pool.deadline(options).during((deadline) => this.#pool.isCommitted(id, deadline));
      return committed ? "committed" : "rolled back";
    });
  }

  /**
   * Calls handler for each message, in a transaction that consumes it. It waits through outages, and returns after a
   * stop. It throws Refused if the login or the subscription is refused.
   */
  consume<Body = unknown>(address: string, handler: Handler<Body>, options: ConsumeOptions = {}): Promise<void> {
    return this.work(address, handler, options);
  }

  /** @internal Does consume. With limits, the handler's transaction has a batch, whose first message it gets. */
  work<Body>(address: string, handler: Handler<Body>, options: ConsumeOptions, limits?: BatchLimits): Promise<void> {
    return this.#run(async () => {
      checkAddress(address);
      checkOptions(options, ["concurrency", "selector", "subscription", "durable", "onSubscribed", "signal"]);
      const { concurrency = 1, selector, subscription, durable = true, onSubscribed = () => {}, signal } = options;
      if (subscription && !durable) throw new TypeError("a subscription with a name is always durable");
      if (typeof handler !== "function" || handler.length > 2) {
        throw new TypeError("the handler must be a function of (tx, message). It gets no callback, but may be async");
      }
      if (typeof onSubscribed !== "function") throw new TypeError("onSubscribed must be a function");
      if (!Number.isInteger(concurrency) || concurrency < 1) throw new RangeError("concurrency must be 1 or more");
      const stopping = new Deadline(Infinity, signal, this.#stopping);
      const origin = subscription ? `${address}::${subscription}` : address;
      const handle: Handler = (tx, message) => this.#pool.settings.spans.processing(origin, (tx as Work).subjects, () =>
        callFor(this, () => handler(tx, message as Message<Body>)));
      const source = { address, selector, subscription };
      const running = new Running(concurrency, this.#pool.settings.onError);
      const handlers = limits ? Math.max(concurrency, 2) : concurrency; // groups take turns only for several
      const shared = { subscribed: 0, running, retries: new Retries(handlers), limits };
      const task = { source, handler: handle, concurrency, durable, stopping, onSubscribed, ...shared };
      this.#handlers.add(running);
      const workers = Array.from({ length: concurrency }, () => new Worker(this.#pool, task).run());
      try {
        await Promise.all(workers);
      } finally {
        stopping.pass("another worker has failed");
        stopping.release();
        await Promise.allSettled(workers);
        this.#handlers.delete(running);
      }
    });
  }

  /** @internal Whether all handlers of some call of consume hang. */
  get handlersHang(): boolean {
    return [...this.#handlers].some(({ allHang }) => allHang);
  }

  /**
   * Stores a request once, and returns its reply. It expires with its time-out, unless it has a ttl. NoReply means that
   * it was stored; the other errors are those of send.
   */
  request<Body = unknown>(address: string, message: unknown, options: SendOptions = {}): Promise<Message<Body>> {
    return this.#run(async () => {
      const { timeout, signal, ...fields } = options;
      checkAddress(address);
      const id = newId();
      const request = asMessage(message, { ...fields, id, correlationId: id });
      const deadline = this.#pool.deadline({ timeout, signal });
      const reply = new Promise<Message>((resolve) => this.#replies.waiting.set(id, resolve));
      try {
        const { ended } = await this.#pool.settings.spans.sending(address, request, (traced) =>
          this.#storeRequest(address, traced, deadline));
        const wait = new Deadline(Infinity, deadline, ended);
        return await Promise.race([reply, wait.during(() => wait.race(reply))]).catch((cause) => {
          throw new NoReply(`the request to ${address} was stored, but has no reply: ${describe(cause)}`, { cause });
        }) as Message<Body>;
      } finally {
        deadline.release();
        this.#replies.waiting.delete(id);
      }
    });
  }

  /** Returns the queue for the reply. That ends with its connection, so a repeat of the request needs another. */
  async #storeRequest(address: string, request: Message, deadline: Deadline): Promise<ReplyQueue> {
    for (;;) {
      const queue = await this.#replies.queue(deadline).catch((error) => {
        throw rolledBack(this.#pool.explain(error));
      });
      const ttl = request.ttl ?? Math.min(Math.max(deadline.left(), 1), MAX_TTL);
      const result = await new Deadline(Infinity, deadline, queue.ended).during((limit) =>
        this.#send(address, { ...request, replyTo: queue.address, ttl }, limit));
      if (result === "committed") return queue;
      if (deadline.passed || !queue.ended.passed) throw result;
      if (!(result instanceof OutcomeUnknown)) continue;
      const stored = await this.#pool.isCommitted(result.id, deadline).catch(() => Promise.reject(result));
      if (stored) return queue;
    }
  }

  /** @internal Runs a loop that ends as consume does, and that close waits for. */
  serve(loop: (pool: Pool, stopping: Deadline) => Promise<void>, signal?: AbortSignal): Promise<void> {
    return this.#run(() =>
      new Deadline(Infinity, signal, this.#stopping).during((stopping) => loop(this.#pool, stopping)));
  }

  /** Makes every consume and relay return, including later ones, once its running work is finished and committed. */
  stop(): void {
    this.#stopping.pass("the client has stopped");
  }

  /**
   * Stops, waits for the running calls for up to the client's time-out, and disconnects. In a handler or transaction,
   * which would wait for itself, it only starts that.
   */
  close(): Promise<void> {
    this.stop();
    this.#closing ??= this.#pool.deadline({}).during(async (deadline) => {
      while (this.#running.size > 0 && !deadline.passed) {
        await deadline.race(Promise.allSettled(this.#running)).catch(() => {});
      }
      await this.#pool.close();
    });
    return caller() === this ? Promise.resolve() : this.#closing;
  }

  async #run<T>(call: () => Promise<T>): Promise<T> {
    if (this.#pool.closed.passed) throw new OncemQError("the client is closed");
    const running = call();
    this.#running.add(running);
    try {
      return await running;
    } finally {
      this.#running.delete(running);
    }
  }
}
