// The loop of consume.
import { backOff, Deadline, LONGEST } from "./deadline.js";
import { nameOf } from "./decide.js";
import {
  BadHandler, checkResult, describe, ENVIRONMENTAL, FULL, isBlameless, lost, NAME_A_SUBSCRIPTION, OutcomeExpired,
  OutcomeUnknown, Refused, Reject, RetryLater, RolledBack, rolledBack, UNAUTHORIZED, Unavailable,
} from "./errors.js";
import type { Message } from "./message.js";
import type { Pool } from "./pool.js";
import { type Delivery, Receiver, type Source } from "./receiver.js";
import { brokerDelay, LONGEST_PAUSE_MS, mayBePassed, namedDelay, REMEMBERED_RETRIES, serialAttempt } from "./retry.js";
import { RECHECK_MS, type Running, STILL_HANDLED } from "./running.js";
import type { Session } from "./session.js";
import { StalledCallers, TEMPORARY_ID } from "./stalled.js";
import { type Transaction, Work } from "./transaction.js";

/** An exclusive queue sends the same request again. */
const BYPASS_PAUSE_MS = 100;
/** How many serial groups in a row may begin to wait before a worker concludes that every message fails. */
const FEW_GROUPS = 20;
/** Its pause after each further one. If it grew, a batch of failing groups would hold up the others for minutes. */
const GROUP_PAUSE_MS = 100;
/** How long a message may wait for the database's commit of the one before it. Another worker can then have it. */
const AHEAD_MS = 2000;
/** Above this utilization of the event loop, asking ahead fills no idle time, and only costs a write of its own. */
const BUSY = 0.95;

/** Handles one message. It may be async, and must await all of its work. */
export type Handler<Body = unknown> = (tx: Transaction, message: Message<Body>) => unknown;

/** What the workers of one call of consume share. */
export interface Task {
  source: Source;
  handler: Handler;
  concurrency: number;
  durable: boolean;
  stopping: Deadline;
  onSubscribed: () => unknown;
  /** How many of them have ever subscribed. */
  subscribed: number;
  running: Running;
}

/**
 * Handles one message after the other.
 *
 * A message whose error was not its fault returns to the head of its queue at once. If the worker gets it again too
 * soon, it holds it until it is due. If workers paused without it, each in turn would take that message and pause, and
 * none would reach the others. After RetryAfter or in a serial group, the message waits in the broker instead.
 */
export class Worker {
  readonly #session: Session;
  readonly #report: (error: Error) => void;
  /** By the position of a message. */
  readonly #retries = new Map<string, { attempts: number; due: number }>();
  readonly #callers = new StalledCallers();
  /** Refusals, and different messages to retry, in a row. */
  #setbacks = 0;
  /** The same for messages of serial groups. */
  #waitingGroups = 0;
  /** The broker's commit that the latest handler has not waited for. The session serves nothing else until its end. */
  #earlier?: Promise<void>;
  /** Whether a handler has asked ahead, as only a service's do. The first is judged by the whole process so far. */
  #asksAhead = false;
  #hasSubscribed = false;
  #lastBypassed = "";
  /** Whether it asks for a topic. It gives that up if the name is that of a queue. */
  #wantsTopic: boolean;

  constructor(readonly pool: Pool, readonly task: Task) {
    this.#session = pool.keep();
    this.#report = pool.settings.onError;
    const { source: { address }, durable, concurrency } = task;
    this.#wantsTopic = !durable && concurrency === 1 && nameOf(address) === address;
  }

  /** Works until the task stops. It throws if trying again cannot help. */
  async run(): Promise<void> {
    try {
      while (!this.task.stopping.passed) await this.#subscribe().catch((error) => this.#recover(error));
    } finally {
      this.pool.putBack(this.#session);
    }
  }

  async #recover(error: unknown): Promise<void> {
    if (this.#wantsTopic && error instanceof Refused && !ENVIRONMENTAL.has(error.condition)) this.#wantsTopic = false;
    else if (error instanceof Refused && this.#mayPass(error.condition)) this.#report(error);
    else if (!(error instanceof Unavailable) && error !== this.task.stopping.reason) throw error;
    await this.#noteSetback();
  }

  /** A queue that is missing at the start is probably a typo. One that is deleted later may come back. */
  #mayPass(condition: string): boolean {
    return condition === FULL || this.#hasSubscribed && condition !== UNAUTHORIZED && ENVIRONMENTAL.has(condition);
  }

  async #noteSetback(): Promise<void> {
    this.#setbacks++;
    if (this.#setbacks > 1) await this.task.stopping.sleep(backOff(this.#setbacks - 1, LONGEST_PAUSE_MS));
  }

  /** Handles the messages of one connection. */
  async #subscribe(): Promise<void> {
    const { source, concurrency, durable, stopping } = this.task;
    const connection = await this.#session.connect(stopping);
    const receiver = new Receiver(connection, this.#wantsTopic ? { ...source, isTopic: true } : source, this.pool);
    try {
      await stopping.race(receiver.ready);
      if (receiver.isPrivate && durable) {
        throw new TypeError(`a failover would lose messages of the topic ${source.address}: ${NAME_A_SUBSCRIPTION}, ` +
          "or, outside a service, allow that with durable: false");
      }
      if (receiver.isPrivate && concurrency > 1) {
        throw new TypeError(`each handler would get every message of ${source.address}: ${NAME_A_SUBSCRIPTION}`);
      }
      if (receiver.isPrivate && this.#hasSubscribed) {
        this.#report(lost(`messages of the topic ${source.address} may have been missed: ${NAME_A_SUBSCRIPTION}`));
      }
      this.#noteSubscribed();
      if (this.#retries.size === 0) this.#setbacks = 0;
      while (!stopping.passed && !connection.ended.passed && (this.#earlier || connection.doubts === 0)) {
        const delivery = await receiver.next(stopping).catch((error) => {
          if (error instanceof Refused) this.#report(error); // the next subscription shows whether it is final
        });
        if (delivery && !stopping.passed) await this.#take(delivery);
      }
    } finally {
      await this.#earlier;
      await receiver.close(this.pool.settings.silence);
    }
  }

  #noteSubscribed(): void {
    if (this.#hasSubscribed) return;
    const { task } = this;
    this.#hasSubscribed = true;
    task.subscribed++;
    if (task.subscribed === task.concurrency) Promise.resolve().then(task.onSubscribed).catch(this.#report);
  }

  async #take(delivery: Delivery): Promise<void> {
    const { receiver, headers, message } = delivery;
    const replyTo = typeof message.replyTo === "string" ? message.replyTo : "";
    if (replyTo && this.#callers.has(replyTo)) return this.#leaveCaller(delivery, replyTo);
    const earlier = this.task.running.find(delivery);
    if (earlier?.tx.commitsElsewhere) return this.#awaitCommit(delivery);
    if (earlier?.hangs) {
      const failure = new Error(STILL_HANDLED);
      receiver.giveBack(headers, failure);
      return this.#report(failure);
    }
    if (earlier && mayBePassed(headers)) return receiver.postpone(headers, RECHECK_MS, STILL_HANDLED);
    const key = headers["oncemq-position"];
    const { attempts = 0, due = 0 } = this.#retries.get(key) ?? {};
    const early = earlier ? RECHECK_MS : due - performance.now();
    if (early > 1 && serialAttempt(headers) > 0) { // as after a refused commit, which can name no delay
      this.#retries.delete(key);
      return receiver.postpone(headers, early);
    }
    if (early > 1) {
      await this.task.stopping.sleep(Math.min(early, receiver.settleTimeout / 4, LONGEST));
      receiver.giveBack(headers); // the broker checks whether it has expired meanwhile
      return;
    }
    this.#retries.delete(key);
    await this.#handle(delivery, replyTo, serialAttempt(headers) || attempts + 1);
  }

  /** Holds a redelivery while its earlier handler may still commit. The broker would send it again and again. */
  async #awaitCommit(delivery: Delivery): Promise<void> {
    const { receiver, headers } = delivery;
    const { running, stopping } = this.task;
    const hold = new Deadline(receiver.settleTimeout / 4, stopping, receiver.connection.ended);
    while (running.find(delivery)?.tx.commitsElsewhere && !hold.passed) await hold.sleep(RECHECK_MS);
    hold.release();
    receiver.giveBack(headers);
  }

  /** Plans the next attempt, unless the broker does. If every message fails, the worker slows down. */
  async #retryLater({ headers }: Delivery, error: Error, attempts: number): Promise<void> {
    const named = namedDelay(error);
    const due = performance.now() + (named || backOff(attempts - 1, LONGEST_PAUSE_MS));
    if (brokerDelay(headers, error) === 0) this.#retries.set(headers["oncemq-position"], { attempts, due });
    const [oldest] = this.#retries.keys();
    if (this.#retries.size > REMEMBERED_RETRIES) this.#retries.delete(oldest);
    if (attempts > 1 || named > 0) return;
    if (serialAttempt(headers) === 0) return this.#noteSetback();
    this.#waitingGroups++;
    if (this.#waitingGroups > FEW_GROUPS) await this.task.stopping.sleep(GROUP_PAUSE_MS);
  }

  /** Rejects or bypasses a request whose reply address stays full. */
  async #leaveCaller({ receiver, headers }: Delivery, replyTo: string): Promise<void> {
    this.#setbacks = 0;
    if (TEMPORARY_ID.test(replyTo)) {
      const rejection = new Reject(`the caller reads no replies: ${replyTo} stays full`);
      receiver.giveBack(headers, rejection);
      this.#report(rejection);
    } else {
      const pause = Math.min(BYPASS_PAUSE_MS, receiver.settleTimeout / 4);
      if (replyTo === this.#lastBypassed) await this.task.stopping.sleep(pause);
      this.#lastBypassed = replyTo;
      receiver.bypassCaller(headers);
    }
  }

  /**
   * Runs the handler, and ends its transaction. After askAhead, the next message need not wait for the broker's commit:
   * the work is in the database, so even a redelivery cannot change the order.
   */
  async #handle(subject: Delivery, replyTo: string, attempts: number): Promise<void> {
    const { stopping } = this.task;
    const { receiver } = subject;
    let timer: NodeJS.Timeout | undefined;
    let retracted: Promise<void> | undefined;
    const began = this.#asksAhead ? performance.eventLoopUtilization() : undefined;
    const askAhead = () => {
      this.#asksAhead = true;
      if (stopping.passed || receiver.connection.ended.passed) return;
      if (performance.eventLoopUtilization(began).utilization > BUSY) return;
      receiver.ask();
      timer = setTimeout(() => retracted = receiver.retract(), Math.min(AHEAD_MS, receiver.settleTimeout / 4));
    };
    const tx = new Work(this.pool, { session: this.#session, subject, stopping, askAhead });
    let failure: Error | undefined;
    try {
      checkResult(await this.#call(tx, subject));
      tx.checkComplete();
    } catch (error) {
      failure = this.#failureOf(error);
      if (timer) retracted ??= receiver.retract(); // the next message must not overtake this one
    }
    clearTimeout(timer);
    if (retracted || this.#earlier) await Promise.all([retracted, this.#earlier]);
    if (failure) await tx.abort(failure);
    if (failure instanceof BadHandler) throw failure;
    if (failure && failure !== tx.reported) this.#report(failure);
    const finished = this.#finish(tx, replyTo, !timer, failure).then((error) => {
      if (error) return this.#retryLater(subject, error, attempts);
      this.#setbacks = 0;
      this.#waitingGroups = 0;
    });
    if (!timer || failure) return finished;
    this.#earlier = finished.catch(this.#report).finally(() => this.#earlier = undefined);
  }

  /** Returns the error if the message must be retried after a pause. */
  async #finish(tx: Work, replyTo: string, asksNext: boolean, failure?: Error): Promise<Error | undefined> {
    const { stopping } = this.task;
    let result = await tx.finish({}, asksNext && !stopping.passed);
    while (result instanceof OutcomeUnknown && !(result instanceof OutcomeExpired) && !stopping.passed) {
      if (result !== failure) this.#report(result);
      await stopping.sleep(1000);
      result = await tx.askAgain({}, stopping, this.#session);
    }
    if (this.task.concurrency > 1 || TEMPORARY_ID.test(replyTo)) this.#callers.note(replyTo, result);
    if (result === "committed" || tx.declined) return undefined;
    if (!failure) this.#report(result);
    if (!tx.replyRefused && isBlameless(failure ?? result)) return failure ?? result;
    return undefined;
  }

  /** Calls the handler. That may never return, so the loss of its message is reported at once. */
  async #call(tx: Work, delivery: Delivery): Promise<unknown> {
    const { receiver, message } = delivery;
    const { ended } = receiver.connection;
    const call = this.task.running.begin(delivery, tx);
    const cancel = ended.onPassed(() => {
      if (tx.id) return; // a commit reports its own outcome
      const cause = ended.reason;
      tx.lose(rolledBack(cause));
      if (!(cause instanceof Refused)) return; // the session reports a lost connection
      call.timeIsUp();
      const text = `a handler of ${receiver.source.address} still runs, but has lost its message: ${cause.message}`;
      this.#report(new RolledBack(text, { cause, condition: cause.condition }));
    });
    try {
      return await this.task.handler(tx, message);
    } finally {
      cancel();
      call.end();
    }
  }

  #failureOf(error: unknown): Error {
    const { passed, reason } = this.task.stopping;
    // The handler has passed the signal of consume on to a call of its own.
    if (passed && (error === reason || error instanceof Error && error.cause === reason)) {
      return new RetryLater("the handler was aborted by a shutdown", { cause: error });
    }
    return error instanceof Error ? error : new Error(describe(error), { cause: error });
  }
}
