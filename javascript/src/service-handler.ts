// One handler of a service, and what its errors mean for a message.
import { Deadline } from "./deadline.js";
import { BadHandler, CommitUnknown, isBlameless, Reject } from "./errors.js";
import { type Inbox, retryLater } from "./inbox.js";
import { orReject, readJson } from "./json.js";
import type { Message } from "./message.js";
import type { Outbox } from "./outbox.js";
import { WorkIds } from "./outbox-ids.js";
import { decode, encode } from "./sections.js";
import { Attempt, type OpenTransaction, type Rules, type Transact } from "./service-attempt.js";
import { isOwnTimeout, isTransient } from "./sql-errors.js";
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

/** What a message would have led to. */
export interface DeliveryResult {
  /** After "failed" and "retry" the message would come again, and only the first counts a failure. */
  outcome: "committed" | "failed" | "retry" | "rejected";
  /** What was thrown, unless the handler has committed. */
  error?: unknown;
  /** The messages that have committed, in their order. Each has its address as it was written. */
  sent: Message[];
}

interface Definition extends Rules {
  call: (tx: never, value: never, message: Message, attempt: HandlerAttempt) => unknown;
  parse?: (message: Message) => unknown;
  records: Inbox;
  transact: Transact;
  /** It passes when a stop's grace ends. */
  halted: Deadline;
}

/** Runs the service's own statements around the handler's call. */
type Frame = (open: OpenTransaction, call: () => Promise<void>) => Promise<void>;

export class ServiceHandler {
  /** Whether all its workers have subscribed. */
  isAttached = false;

  constructor(readonly definition: Definition, readonly inbox: string, readonly concurrency?: number) {}

  /** Handles a delivery. After an early end the message goes back, but the handler keeps its worker. */
  async handle(tx: Work, message: Message): Promise<void> {
    const { records, halted } = this.definition;
    const entry = records.entryOf(message);
    const attempt = new Attempt(halted, this.definition);
    attempt.opening = () => entry.opening();
    attempt.ids = new WorkIds(entry, message.redelivered);
    tx.commitsElsewhere = true; // if the message is lost, the redelivery finds the inbox's row
    try {
      await this.#run(attempt, message, tx.attempt, (open, call) => records.once(open.query, entry, async () => {
        await call();
        if (!attempt.ended.passed) tx.askAhead(); // otherwise the worker has gone on
      }));
    } catch (error) {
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
    const attempt = new Attempt(this.definition.halted, this.definition);
    const rows = attempt.rows = new Map<Buffer, string>();
    const sent: Message[] = [];
    try {
      await this.#run(attempt, message, 1, async ({ query }, call) => {
        await call();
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

  async #run(attempt: Attempt, message: Message, number: number, frame: Frame): Promise<void> {
    const { call, parse, transact, timeout } = this.definition;
    const patience = Math.max(timeout, SILENCE_MS); // for the inbox's statements, and for the commit
    const known = {
      message,
      number,
      get signal() {
        return attempt.signal;
      },
    };
    try {
      const value = parse ? orReject("the message does not parse", () => parse(message)) : readJson(message);
      await attempt.run(transact, (open) => {
        attempt.limit(patience);
        return frame(open, async () => {
          attempt.limit(timeout);
          await attempt.call(open, (tx) => call(tx, value as never, message, known));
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

function receive(sections: Buffer, source: string): Message {
  return decode({ "JMSXDeliveryCount": "1", "oncemq-position": "0" }, sections, source);
}
