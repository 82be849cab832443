// Transactions.
import type { Connection, Send } from "./connection.js";
import { Deadline, LONGEST, type WaitOptions } from "./deadline.js";
import {
  BadHandler, checkOptions, describe, NAME_A_SUBSCRIPTION, OncemQError, outcomeUnknown, OutcomeUnknown, Refused, Reject,
  RetryLater, RolledBack, rolledBack, TransactionEnded, Unavailable,
} from "./errors.js";
import { Parts } from "./identity.js";
import { asMessage, type Message, type MessageFields, ORIGIN } from "./message.js";
import type { Pool } from "./pool.js";
import { checkAddress, type Delivery, Receiver, type Source } from "./receiver.js";
import { replyFailure } from "./refused-replies.js";
import { encode, MAX_SIZE } from "./sections.js";
import { holdTime, Sender } from "./sender.js";
import type { Result, Session } from "./session.js";

/** How long a commit may still take once its worker is stopping. */
const GRACE_MS = 3000;
/** How long a worker's commit waits for a full address. It is below GRACE_MS, so that a stop counts no failure. */
const WORKER_HOLD_MS = 2000;
const INBOX_IS_RUNNING = "await an inbox's handler before you use tx or return; its function must not use tx";
const RECEIVE_IS_RUNNING = "await each tx.receive before the next or the commit: end its wait with timeout or signal";

export interface ReceiveOptions extends WaitOptions {
  /** Takes only the messages that match it. */
  selector?: string;
  /** Subscribes under that name, which sets the selector. The address topic://TOPIC::NAME reads it as it is. */
  subscription?: string;
}

/** Sends and received messages that take effect together or not at all. */
export interface Transaction {
  /** The ID for Client.resolve, once a commit has been sent. */
  readonly id: string | undefined;
  /**
   * Aborts, with a RolledBack, when a running handler's message goes back to its queue, as at a settle-timeout or a
   * failover. Pass it to the handler's own calls, such as fetch. It never aborts outside consume.
   */
  readonly signal: AbortSignal;
  /** Adds a Message, or a message with that body. The client keeps it until the commit. It throws after the end. */
  send(address: string, message: unknown, fields?: MessageFields): void;
  /** Adds the reply to a request, if that wants one. It is dropped if the caller has gone. */
  reply(request: Message, message: unknown, fields?: MessageFields): void;
  /** Returns the next message, or undefined after the time-out. Pass the message to accept before the commit. */
  receive<Body = unknown>(address: string, options?: ReceiveOptions): Promise<Message<Body> | undefined>;
  /**
   * Lets the commit consume a message from receive. Without it, the commit throws TypeError: a promise cannot tell
   * whether anybody still waits for it, so only this call shows that the program has the message.
   */
  accept(message: Message): void;
  /** Commits, or throws RolledBack or OutcomeUnknown. A further call gives the same outcome, or asks for it again. */
  commit(options?: WaitOptions): Promise<void>;
  /** Rolls back, which counts a failure for each received message. It throws if the commit has been sent. */
  rollback(): Promise<void>;
}

/** What a worker gives to the transaction of a handler. */
export interface Job {
  session: Session;
  subject: Delivery;
  stopping: Deadline;
  askAhead(): void;
  /** Notes that the handler has lost its message, and goes on. */
  timeIsUp(): void;
}

/** The Transaction that a program gets, with the calls that only this package makes. */
export class Work implements Transaction {
  id: string | undefined;
  /** Whether the program has called rollback. */
  declined = false;
  /** Whether a message's own reply address has caused the rollback. */
  replyRefused = false;
  /** How many of an inbox's handlers are running for it. */
  inboxCalls = 0;
  /** Whether the handler may commit in a database even without its message. Until then it does not hang. */
  commitsElsewhere = false;
  /** What has made a batch fail: one of its messages, the database as a whole, or the end of its time. */
  fault: "message" | "database" | "time" = "message";
  /** The error of abortEarly. */
  reported?: Error;
  readonly #pool: Pool;
  readonly #job?: Job;
  readonly #parts = new Parts(encode);
  /** Passes when a commit or rollback begins. */
  readonly #ending = new Deadline();
  readonly #sends: Send[] = [];
  readonly #received: Delivery[] = [];
  readonly #unaccepted = new Set<Message[typeof ORIGIN]>();
  readonly #receivers: Receiver[] = [];
  #bytes = 0;
  #session?: Session;
  /** The end of the running receive. */
  #receiving?: Promise<unknown>;
  #result?: Promise<Result>;
  #misuse?: BadHandler;
  /** It is made on demand, because most handlers do not ask for it. */
  #loss?: AbortController;

  constructor(pool: Pool, job?: Job) {
    this.#pool = pool;
    this.#job = job;
    if (!job) return;
    this.#session = job.session;
    this.#hold(job.subject);
    this.#received.push(...job.subject.others ?? []);
    this.#receivers.push(job.subject.receiver);
  }

  /** The messages of its handler, which are several only in a batch. */
  get subjects(): Delivery[] {
    return this.#job ? [this.#job.subject, ...this.#job.subject.others ?? []] : [];
  }

  get signal(): AbortSignal {
    this.#loss ??= new AbortController();
    return this.#loss.signal;
  }

  /** Lets the worker fetch its next message. The handler's work must be done, apart from a database's commit. */
  askAhead(): void {
    this.#job?.askAhead();
  }

  /** Tells the handler that it has lost its message. */
  lose(reason: RolledBack): void {
    this.#loss ??= new AbortController();
    this.#loss.abort(reason);
  }

  /** A handler that takes its first parameter for the message would otherwise consume the queue unread. */
  get body(): never {
    return this.#refuse("a handler's parameters are (tx, message), and tx has no body");
  }

  send(address: string, message: unknown, fields?: MessageFields): void {
    this.#checkMaySend(address);
    this.#add(address, message, fields);
  }

  reply(request: Message, message: unknown, fields?: MessageFields): void {
    this.#checkMaySend(request.replyTo);
    if (!request.replyTo) return;
    const correlationId = request.correlationId ?? request.id;
    this.#add(request.replyTo, message, { ...fields, correlationId }, true);
  }

  #add(address: string, message: unknown, fields?: MessageFields, isReply = false): void {
    checkAddress(address);
    const sections = this.#pool.settings.spans.sending(address, asMessage(message, fields), (traced) =>
      this.#parts.add(address, traced, fields?.duplicateId));
    if (this.#bytes + sections.length > MAX_SIZE) throw new RangeError("a transaction can send at most 64 MiB");
    this.#bytes += sections.length;
    this.#sends.push({ address, sections, isReply });
  }

  accept(message: Message): void {
    this.#checkOpen();
    const origin = message?.[ORIGIN];
    if (this.#unaccepted.delete(origin) || this.#received.some((each) => each.message[ORIGIN] === origin)) return;
    throw new TypeError("tx.accept needs a message that this transaction has received");
  }

  #hold(delivery: Delivery): void {
    const origin = delivery.message[ORIGIN];
    if (origin) this.#parts.consumed.set(origin.id, origin);
    this.#received.push(delivery);
  }

  #checkOpen(): void {
    if (this.#ending.passed) throw new TransactionEnded("the transaction has ended: await all of its work");
  }

  /** Work that nobody awaits can swallow an error, as the loser of Promise.race does. So onError gets it too. */
  #checkMaySend(address = "the caller"): void {
    if (!this.#ending.passed) return this.#checkMayAdd();
    const error = new TransactionEnded(`nothing is sent to ${address}: the transaction has ended; await all its work`);
    this.#pool.settings.onError(error);
    throw error;
  }

  #checkMayAdd(): void {
    this.#checkOpen();
    // An inbox's function does not run again if only the broker's commit fails.
    if (this.inboxCalls > 0) this.#refuse(INBOX_IS_RUNNING);
    // A node closes the connection if it refuses an address, which would delete the subscription's backlog.
    if (this.#job?.subject.receiver.isPrivate) {
      this.#refuse("a topic's handler can use tx to send or receive only with topic://TOPIC::NAME, " +
        "or the option subscription");
    }
  }

  #refuse(why: string): never {
    this.#misuse ??= new BadHandler(why);
    throw this.#misuse;
  }

  /** Throws an earlier BadHandler again, because the program may have caught it. */
  checkUse(): void {
    if (this.#misuse && !this.#ending.passed) throw this.#misuse;
  }

  /** Throws BadHandler if a commit now would consume a message whose work is not done. */
  checkComplete(): void {
    this.checkUse();
    if (this.#ending.passed) return;
    if (this.inboxCalls > 0) this.#refuse(INBOX_IS_RUNNING);
    if (this.#receiving) this.#refuse(RECEIVE_IS_RUNNING);
    if (this.#unaccepted.size > 0) this.#refuse("pass each message of tx.receive to tx.accept before the commit");
  }

  async receive<Body>(address: string, options: ReceiveOptions = {}): Promise<Message<Body> | undefined> {
    this.#checkMayAdd();
    checkAddress(address);
    checkOptions(options, ["timeout", "signal", "selector", "subscription"]);
    const { selector, subscription, ...wait } = options;
    if (this.#receiving) this.#refuse(RECEIVE_IS_RUNNING);
    const message = this.#pool.deadline(wait, this.#ending).during((deadline) =>
      this.#receive({ address, selector, subscription }, deadline, wait.signal));
    this.#receiving = message.catch(() => {});
    await this.#receiving;
    this.#receiving = undefined;
    return message as Promise<Message<Body> | undefined>;
  }

  async #receive(source: Source, deadline: Deadline, signal?: AbortSignal): Promise<Message | undefined> {
    for (;;) {
      const receiver = await this.#pool.deadline({ signal }, this.#ending).during((limit) => this.#open(source, limit));
      if (receiver.isPrivate) {
        this.#refuse(`the topic ${source.address} keeps no messages between transactions: ${NAME_A_SUBSCRIPTION}`);
      }
      let delivery;
      try {
        delivery = await receiver.next(deadline) ?? await receiver.drain();
      } catch (error) {
        if (error instanceof Unavailable) continue;
        throw error;
      }
      // Nobody may be waiting for the message any more, so it must not be consumed.
      if (delivery && (this.#ending.passed || signal?.aborted)) receiver.giveBack(delivery.headers);
      signal?.throwIfAborted();
      this.#checkOpen();
      if (!delivery) return undefined;
      this.#hold(delivery);
      this.#unaccepted.add(delivery.message[ORIGIN]);
      return delivery.message;
    }
  }

  /** Returns a receiver on the connection that has the transaction's other messages. */
  async #open(source: Source, deadline: Deadline): Promise<Receiver> {
    const open = async (connection: Connection) => {
      const known = this.#receivers.find((each) =>
        each.connection === connection && JSON.stringify(each.source) === JSON.stringify(source));
      const receiver = known ?? new Receiver(connection, source, this.#pool);
      if (!known) this.#receivers.push(receiver);
      await receiver.ready;
      return receiver;
    };
    const connection = this.#received[0]?.receiver.connection;
    if (connection?.ended.passed) throw rolledBack(connection.ended.reason);
    this.#session ??= this.#pool.take();
    try {
      return await (connection ? deadline.race(open(connection)) : this.#session.run(deadline, open));
    } catch (error) {
      if (!(error instanceof Refused)) this.#checkOpen();
      throw error;
    }
  }

  async commit(options: WaitOptions = {}): Promise<void> {
    this.checkComplete();
    const earlier = this.#result;
    const result = await (earlier ? this.askAgain(options) : this.finish(options));
    if (result !== "committed") throw result;
  }

  /** Commits unless it has ended, and returns the result. With askNext, the worker's next message comes with that. */
  finish(options: WaitOptions = {}, askNext = false): Promise<Result> {
    if (this.#result) return this.#result;
    const deadline = this.#pool.deadline(options);
    const cancel = this.#job?.stopping.onPassed(() => deadline.passIn(GRACE_MS));
    return this.#end(() => deadline.during(() => this.#commit(deadline, askNext)).finally(cancel));
  }

  async #commit(deadline: Deadline, askNext: boolean): Promise<Result> {
    const connection = this.#received[0]?.receiver.connection;
    if (!connection || !this.#session) {
      if (this.#sends.length === 0) return "committed";
      await this.#release(); // at the connection limit, the sender needs that session
      const { id, result } = await new Sender(this.#pool).add(this.#sends, deadline);
      this.id = id;
      return result;
    }
    if (connection.ended.passed) return rolledBack(connection.ended.reason);
    if (deadline.passed) return this.#giveBack(rolledBack(deadline.reason));
    const limits = this.#receivers.map(({ settleTimeout }) => settleTimeout / 4);
    const waitMs = Math.min(holdTime(deadline.left()), this.#job ? WORKER_HOLD_MS : LONGEST, ...limits);
    this.id = connection.nextId();
    const answer = connection.commit(this.id, this.#sends, this.#received.map(({ headers }) => headers), waitMs);
    if (askNext) this.#job?.subject.receiver.ask();
    const result = await this.#session.outcome(connection, this.id, answer, deadline);
    for (const delivery of this.#received) {
      const failure = this.#blame(delivery, result);
      if (failure) this.#pool.refusedReplies.note(delivery, failure);
    }
    return result;
  }

  #blame(delivery: Delivery, error: unknown): Error | undefined {
    const failure = replyFailure(delivery, error);
    if (failure) this.replyRefused = true;
    return failure;
  }

  /** Returns the result of a transaction that has ended. If that is unknown, it asks the broker. */
  async askAgain(options: WaitOptions, until?: Deadline, session?: Session): Promise<Result> {
    const result = await this.finish();
    if (!(result instanceof OutcomeUnknown)) return result;
    const deadline = this.#pool.deadline(options, until);
    try {
      const committed = await this.#pool.isCommitted(result.id, deadline, session);
      if (!committed) this.#parts.undo();
      this.#result = Promise.resolve(committed ? "committed" : rolledBack(result.cause));
      return await this.#result;
    } catch (error) {
      return outcomeUnknown(result.id, error);
    } finally {
      deadline.release();
    }
  }

  async rollback(): Promise<void> {
    this.declined ||= !this.#result;
    const result = await this.abort(new Error("rolled back by the application"));
    if (result === "committed") throw new OncemQError("the transaction cannot be rolled back: it is committed");
    if (result instanceof OutcomeUnknown) throw result;
  }

  /** Rolls back because of an error, unless it has ended. Returns the result. */
  abort(error: unknown): Promise<Result> {
    const failure = error instanceof Error ? error : new Error(describe(error));
    return this.#result ??
      this.#end(() => this.#giveBack(rolledBack(error), error instanceof BadHandler ? undefined : failure));
  }

  /** Rolls back and reports that, while the handler goes on. The handler then throws the same error. */
  async abortEarly(error: Error): Promise<void> {
    this.commitsElsewhere = false;
    this.reported = error;
    this.#job?.timeIsUp();
    await this.abort(error);
    this.#pool.settings.onError(error);
  }

  #giveBack(result: RolledBack, failure?: Error): RolledBack {
    if (failure && this.#job?.subject.others?.length) return this.#giveBackBatch(result, failure);
    for (const delivery of this.#received) {
      // A Reject does not say which of several messages is bad.
      const spared = failure instanceof Reject && delivery !== this.#job?.subject && this.#received.length > 1;
      const own = spared ? new Error(failure.message) : this.#blame(delivery, failure);
      delivery.receiver.giveBack(delivery.headers, own ?? failure);
    }
    return result;
  }

  /** It counts no failure. A message that goes back with a reason comes alone, as all must after the time limit. */
  #giveBackBatch(result: RolledBack, failure: Error): RolledBack {
    const reason = failure instanceof RetryLater ? failure : new RetryLater(`its batch: ${describe(failure)}`);
    for (const [index, { receiver, headers }] of this.#received.entries()) {
      receiver.giveBack(headers, index === 0 || this.fault === "time" ? reason : undefined);
    }
    return result;
  }

  #end(decide: () => Result | Promise<Result>): Promise<Result> {
    this.#ending.pass("the transaction has ended");
    this.#result = this.#decideAndRelease(decide);
    return this.#result;
  }

  async #decideAndRelease(decide: () => Result | Promise<Result>): Promise<Result> {
    await this.#receiving;
    const result = await decide();
    if (result instanceof RolledBack) this.#parts.undo();
    await this.#release();
    this.#sends.length = 0;
    this.#received.length = 0;
    return result;
  }

  /** Gives up the receivers and the session, except those of its worker. */
  async #release(): Promise<void> {
    const own = this.#receivers.splice(this.#job ? 1 : 0);
    await Promise.all(own.map((receiver) => receiver.close(this.#pool.settings.silence)));
    if (this.#session && !this.#job) this.#pool.putBack(this.#session);
    this.#session = undefined;
  }
}
