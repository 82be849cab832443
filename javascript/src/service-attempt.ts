// One SQL transaction of a service, whichever library runs it: its time limit, its statements and its outcome.
import { callFor } from "./caller.js";
import { Deadline, LONGEST } from "./deadline.js";
import { checkResult, CommitUnknown, describe, OncemQError, RetryLater, WENT_ON } from "./errors.js";
import type { DeferredWriter } from "./outbox-deferred.js";
import type { Cause } from "./outbox-ids.js";
import type { Writer } from "./outbox-writer.js";
import type { StreamWatch } from "./service-stream.js";
import { classify, sqlState } from "./sql-errors.js";
import type { Query, Statement } from "./sql-query.js";

export const ABORTED = "25P02";
/** The SQLSTATEs with which a commit has certainly failed: conflicts, bad data, constraints and triggers. */
const REFUSES_COMMIT = /^(40(?!003)|22|23|P0)/;
/** The methods that begin a nested transaction: those of Drizzle and Knex, and that of Prisma. */
const NESTING = new Set<string | symbol>(["transaction", "savepoint", "$transaction"]);
const BEHIND_STREAM = "a statement or the commit waits behind its open stream: first read that to its end, or close it";
const LEVELS = ["Read Uncommitted", "Read Committed", "Repeatable Read", "Serializable"];

/** How a transaction runs. */
export interface Rules {
  /** The ms that the program's function may take. */
  timeout: number;
  /** As from levelOf. Without it, the library's default applies. */
  level?: string;
}

/** Returns one spelling for those of SQL and of each library. It throws RangeError for an unknown level. */
export function levelOf(isolation?: string): string | undefined {
  const bare = (name: unknown) => String(name).replace(" ", "").toLowerCase();
  const level = LEVELS.find((each) => bare(each) === bare(isolation));
  if (level || isolation === undefined) return level;
  throw new RangeError(`the isolation is ${isolation}: want one of ${LEVELS.join(", ").toLowerCase()}`);
}

/** An open transaction. */
export interface OpenTransaction {
  /** Runs the service's own statements. */
  query: Query;
  /** Calls work with the library's transaction, on which no statement can commit, roll back or come late. */
  lend(work: (tx: object) => Promise<void>): Promise<void>;
}

export type Body = (open: OpenTransaction) => Promise<void>;

/** Begins a transaction, calls body, and commits unless that or a statement has failed, or the attempt has ended. */
export type Transact = (attempt: Attempt, body: Body) => Promise<void>;

/** By the transaction that each has lent. */
export const attempts = new WeakMap<object, Attempt>();

export class Attempt {
  /** The program's function runs in "work". */
  stage: "begin" | "work" | "check" | "commit" = "begin";
  /** Whether the database's state has made the latest statement fail. */
  hasOutage = false;
  /** Only a handler's attempt has them: the messages that it gets, as the causes of its sends. */
  causes?: Cause[];
  /** Whether that is a batch handler. */
  isBatch = false;
  deferred?: DeferredWriter;
  /** Returns the inbox's first statement, for a library that can send it with BEGIN. */
  opening?: () => Statement | undefined;
  hasSent = false;
  writer?: Writer;
  /** Whether it has committed, and the server has confirmed that a synchronous standby has that. */
  isOnStandby = false;
  /** Only a unit test's attempt has them: the addresses of its outbox rows, by their bytes. */
  rows?: Map<Buffer, string>;
  /** The call of the program's function, which may outlast the attempt. */
  running: Promise<unknown> = Promise.resolve();
  /** The library's transaction. After an early end, it settles once that is rolled back or its connection closed. */
  transaction: Promise<void> = Promise.resolve();
  /** Once it has passed, the library sends no commit, and gives the transaction up. */
  readonly ended: Deadline;
  /** The statements and the sends that are running. */
  readonly statements = new Set<Promise<unknown>>();
  readonly sends = new Set<Promise<unknown>>();
  #timer?: NodeJS.Timeout;
  /** When the oldest running statement got its turn on the connection. */
  #waitingSince = 0;
  /** All statements wait for it. */
  #stream?: StreamWatch;
  #signal?: AbortSignal;
  /** It is there while the program's function runs. */
  #open?: OpenTransaction;

  constructor(halted: Deadline, readonly rules: Rules) {
    this.ended = new Deadline(Infinity, halted);
  }

  /** It aborts if the attempt ends early. It is made on demand, because most handlers do not ask for it. */
  get signal(): AbortSignal {
    if (this.#signal) return this.#signal;
    const controller = new AbortController();
    this.ended.onPassed(() => this.ended.reason instanceof Error && controller.abort(this.ended.reason));
    this.#signal = controller.signal;
    return this.#signal;
  }

  /** Replaces the time limit with one that passes in ms. The database is to blame if one statement takes half of it. */
  limit(ms: number): void {
    clearTimeout(this.#timer);
    if (ms > LONGEST || this.ended.passed) return;
    this.#timer = setTimeout(() => {
      const isAsking = this.statements.size > 0;
      const waitedMs = this.#stream?.waitedMs() ?? (isAsking ? performance.now() - this.#waitingSince : 0);
      const hint = isAsking && this.#stream?.awaitsProgram() ? `, and ${BEHIND_STREAM}` : "";
      const isWaiting = this.stage !== "work" || waitedMs >= ms / 2 && !hint;
      if (isWaiting) this.ended.pass(new RetryLater(`the limit of ${ms} ms has passed during a wait for the database`));
      else this.ended.pass(new OncemQError(`the function did not finish within ${ms} ms${hint}`));
    }, ms);
  }

  /** Notes the open stream, or without one its end. */
  noteStream(open?: StreamWatch): void {
    this.#stream = open;
    this.#waitingSince = performance.now();
  }

  /** Returns the service's own query while that can hold a send. One that comes too late must get the guard's error. */
  holding(): Query | undefined {
    return !this.ended.passed && this.#open?.query.hold?.() ? this.#open.query : undefined;
  }

  /** Notes a running statement, and returns its result. */
  async track<T>(statement: Promise<T>): Promise<T> {
    if (this.statements.size === 0) this.#waitingSince = performance.now();
    this.statements.add(statement);
    try {
      const result = await statement;
      this.hasOutage = false;
      return result;
    } catch (error) {
      if (sqlState(error) !== ABORTED) this.hasOutage = classify(error) instanceof RetryLater;
      throw error;
    } finally {
      this.statements.delete(statement);
      if (this.statements.size > 0) this.#waitingSince = performance.now();
    }
  }

  /** Calls the program's function, and waits for the sends that it has not awaited. */
  async call<T>(open: OpenTransaction, work: (tx: never) => T | PromiseLike<T>): Promise<T> {
    let result!: T;
    this.stage = "work";
    await open.lend(async (tx) => {
      if (this.ended.passed) throw this.ended.reason;
      this.#open = open;
      this.running = callFor(this, async () => await work(this.#adopt(tx) as never));
      result = checkResult(await this.running.finally(() => this.#open = undefined) as T);
      while (this.sends.size > 0) await Promise.all(this.sends);
      if (this.deferred) await this.deferred.flush(open.query);
      // A commit that waits behind a stream, or for a group, would seem to be in doubt.
      if (this.#stream || this.writer?.holdsGroups) await open.query("SELECT 1");
    });
    this.stage = "check";
    return result;
  }

  /**
   * Returns the transaction for the program. Its nested ones begin and end only after the sends that are running, as
   * under Promise.all. Those would otherwise share the fate of the wrong transaction.
   */
  #adopt(tx: object): object {
    const settle = () => Promise.allSettled([...this.sends, ...this.statements]);
    const settling = (work: (inner: object) => unknown) => (inner: object) => {
      const result = work(this.#adopt(inner));
      // If the function returns no promise, Knex waits until it calls commit or rollback.
      return "then" in Object(result) ? Promise.resolve(result).finally(settle) : result;
    };
    const get = (target: object, key: string | symbol): unknown => {
      const value = Reflect.get(target, key);
      if (!NESTING.has(key) || typeof value !== "function") return value;
      return (work: never, ...rest: unknown[]) => {
        const begin = () => {
          if (typeof work === "function") return value.call(target, settling(work), ...rest);
          const result = value.call(target, work, ...rest); // without a function, Knex gives the nested transaction
          return key === "transaction" ? Promise.resolve(result).then((inner) => this.#adopt(inner)) : result;
        };
        return this.sends.size > 0 ? settle().then(begin) : begin();
      };
    };
    const adopted = new Proxy(tx, { get });
    attempts.set(adopted, this);
    return adopted;
  }

  /** Notes that the commit comes next. It throws if the attempt has ended. */
  beginCommit(): void {
    if (this.ended.passed) throw this.ended.reason;
    this.stage = "commit";
  }

  /** Runs the transaction. It throws as soon as the attempt ends, even if body goes on. */
  async run(transact: Transact, body: Body): Promise<void> {
    try {
      this.transaction = transact(this, body);
      await this.ended.race(this.transaction);
    } catch (cause) {
      const state = sqlState(cause);
      if (state === ABORTED) throw new OncemQError(WENT_ON, { cause });
      if (this.stage !== "commit" || REFUSES_COMMIT.test(state)) throw cause;
      throw new CommitUnknown(`the outcome of the database's commit is unknown: ${describe(cause)}`, { cause });
    } finally {
      clearTimeout(this.#timer);
      this.ended.pass("the transaction has ended");
      if (this.stage === "commit") this.writer?.announce(this.isOnStandby);
    }
  }
}
