// One handler of a service, and what its errors mean for a message.
import { Deadline } from "./deadline.js";
import { BadHandler, CommitUnknown, isBlameless, Reject, RetryLater } from "./errors.js";
import { type Inbox, retryLater } from "./inbox.js";
import { Entry } from "./inbox-rows.js";
import { orReject, readJson } from "./json.js";
import type { Message } from "./message.js";
import type { Outbox } from "./outbox.js";
import type { Cause } from "./outbox-ids.js";
import type { BatchLimits } from "./receiver-batch.js";
import { decode, encode } from "./sections.js";
import { Attempt, type OpenTransaction, type Rules, type Transact } from "./service-attempt.js";
import { isOwnTimeout, isTransient, isUnusable } from "./sql-errors.js";
import { limited, SILENCE_MS } from "./sql-pool.js";
import type { Work } from "./transaction.js";

/** How long the message of a handler that is out of time waits for the end of its transaction. */
const ENDING_MS = 1000;

/** One call of a handler. */
export interface HandlerAttempt {
  readonly message: Message;
  /** That of the message's delivery, from 1. It also grows after an attempt that counts no failure. */
  readonly number: number;
  /**
   * Aborts when the transaction ends before the handler: at the time limit, and at the end of a stop's grace.
   * Pass it to the handler's own calls, such as fetch.
   */
  readonly signal: AbortSignal;
}

/** One call of a batch handler. */
export interface BatchAttempt {
  /** One for each value, in the same order. */
  readonly attempts: readonly HandlerAttempt[];
  /** As that of each attempt. */
  readonly signal: AbortSignal;
}

/** What a message would have led to. */
export interface DeliveryResult {
  /** After "failed" and "retry" the message would come again, and only the first counts a failure. */
  outcome: "committed" | "failed" | "retry" | "rejected";
  /** What was thrown, unless the handler has committed. */
  error?: unknown;
  /** The messages that have committed, in their order. Each has its address as it was written. */
  sent: Message[];
}

export type BatchCall = (tx: never, values: never[], batch: BatchAttempt) => unknown;

interface Definition extends Rules {
  call: BatchCall;
  /** Only a batch handler has them. Any other gets batches of one. */
  limits?: BatchLimits;
  parse?: (message: Message) => unknown;
  records: Inbox;
  transact: Transact;
  /** It passes when a stop's grace ends. */
  halted: Deadline;
}

/** A message for the handler. */
interface Item extends Cause {
  number: number;
  value?: unknown;
}

/** Runs the service's own statements around the handler's call. */
type Frame = (open: OpenTransaction, call: (items: Item[]) => Promise<void>) => Promise<void>;

export class ServiceHandler {
  /** Whether all its workers have subscribed. */
  isAttached = false;

  constructor(readonly definition: Definition, readonly inbox: string, readonly concurrency?: number) {}

  /** Handles the deliveries of tx. After an early end they go back, but the handler keeps its worker. */
  async handle(tx: Work): Promise<void> {
    const { records, halted } = this.definition;
    const items = tx.subjects.map(({ message, headers }) => {
      const number = Number(headers["oncemq-attempt"] ?? headers.JMSXDeliveryCount); // v0.10.0 has only the second
      return { message, number, entry: records.entryOf(message), value: this.#valueOf(message) };
    });
    const entries = items.map(({ entry }) => entry);
    const attempt = new Attempt(halted, this.definition);
    attempt.opening = () => Entry.opening(entries);
    tx.commitsElsewhere = true; // if the message is lost, the redelivery finds the inbox's row
    try {
      await this.#run(attempt, (open, call) => records.once(open.query, entries, async (fresh) => {
        await call(fresh.length === items.length ? items : items.filter(({ entry }) => fresh.includes(entry)));
        if (!attempt.ended.passed) tx.askAhead(); // otherwise the worker has gone on
      }));
    } catch (error) {
      tx.fault = faultOf(error, attempt);
      if (attempt.stage === "work" && error === attempt.ended.reason) {
        await limited(attempt.transaction, ENDING_MS).catch(() => {});
        await tx.abortEarly(error as Error);
        await halted.race(attempt.running).catch(() => {});
      }
      throw error;
    }
  }

  /** Calls the handler with a copy that is as if received from source. It takes what that sends out of the outbox. */
  async deliver(source: string, given: Message, outbox: Outbox): Promise<DeliveryResult> {
    const message = receive(encode({ message: given, to: source.split("::")[0] }), source);
    const rows = new Map<Buffer, string>();
    const sent: Message[] = [];
    try {
      const item = { message, number: 1, value: this.#valueOf(message) };
      const attempt = Object.assign(new Attempt(this.definition.halted, this.definition), { rows });
      await this.#run(attempt, async ({ query }, call) => {
        await call([item]);
        for (const [sections, address] of rows) {
          const kept = await outbox.takeBack(query, sections); // a savepoint may have undone it
          sent.push(...kept.map(() => Object.assign(receive(sections, address), { address })));
        }
      });
      return { outcome: "committed", sent };
    } catch (error) {
      const isSpared = isBlameless(error) || error instanceof BadHandler;
      return { outcome: error instanceof Reject ? "rejected" : isSpared ? "retry" : "failed", error, sent: [] };
    }
  }

  #valueOf(message: Message): unknown {
    const { parse } = this.definition;
    return parse ? orReject("the message does not parse", () => parse(message)) : readJson(message);
  }

  async #run(attempt: Attempt, frame: Frame): Promise<void> {
    const { call, limits, transact, timeout } = this.definition;
    const patience = Math.max(timeout, SILENCE_MS); // for the inbox's statements, and for the commit
    attempt.isBatch = Boolean(limits);
    try {
      await attempt.run(transact, (open) => {
        attempt.limit(patience);
        return frame(open, async (items) => {
          attempt.causes = items;
          attempt.limit(timeout);
          await attempt.call(open, (tx) => call(tx, items.map(({ value }) => value as never), batchOf(items, attempt)));
          attempt.limit(patience);
        });
      });
    } catch (error) {
      if (error === attempt.ended.reason || isOwnTimeout(error)) throw error; // it names the one cause
      const isOutage = attempt.stage === "begin" || attempt.hasOutage || error instanceof CommitUnknown;
      throw isOutage || isTransient(error) ? retryLater(error) : error;
    } finally {
      attempt.ended.release();
    }
  }
}

/** Its parts are made on demand, because most handlers ask for none. */
function batchOf(items: Item[], attempt: Attempt): BatchAttempt {
  let attempts: HandlerAttempt[] | undefined;
  return {
    get attempts() {
      return attempts ??= items.map(({ message, number }) => ({
        message,
        number,
        get signal() {
          return attempt.signal;
        },
      }));
    },
    get signal() {
      return attempt.signal;
    },
  };
}

function faultOf(error: unknown, { ended, stage }: Attempt): Work["fault"] {
  if (error === ended.reason) return "time";
  if (error instanceof Reject) return "message";
  const isInDoubt = error instanceof RetryLater && error.cause instanceof CommitUnknown;
  return isInDoubt || isUnusable(error, stage === "begin") ? "database" : "message";
}

function receive(sections: Buffer, source: string): Message {
  return decode({ "JMSXDeliveryCount": "1", "oncemq-position": "0" }, sections, source);
}
