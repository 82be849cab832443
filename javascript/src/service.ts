// A service: the client, an inbox, an outbox and its relay as one object. docs/messaging/service.md has the rules.
import { caller } from "./caller.js";
import { Client } from "./client.js";
import type { InboxConnection } from "./database.js";
import { Deadline } from "./deadline.js";
import { checkOptions, CommitUnknown, describe, OncemQError, RetryLater } from "./errors.js";
import { retryLater } from "./inbox.js";
import { jsonMessage, orReject, readJson } from "./json.js";
import { asMessage, type Message, type MessageFields, ORIGIN } from "./message.js";
import type { OutboxStatus } from "./outbox.js";
import { WorkIds } from "./outbox-ids.js";
import { Pool } from "./pool.js";
import { checkAddress } from "./receiver.js";
import { Attempt, attempts } from "./service-attempt.js";
import { type Library, libraryOf } from "./service-libraries.js";
import { type TableOptions, Tables } from "./service-tables.js";
import { type ConnectOptions, readSettings, type Settings } from "./settings.js";
import { isTransient } from "./sql-errors.js";
import { limited, SILENCE_MS } from "./sql-pool.js";
import type { Handler } from "./worker.js";

const RESTART_MS = 5000;
const HEALTH_MS = 5000;
const HOUR_MS = 3_600_000;

/** Those of connect go to the client. onError gets every error that the service recovers from. */
export interface ServiceOptions extends TableOptions, Omit<ConnectOptions, "timeout" | "signal"> {
  /** The ms that a handler or a transaction may take; 30,000 by default. */
  timeout?: number;
  /** With false, other processes send the stored messages. */
  relay?: boolean;
  /** The age in ms at which the inbox forgets a message, as with Inbox.clean. By default it never does. */
  cleanAfter?: number;
  /** Prisma needs it, because it hides its pool. The service opens a second one, for the relay. */
  databaseUrl?: string;
}

export interface HandlerOptions<Value = unknown> {
  /** How many messages it handles at once. The default is 4, or less if the pool is small. */
  concurrency?: number;
  /** In ms; by default that of the service. */
  timeout?: number;
  /** The name under which it records messages, as for an Inbox. The default is the service's name. */
  inbox?: string;
  /** Returns the value in place of readJson. Its error makes the message a dead letter. */
  parse?: (message: Message) => Value;
}

/** A service takes transactions while its database answers, even without the broker. */
export interface Health {
  database: boolean;
  /** Whether it is connected, and all its handlers have attached. */
  broker: boolean;
  /** Absent unless the database answers. */
  outbox?: OutboxStatus;
}

type Consumer = { handle: Handler; inbox: string; concurrency?: number; isAttached?: boolean };

/** The transaction of a PrismaClient, of Drizzle or Knex, or else of pg. */
type TransactionOf<Db> =
  Db extends { $transaction: unknown } ? Omit<Db, "$connect" | "$disconnect" | "$extends" | "$on">
  : Db extends { transaction(work: (tx: infer Tx) => never): unknown } ? Tx : InboxConnection;

/** Handles messages and runs transactions on PostgreSQL. The rows and the messages of each commit together, once. */
export class Service<Db extends string | object = string> {
  readonly #name: string;
  readonly #options: { timeout: number; relay: boolean; cleanAfter?: number };
  readonly #settings: Settings;
  readonly #library: Library;
  readonly #tables: Tables;
  /** By address. */
  readonly #handlers = new Map<string, Consumer>();
  /** The loops of the handlers, and the running transactions. */
  readonly #working = new Set<Promise<unknown>>();
  readonly #stopping = new AbortController();
  /** It passes when running work has had its time. */
  readonly #halted = new Deadline();
  #broker?: Pool;
  #relaying?: Promise<void>;
  #stopped?: Promise<void>;

  /**
   * name is that of the inbox and of subscriptions, so all instances need the same. urls is as for connect. database is
   * a URL, or a pg.Pool, a PrismaClient, Drizzle or Knex, which the service neither changes nor closes.
   * This connects to nothing, and throws TypeError or RangeError for a bad argument.
   */
  constructor(name: string, urls: string | readonly string[], database: Db, options: ServiceOptions = {}) {
    const { timeout = 30_000, relay = true, cleanAfter, databaseUrl, ...rest } = options;
    const { createTables = true, inboxTable, outboxTable, ...forClient } = rest;
    if (typeof name !== "string" || !name) throw new TypeError("a service needs a name");
    checkPositive({ timeout, cleanAfter });
    this.#name = name;
    this.#options = { timeout, relay, cleanAfter };
    this.#settings = readSettings(urls, { name, ...forClient });
    this.#library = libraryOf(database, databaseUrl);
    const forTables = { createTables, inboxTable, outboxTable, tracing: options.tracing };
    this.#tables = new Tables(this.#library.pool, forTables, this.#halted);
  }

  /**
   * Calls handler for each message of a queue or a subscription. topic://TOPIC means topic://TOPIC::SERVICE-NAME.
   * value is the body, as from readJson. If handler returns, its work in tx and its sends commit. If it throws or runs
   * out of time, they roll back, as in consume. An outage or a conflict of the database counts no failure.
   * It throws TypeError after start, and for a second handler of an address.
   */
  handle<Value = unknown>(
    address: string, handler: (tx: TransactionOf<Db>, value: Value, message: Message) => unknown,
    options: HandlerOptions<Value> = {},
  ): void {
    checkOptions(options, ["concurrency", "timeout", "inbox", "parse"]);
    checkAddress(address);
    const { concurrency, timeout = this.#options.timeout, inbox = this.#name, parse } = options;
    const source = /^topic:\/\/(?!.*::)/s.test(address) ? `${address}::${this.#name}` : address;
    checkPositive({ concurrency, timeout });
    if (typeof handler !== "function") throw new TypeError("the handler must be a function of (tx, value, message)");
    if (this.#broker || this.#handlers.has(source)) throw new TypeError(`handle ${source} only once, and before start`);
    const name = source.split("::")[1];
    if (name && [...this.#handlers.keys()].some((other) => other.split("::")[1] === name)) {
      throw new TypeError(`another topic has the subscription ${name}: name each, as in topic://TOPIC::NAME`);
    }
    const records = this.#tables.inbox(inbox);
    const patience = Math.max(timeout, SILENCE_MS); // for the inbox's statements, and for the commit
    const handle: Handler = async ({ signal }, message) => {
      const value = parse ? orReject("the message does not parse", () => parse(message)) : readJson<Value>(message);
      const attempt = new Attempt(new Deadline(Infinity, this.#halted, signal), timeout);
      await attempt.run(this.#library.transact, (open) => {
        attempt.limit(patience);
        return records.once(open.query, message, async (entry) => {
          attempt.ids = new WorkIds(entry, message.redelivered);
          attempt.limit(timeout);
          await attempt.call(open, (tx) => handler(tx, value, message));
          attempt.limit(patience);
        });
      }).catch((error) => {
        const isOutage = attempt.stage === "begin" || attempt.hasOutage || error instanceof CommitUnknown;
        throw isOutage || isTransient(error) ? retryLater(error) : error;
      });
    };
    this.#handlers.set(source, { handle, inbox, concurrency });
  }

  /**
   * Stores value as JSON, or a Message as it is, to be sent once if tx commits. tx is that of a handler or of
   * transaction, or one that the caller has begun. It needs neither the broker nor start. Outbox.add has the order.
   */
  async send(tx: TransactionOf<Db>, address: string, value: unknown, fields?: MessageFields): Promise<void> {
    const attempt = attempts.get(tx as object);
    const message = asMessage(ORIGIN in Object(value) ? value : jsonMessage(value), fields);
    const db = this.#library.queryIn(tx);
    const owner = attempt ?? caller(); // tx may be a nested transaction
    const ids = owner instanceof Attempt ? owner.ids : undefined;
    const sending = this.#tables.prepare().then(() =>
      this.#tables.outbox.addFor(db, address, message, fields?.duplicateId, ids));
    attempt?.sends.add(sending);
    await sending.finally(() => attempt?.sends.delete(sending));
    if (attempt) attempt.hasSent = true;
  }

  /**
   * Calls work once in a new transaction, commits, and returns its result. A synchronous standby then has all that work
   * has read and written. After any error but CommitUnknown, nothing is committed. It needs neither the broker nor
   * start, and throws TypeError inside a handler or another transaction.
   */
  async transaction<T>(work: (tx: TransactionOf<Db>) => T | PromiseLike<T>): Promise<T> {
    if (caller() instanceof Attempt) throw new TypeError("a transaction cannot begin inside another: use the open one");
    await this.#tables.prepare();
    const attempt = new Attempt(new Deadline(Infinity, this.#halted), this.#options.timeout);
    let result!: T;
    attempt.limit(this.#options.timeout);
    await this.#note(attempt.run(this.#library.transact, async (open) => {
      result = await attempt.call(open, work);
      if (!attempt.hasSent) await this.#tables.confirmReads(open.query);
    }));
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
   * Prepares the tables, and starts the handlers and the relay without waiting for the broker. Later errors go to
   * onError. It throws if the database is not usable within 30 s, or if the pool is too small for the handlers.
   */
  async start(): Promise<void> {
    const { relay, cleanAfter } = this.#options;
    const { signal } = this.#stopping;
    await this.#tables.prepare();
    if (this.#broker || this.#stopped) throw new TypeError("a service can start only once");
    const usual = this.#defaultConcurrency();
    this.#library.check?.((advice) => this.#settings.onError(new OncemQError(advice)));
    const broker = new Pool(this.#settings);
    const client = new Client(broker);
    this.#broker = broker;
    for (const [address, each] of this.#handlers) {
      const onSubscribed = () => each.isAttached = true;
      const options = { concurrency: each.concurrency ?? usual, onSubscribed, signal };
      const consume = () => client.consume(address, each.handle, options).finally(() => each.isAttached = false);
      void this.#note(this.#repeat(`handling ${address}`, consume));
    }
    this.#halted.onPassed(() => client.stop()); // until then, the relay sends what the last handlers store
    if (relay) this.#relaying = this.#tables.outbox.relay(client, this.#library.pool);
    void this.#repeat("connecting", () => client.connected || broker.connect(signal));
    if (!cleanAfter) return;
    for (const name of new Set([this.#name, ...[...this.#handlers.values()].map(({ inbox }) => inbox)])) {
      const inbox = this.#tables.inbox(name);
      const clean = () => this.#tables.use(HOUR_MS, (db) => inbox.clean(db, new Date(Date.now() - cleanAfter)));
      void this.#repeat(`cleaning the inbox ${name}`, clean, Math.min(Math.max(cleanAfter / 10, 1000), HOUR_MS));
    }
  }

  /** The handlers leave the pool's last connection, and the relay's. A hidden pool probably has the 10 of pg. */
  #defaultConcurrency(): number {
    const { size } = this.#library;
    const chosen = [...this.#handlers.values()].map(({ concurrency }) => concurrency);
    const needed = chosen.reduce((sum: number, each = 1) => sum + each, size && this.#options.relay ? 2 : 1);
    if (size && needed > size && chosen.length > 0) {
      throw new RangeError(`the pool has ${size} connections, and the handlers need ${needed} to leave one free: ` +
        "give the service a larger pool, or lower their concurrency");
    }
    const spare = Math.max((size ?? 10) - needed, 0);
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
   * Takes no more messages, and gives running handlers and transactions 8 s before it ends them. It then stops the
   * relay, and closes what it has opened. It returns within 15 s. Stored messages wait for the next relay.
   */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    const wait = (ms: number, ...parts: unknown[]) => limited(Promise.allSettled(parts), ms).catch(() => {});
    this.#stopping.abort();
    await wait(8000, ...this.#working);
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
    const status = tables.prepare().then(() => tables.use(HEALTH_MS, (db) => tables.outbox.status(db)));
    const outbox = await limited(status, HEALTH_MS).catch(() => undefined);
    const areAttached = [...this.#handlers.values()].every(({ isAttached }) => isAttached);
    return { database: outbox !== undefined, broker: areAttached && Boolean(this.#broker?.isConnected()), outbox };
  }
}

/** Throws RangeError unless each option is absent, or a whole number above 0. */
function checkPositive(options: Record<string, number | undefined>): void {
  for (const [name, value = 1] of Object.entries(options)) {
    if (!Number.isInteger(value) || value < 1) throw new RangeError(`${name} must be a whole number above 0`);
  }
}
