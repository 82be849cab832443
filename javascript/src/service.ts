// A service: the client, an inbox, an outbox and its relay as one object. docs/messaging/service.md has the rules.
import { caller } from "./caller.js";
import { Client } from "./client.js";
import type { InboxConnection } from "./database.js";
import { checkMillis, Deadline } from "./deadline.js";
import { checkOptions, describe, OncemQError, RetryLater } from "./errors.js";
import { jsonMessage } from "./json.js";
import { asMessage, type Message, type MessageFields, ORIGIN } from "./message.js";
import type { OutboxStatus, SendArguments, SendFields } from "./outbox.js";
import { DeferredWriter } from "./outbox-deferred.js";
import { Pool } from "./pool.js";
import { checkAddress } from "./receiver.js";
import type { BatchLimits } from "./receiver-batch.js";
import { Attempt, attempts, levelOf, type Rules } from "./service-attempt.js";
import { type BatchAttempt, type BatchCall, type DeliveryResult, type HandlerAttempt, ServiceHandler }
  from "./service-handler.js";
import { type Library, libraryOf, PRISMA_POOL } from "./service-libraries.js";
import { type TableOptions, Tables } from "./service-tables.js";
import { type ConnectOptions, readSettings, type Settings } from "./settings.js";
import { limited } from "./sql-pool.js";
import type { Work } from "./transaction.js";
import type { Handler } from "./worker.js";

export const TIMEOUT_MS = 30_000;
export const STOP_GRACE_MS = 8000;
const RESTART_MS = 5000;
const HEALTH_MS = 5000;
const HOUR_MS = 3_600_000;
const WARM_UP_MS = 2000;
const MAX_BATCH = 1000;
const HANDLER_OPTIONS = ["concurrency", "timeout", "isolation", "inbox", "parse"];

export interface TransactionOptions {
  /**
   * The isolation level, such as "serializable" or "repeatable read", also as Prisma spells it. By default it is that
   * of the service, or else of the database. A handler that fails to serialize is called again, and counts no failure.
   */
  isolation?: string;
}

/** Those of connect go to the client. onError gets every error that the service recovers from. */
export interface ServiceOptions extends TableOptions, TransactionOptions, Omit<ConnectOptions, "timeout" | "signal"> {
  /** The ms that a handler or a transaction may take; 30,000 by default. */
  timeout?: number;
  /** The ms that stop gives to running handlers and transactions; 8,000 by default. */
  stopGrace?: number;
  /** With false, other processes send the stored messages. */
  relay?: boolean;
  /** The age in ms at which the inbox forgets a message, as with Inbox.clean. By default it never does. */
  cleanAfter?: number;
  /** Prisma needs it, because it hides its pool. The service opens a second one, for the relay. */
  databaseUrl?: string;
}

export interface HandlerOptions<Value = unknown> extends TransactionOptions {
  /** How many messages it handles at once. The default is 4, or less if the pool is small. */
  concurrency?: number;
  /** In ms; by default that of the service. */
  timeout?: number;
  /** The name under which it records messages, as for an Inbox. The default is the service's name. */
  inbox?: string;
  /** Returns the value in place of readJson. Its error makes the message a dead letter. */
  parse?: (message: Message) => Value;
}

/** Here, concurrency and timeout are about batches. */
export interface BatchOptions<Value = unknown> extends HandlerOptions<Value> {
  /** The most messages in a batch, up to 1,000; 100 by default. */
  size?: number;
  /** A batch takes no more messages once they have this many bytes; 4 MiB by default. */
  maxBytes?: number;
  /** The ms for which a batch that is not full waits, from its first message. By default it takes what is ready. */
  wait?: number;
}

/** A service takes transactions even without the broker. */
export interface Health {
  /** Whether a transaction that sends would commit: the outbox exists, the user may insert, and the server writes. */
  database: boolean;
  /** Whether it is connected, and all its handlers have attached. */
  broker: boolean;
  /** Absent unless database is true, and the table can be read. */
  outbox?: OutboxStatus;
  /** Whether all handlers of some address have outlived their time limit. If that lasts, only a restart helps. */
  handlersHang: boolean;
}

/** The transaction of a PrismaClient, of Drizzle or Knex, or else of pg. */
type TransactionOf<Db> =
  Db extends { $transaction: unknown } ? Omit<Db, "$connect" | "$disconnect" | "$extends" | "$on">
  : Db extends { transaction(work: (tx: infer Tx) => never): unknown } ? Tx : InboxConnection;

/** Handles messages and runs transactions on PostgreSQL. The rows and the messages of each commit together, once. */
export class Service<Db extends string | object = string> {
  readonly #name: string;
  readonly #options: Rules & { stopGrace: number; relay: boolean; cleanAfter?: number };
  readonly #settings: Settings;
  readonly #library: Library;
  readonly #tables: Tables;
  /** By address. */
  readonly #handlers = new Map<string, ServiceHandler>();
  /** The loops of the handlers, and the running transactions. */
  readonly #working = new Set<Promise<unknown>>();
  readonly #stopping = new AbortController();
  /** It passes when running work has had its time. */
  readonly #halted = new Deadline();
  #broker?: Pool;
  #client?: Client;
  #relaying?: Promise<void>;
  #stopped?: Promise<void>;

  /**
   * name is that of the inbox and of subscriptions, so all instances need the same. urls is as for connect. database is
   * a URL, or a pg.Pool, a PrismaClient, Drizzle or Knex, which the service does not close.
   * This connects to nothing, and throws TypeError or RangeError for a bad argument.
   */
  constructor(name: string, urls: string | readonly string[], database: Db, options: ServiceOptions = {}) {
    const { timeout = TIMEOUT_MS, stopGrace = STOP_GRACE_MS, isolation, relay = true, cleanAfter, ...rest } = options;
    const { databaseUrl, createTables = true, inboxTable, outboxTable, ...forClient } = rest;
    if (typeof name !== "string" || !name) throw new TypeError("a service needs a name");
    checkPositive({ timeout, stopGrace, cleanAfter });
    this.#name = name;
    this.#options = { timeout, level: levelOf(isolation), stopGrace, relay, cleanAfter };
    this.#settings = readSettings(urls, { name, ...forClient });
    this.#library = libraryOf(database, databaseUrl);
    const forTables = { createTables, inboxTable, outboxTable, tracing: options.tracing };
    this.#tables = new Tables(this.#library.pool, forTables, this.#halted);
  }

  /**
   * Calls handler for each message of a queue or a subscription. topic://TOPIC means topic://TOPIC::SERVICE-NAME.
   * value is the body, as from readJson. If handler returns, its work in tx and its sends commit. If it throws or runs
   * out of time, they roll back, as in consume. An outage or a conflict of the database counts no failure.
   * A handler that outlasts its transaction loses its message, but keeps its place. This instance does not run that
   * message again until the handler returns.
   * It throws TypeError after start, and for a second handler of an address.
   */
  handle<Value = unknown>(
    address: string,
    handler: (tx: TransactionOf<Db>, value: Value, message: Message, attempt: HandlerAttempt) => unknown,
    options: HandlerOptions<Value> = {},
  ): void {
    checkOptions(options, HANDLER_OPTIONS);
    if (typeof handler !== "function") throw new TypeError("the handler must be a function of (tx, value, message)");
    this.#add(address, (tx, [value], { attempts: [attempt] }) => handler(tx, value, attempt.message, attempt), options);
  }

  /**
   * Does handle for many messages at once, in one transaction. Each still takes effect once, and in its group's order.
   * If handler throws, it is called again with smaller batches, and only a message that fails alone counts a failure.
   * After a crash or the time limit, the messages come alone. Each send must name its cause; see SendFields.
   * The handler owns values, which is never empty. It throws RangeError for a bad limit, and otherwise as handle does.
   */
  handleBatch<Value = unknown>(
    address: string,
    handler: (tx: TransactionOf<Db>, values: Value[], batch: BatchAttempt) => unknown,
    options: BatchOptions<Value> = {},
  ): void {
    checkOptions(options, [...HANDLER_OPTIONS, "size", "maxBytes", "wait"]);
    const { size = 100, maxBytes = 4 << 20, wait = 0 } = options;
    checkPositive({ size, maxBytes });
    checkMillis("wait", wait);
    if (size > MAX_BATCH) throw new RangeError(`size is ${size}: a batch has at most ${MAX_BATCH} messages`);
    if (wait === Infinity) throw new RangeError("wait must end, because a batch may never fill");
    if (typeof handler !== "function") throw new TypeError("the handler must be a function of (tx, values, batch)");
    this.#add(address, handler, options, { size, maxBytes, wait });
  }

  #add(address: string, call: BatchCall, options: HandlerOptions, limits?: BatchLimits): void {
    checkAddress(address);
    const { concurrency, timeout = this.#options.timeout, inbox = this.#name, parse } = options;
    const level = levelOf(options.isolation) ?? this.#options.level;
    const source = this.#sourceOf(address);
    checkPositive({ concurrency, timeout });
    if (this.#broker || this.#handlers.has(source)) throw new TypeError(`handle ${source} only once, and before start`);
    const name = source.split("::")[1];
    if (name && [...this.#handlers.keys()].some((other) => other.split("::")[1] === name)) {
      throw new TypeError(`another topic has the subscription ${name}: name each, as in topic://TOPIC::NAME`);
    }
    const records = this.#tables.inbox(inbox);
    const { transact } = this.#library;
    const definition = { call, limits, parse, timeout, level, records, transact, halted: this.#halted };
    this.#handlers.set(source, new ServiceHandler(definition, inbox, concurrency));
  }

  #sourceOf(address: string): string {
    return /^topic:\/\/(?!.*::)/s.test(address) ? `${address}::${this.#name}` : address;
  }

  /**
   * Calls the handler of an address once, for a unit test. It needs neither the broker nor start. value and fields are
   * as for send. The handler's rows commit or roll back as usual. What it sends is returned, and reaches no broker.
   * The inbox records nothing, so each call is a new message. It throws TypeError if the address has no handler.
   * A batch handler gets a batch of one.
   */
  async deliver(address: string, value: unknown, fields?: MessageFields): Promise<DeliveryResult> {
    const source = this.#sourceOf(address);
    const handler = this.#handlers.get(source);
    if (!handler) throw new TypeError(`the service has no handler for ${address}`);
    const message = messageOf(value, fields);
    return this.#note(this.#tables.prepare().then(() => handler.deliver(source, message, this.#tables.outbox)));
  }

  /**
   * Stores value as JSON, or a Message as it is, to be sent once if tx commits. tx is that of a handler or of
   * transaction, or one that the caller has begun. It needs neither the broker nor start. Outbox.add has the order.
   * In the service's transactions, its statement may go with the next one or the commit, which then has its error and
   * its wait for a group. A batch handler's sends are stored at its end, and each must have a cause among its fields.
   */
  send(tx: TransactionOf<Db>, address: string, value: unknown, fields?: SendFields): Promise<void> {
    return this.sendAll(tx, [[address, value, fields]]);
  }

  /** Does send for each item, in order and in few round trips. If one is invalid, it stores none. */
  async sendAll(tx: TransactionOf<Db>, sends: Iterable<SendArguments<SendFields>>): Promise<void> {
    const { outbox } = this.#tables;
    const attempt = attempts.get(tx as object);
    const owner = attempt ?? caller(); // tx may be a nested transaction
    const { causes, isBatch, rows } = owner instanceof Attempt ? owner : {} as Partial<Attempt>;
    if (attempt) attempt.writer ??= outbox.writerFor(() => attempt.holding());
    if (attempt?.writer && isBatch) attempt.deferred ??= new DeferredWriter(attempt.writer);
    // All of a pool's connections may be those of such callers, so only a missing table takes a second one.
    const create = () => this.#tables.prepare();
    const how = { messageOf, causes, isBatch, rows, writer: attempt?.deferred ?? attempt?.writer, create };
    const sending = outbox.addFor(this.#library.queryIn(tx), sends, how);
    attempt?.sends.add(sending);
    const added = await sending.finally(() => attempt?.sends.delete(sending));
    if (attempt && added.length > 0) attempt.hasSent = true;
  }

  /**
   * Calls work once in a new transaction, commits, and returns its result. A synchronous standby then has all that work
   * has read and written. After any error but CommitUnknown, nothing is committed. It needs neither the broker nor
   * start, and throws TypeError inside a handler or another transaction.
   */
  async transaction<T>(
    work: (tx: TransactionOf<Db>) => T | PromiseLike<T>, options: TransactionOptions = {},
  ): Promise<T> {
    checkOptions(options, ["isolation"]);
    const { timeout, level } = this.#options;
    const rules = { timeout, level: levelOf(options.isolation) ?? level };
    if (caller() instanceof Attempt) throw new TypeError("a transaction cannot begin inside another: use the open one");
    return this.#note(this.#transact(work, rules));
  }

  async #transact<T>(work: (tx: never) => T | PromiseLike<T>, rules: Rules): Promise<T> {
    await this.#tables.prepare();
    const attempt = new Attempt(this.#halted, rules);
    let result!: T;
    attempt.limit(rules.timeout);
    await attempt.run(this.#library.transact, async (open) => {
      result = await attempt.call(open, work);
      if (!attempt.hasSent) await this.#tables.confirmReads(open.query);
    });
    return result;
  }

  #note<T>(work: Promise<T>): Promise<T> {
    this.#working.add(work);
    return work.finally(() => this.#working.delete(work));
  }

  /** Returns the statements that create the schema and the tables, for a migration tool. */
  ddl(): string[] {
    return this.#tables.ddl();
  }

  /**
   * Prepares the tables, and starts the handlers and the relay even without a broker. Later errors go to onError.
   * It throws if the database is not usable within 30 s, if the program's pool is too small, or if the outbox serves
   * another cluster. On a copy of another cluster's database, it takes an empty outbox after a wait of 3 s.
   */
  async start(): Promise<void> {
    const { relay, cleanAfter } = this.#options;
    const { signal } = this.#stopping;
    await this.#tables.prepare();
    const probe = new Pool({ ...this.#settings, onError: () => {} });
    await this.#tables.outbox.claim.checkAtStart(this.#library.pool, probe).finally(() => probe.close());
    if (this.#broker || this.#stopped) throw new TypeError("a service can start only once");
    const usual = this.#defaultConcurrency();
    this.#library.check?.((advice) => this.#settings.onError(new OncemQError(advice)));
    const broker = new Pool(this.#settings);
    const client = new Client(broker);
    this.#broker = broker;
    this.#client = client;
    for (const [address, each] of this.#handlers) {
      const onSubscribed = () => each.isAttached = true;
      const options = { concurrency: each.concurrency ?? usual, onSubscribed, signal };
      const handle: Handler = (tx) => each.handle(tx as Work);
      const consume = () =>
        client.work(address, handle, options, each.definition.limits).finally(() => each.isAttached = false);
      void this.#note(this.#warmUp(options.concurrency).then(() => this.#repeat(`handling ${address}`, consume)));
    }
    this.#halted.onPassed(() => client.stop()); // until then, the relay sends what the last handlers store
    if (relay) this.#relaying = this.#tables.outbox.relay(client, this.#library.pool);
    void this.#repeat("connecting", () => client.connected || broker.connect(signal));
    if (!cleanAfter) return;
    for (const name of new Set([this.#name, ...[...this.#handlers.values()].map(({ inbox }) => inbox)])) {
      const clean = () => this.#tables.clean(name, new Date(Date.now() - cleanAfter));
      void this.#repeat(`cleaning the inbox ${name}`, clean, Math.min(Math.max(cleanAfter / 10, 1000), HOUR_MS));
    }
  }

  /** Opens connections and loads code. The first calls would otherwise come late, and then exceed a rate together. */
  #warmUp(count: number): Promise<unknown> {
    return new Deadline(WARM_UP_MS, this.#stopping.signal).during((limit) =>
      Promise.allSettled(Array.from({ length: count }, () =>
        new Attempt(limit, this.#options).run(this.#library.transact, async () => {}))));
  }

  /** The handlers leave the pool's last connection, and the relay's. */
  #defaultConcurrency(): number {
    const chosen = [...this.#handlers.values()].map(({ concurrency }) => concurrency);
    const reserve = this.#library.size && this.#options.relay ? 2 : 1;
    const needed = chosen.reduce((sum: number, each = 1) => sum + each, reserve);
    this.#library.grow?.(needed);
    const { size } = this.#library;
    if (size && needed > size && chosen.length > 0) {
      throw new RangeError(`the pool has ${size} connections, and the handlers need ${needed} to leave one free: ` +
        "give the service a larger pool, or lower their concurrency");
    }
    const spare = Math.max((size ?? PRISMA_POOL) - needed, 0);
    return Math.min(4, 1 + Math.floor(spare / chosen.filter((each) => !each).length));
  }

  /** Calls part until the service stops, and reports its errors. */
  async #repeat(what: string, part: () => unknown, pause = RESTART_MS): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await part();
      } catch (cause) {
        if (!signal.aborted) this.#settings.onError(new OncemQError(`${what}: ${describe(cause)}`, { cause }));
      }
      await new Deadline(pause, signal).sleep(Infinity);
    }
  }

  /**
   * Takes no more messages, and gives running handlers and transactions stopGrace before it ends them. It then stops
   * the relay, and closes what it has opened. It returns within 7 s more. Stored messages wait for the next relay.
   */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    const wait = (ms: number, ...parts: unknown[]) => limited(Promise.allSettled(parts), ms).catch(() => {});
    this.#stopping.abort();
    const grace = new Deadline(this.#options.stopGrace);
    // Transactions can begin meanwhile.
    while (this.#working.size > 0 && !grace.passed) await wait(grace.left(), ...this.#working);
    grace.release();
    this.#halted.pass(new RetryLater("the service has stopped"));
    await wait(3000, ...this.#working, this.#relaying); // for the broker's commits
    await wait(1000, this.#broker?.close(), this.#library.close?.());
  }

  /** Starts, waits for SIGTERM, SIGINT or stop, and stops. */
  async run(): Promise<void> {
    const stop = () => void this.stop();
    process.on("SIGTERM", stop).on("SIGINT", stop);
    try {
      await this.start();
      await this.#halted.sleep(Infinity);
    } catch (error) {
      if (!this.#stopped) throw error;
    } finally {
      await this.stop();
      process.off("SIGTERM", stop).off("SIGINT", stop);
    }
  }

  /** Returns the service's state within 5 s, and never throws. It reads every row of the outbox. */
  async health(): Promise<Health> {
    const tables = this.#tables;
    let database = false;
    const status = tables.prepare().then(() => tables.use(HEALTH_MS, async (db) => {
      await tables.checkWritable(db); // its error closes the connection, and a new one may lead to the primary
      database = true;
      return tables.outbox.status(db);
    }));
    const outbox = await limited(status, HEALTH_MS).catch(() => undefined);
    const areAttached = [...this.#handlers.values()].every(({ isAttached }) => isAttached);
    const handlersHang = Boolean(this.#client?.handlersHang);
    return { database, broker: areAttached && Boolean(this.#broker?.isConnected()), outbox, handlersHang };
  }
}

function messageOf(value: unknown, fields?: MessageFields): Message {
  if (ORIGIN in Object(value)) return asMessage(value, fields);
  return fields ? asMessage(jsonMessage(value), fields) : jsonMessage(value);
}

/** Throws RangeError unless each option is absent, or a whole number above 0. */
function checkPositive(options: Record<string, number | undefined>): void {
  for (const [name, value = 1] of Object.entries(options)) {
    if (!Number.isInteger(value) || value < 1) throw new RangeError(`${name} must be a whole number above 0`);
  }
}
