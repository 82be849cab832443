// The loop of consume.
import { backOff, type Deadline, LONGEST } from "./deadline.js";
import { nameOf } from "./decide.js";
import {
  BadHandler, checkResult, describe, ENVIRONMENTAL, FULL, isBlameless, lost, NAME_A_SUBSCRIPTION, OncemQError,
  OutcomeExpired, OutcomeUnknown, Refused, Reject, RetryAfter, RetryLater, RolledBack, rolledBack, UNAUTHORIZED,
  Unavailable,
} from "./errors.js";
import type { Message } from "./message.js";
import type { Pool } from "./pool.js";
import { AHEAD_MS, type Delivery, Receiver, type Source } from "./receiver.js";
import { type BatchLimits, BatchReceiver } from "./receiver-batch.js";
import { LONGEST_PAUSE_MS, mayWait, type Retries } from "./retry.js";
import { type Call, RECHECK_MS, type Running, STILL_HANDLED } from "./running.js";
import type { Session } from "./session.js";
import { StalledCallers, TEMPORARY_ID } from "./stalled.js";
import { type Transaction, Work } from "./transaction.js";

/** An exclusive queue sends the same request again. */
const BYPASS_PAUSE_MS = 100;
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
  retries: Retries;
  /** With them, the handler's transaction has a batch of messages. */
  limits?: BatchLimits;
}

/**
 * Handles one message after the other.
 *
 * A message whose error counts no failure waits in the broker. If it must keep its place, it returns to the head of its
 * queue at once instead, and the worker that gets it too soon holds it. If workers paused without it, each in turn
 * would take that message and pause, and none would reach the others.
 */
export class Worker {
  readonly #session: Session;
  readonly #report: (error: Error) => void;
  readonly #callers = new StalledCallers();
  /** Failed subscriptions in a row. */
  #setbacks = 0;
  /** That of the latest handler. */
  #running?: Call;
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
    this.#setbacks++;
    if (this.#setbacks > 1) await this.task.stopping.sleep(backOff(this.#setbacks - 1, LONGEST_PAUSE_MS));
  }

  /** A queue that is missing at the start is probably a typo. One that is deleted later may come back. */
  #mayPass(condition: string): boolean {
    return condition === FULL || this.#hasSubscribed && condition !== UNAUTHORIZED && ENVIRONMENTAL.has(condition);
  }

  /** Handles the messages of one connection. */
  async #subscribe(): Promise<void> {
    const { source, concurrency, durable, stopping, limits, retries, running } = this.task;
    const connection = await this.#session.connect(stopping);
    const wanted = this.#wantsTopic ? { ...source, isTopic: true } : source;
    const runsAlone = (each: Delivery) => retries.hasFailed(each.headers, each.message) || Boolean(running.find(each));
    const receiver = limits ?
      new BatchReceiver(connection, wanted, this.pool, retries.handlers, { ...limits, runsAlone }) :
      new Receiver(connection, wanted, this.pool, concurrency);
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
      this.#setbacks = 0;
      while (!stopping.passed && !connection.ended.passed && (this.#earlier || connection.doubts === 0)) {
        const delivery = await receiver.next(stopping).catch((error) => {
          if (error instanceof Refused) this.#report(error); // the next subscription shows whether it is final
        });
        if (delivery && !stopping.passed) await this.#take(delivery);
        if (receiver.isClosed) return;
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
    if (receiver instanceof BatchReceiver && message.deliveryCount > 0) {
      // A crash counts against the oldest message that the broker takes to be out.
      await this.#earlier;
      const isConfirmed = await receiver.confirm().then(() => true, () => false);
      if (!isConfirmed || this.task.stopping.passed) return;
    }
    const earlier = this.task.running.find(delivery);
    if (earlier?.takesBlame()) {
      const failure = new Error(STILL_HANDLED);
      receiver.giveBack(headers, failure);
      return this.#report(failure);
    }
    const { ms, reason } = earlier ? { ms: RECHECK_MS, reason: STILL_HANDLED } : this.task.retries.remaining(headers);
    if (ms <= 1) return this.#handle(delivery, replyTo);
    if (mayWait(headers, receiver.handlers)) return receiver.postpone(headers, ms, reason);
    await this.task.stopping.sleep(Math.min(ms, receiver.settleTimeout / 4, LONGEST));
    receiver.giveBack(headers); // the broker checks whether it has expired meanwhile
  }

  /** Rejects or bypasses a request whose reply address stays full. */
  async #leaveCaller({ receiver, headers }: Delivery, replyTo: string): Promise<void> {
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
  async #handle(subject: Delivery, replyTo: string): Promise<void> {
    const { stopping, retries } = this.task;
    const { receiver, headers, others = [] } = subject;
    let timer: NodeJS.Timeout | undefined;
    let retracted: Promise<void> | undefined;
    const began = this.#asksAhead ? performance.eventLoopUtilization() : undefined;
    const askAhead = () => {
      this.#asksAhead = true;
      if (stopping.passed || receiver.connection.ended.passed) return;
      if (others.length === 0 && performance.eventLoopUtilization(began).utilization > BUSY) return;
      receiver.ask();
      timer = setTimeout(() => retracted = receiver.retract(), Math.min(AHEAD_MS, receiver.settleTimeout / 4));
    };
    const timeIsUp = () => this.#running?.timeIsUp();
    const tx = new Work(this.pool, { session: this.#session, subject, stopping, askAhead, timeIsUp });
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
    const mustSplit = others.length > 0 && tx.fault === "message" && !(failure instanceof BadHandler);
    if (failure && mustSplit && receiver instanceof BatchReceiver) {
      if (!receiver.isOld) return this.#split(receiver, failure);
      tx.fault = "time"; // its halves would be released, and the search would begin again, for ever
      failure = new RetryLater(`the queue's settle-timeout leaves no time to split its batch: ${describe(failure)}`);
    }
    if (failure) await tx.abort(failure);
    if (failure instanceof BadHandler) throw failure;
    if (failure && failure !== tx.reported) this.#report(failure);
    const finished = this.#finish(tx, replyTo, !timer, failure).then((error) => {
      if (!error) return retries.noteProgress(headers);
      const brake = retries.plan(headers, error, receiver.hasPostponed(headers));
      return brake > 0 ? stopping.sleep(brake) : undefined;
    });
    if (!timer || failure) return finished;
    this.#earlier = finished.catch(this.#report).finally(() => this.#earlier = undefined);
  }

  /** The first error of a search is reported, because no single message may turn out to have it. */
  #split(receiver: BatchReceiver, cause: Error): void {
    if (!receiver.split() || cause instanceof RetryAfter) return;
    const text = `a batch of ${receiver.source.address} has failed, and runs again in parts: ${describe(cause)}`;
    this.#report(new OncemQError(text, { cause }));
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
    // Once its message is back, the consumer of a handler that hangs may still own a group or an exclusive queue.
    const call = this.task.running.begin(delivery, tx, () => tx.reported && receiver.close(this.pool.settings.silence));
    this.#running = call;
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
