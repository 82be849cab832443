// A subscription that gets batches. docs/messaging/batches.md has the rules.
import type { Connection } from "./connection.js";
import { Deadline } from "./deadline.js";
import { ONWARD } from "./decide.js";
import { Reject } from "./errors.js";
import { inboxId } from "./identity.js";
import type { Message } from "./message.js";
import type { Pool } from "./pool.js";
import { AHEAD_MS, type Delivery, Receiver, type Source } from "./receiver.js";

type Headers = Record<string, string>;

/** How much a batch takes, and for how many ms it waits for that. */
export interface BatchLimits {
  size: number;
  maxBytes: number;
  wait: number;
}

/** What the receivers of one handler share. */
export interface Batching extends BatchLimits {
  /** Returns whether a message must run in a batch of one. */
  runsAlone(delivery: Delivery): boolean;
}

/** A message that has arrived. */
interface Held {
  headers: Headers;
  body: Buffer;
  /** Only messages with the same number may run together. It is 0 until their batch is split. */
  part: number;
  content?: Message | Reject;
}

/** How many messages a request still wants, and the size and first time of those that have arrived. */
interface Request {
  left: number;
  bytes: number;
  firstAt?: number;
}

/**
 * It hands its messages out in parts, oldest first, and has no request open meanwhile. So nothing can overtake a
 * message that goes back, once the held ones of its group have gone back before it.
 */
export class BatchReceiver extends Receiver {
  /** The messages that have not been handed out, and those that were last. */
  #waiting: Held[] = [];
  #current: Held[] = [];
  #parts = 0;
  /** The request for the next batch, until that is complete. */
  #request?: Request;
  #drained?: Promise<void>;
  #isDraining = false;
  /** When the waiting messages go back at the latest, because of their queue's settle-timeout. */
  #returnAt = 0;
  #timer?: NodeJS.Timeout;

  constructor(connection: Connection, source: Source, pool: Pool, handlers: number, readonly batching: Batching) {
    super(connection, source, pool, handlers, batching.maxBytes);
  }

  protected override onMessage(headers: Headers, body: Buffer): void {
    const request = this.#request;
    if (headers.browser === "end") this.#isDraining = false;
    else if (request && !this.isClosed) {
      this.#waiting.push({ headers, body, part: 0 });
      request.left--;
      request.bytes += body.length;
      request.firstAt ??= performance.now();
    }
    this.wake();
  }

  /** Asks for the next batch, unless it has done so or still has messages. */
  override ask(): void {
    if (this.#request || this.#waiting.length > 0) return;
    this.#request = { left: this.batching.size, bytes: 0 };
    this.connection.ask(this.id, false, this.batching.size);
  }

  /** Takes back the request of ask, and returns the waiting messages to their queue. It never throws. */
  override async retract(): Promise<void> {
    await this.#endRequest().catch(() => {}); // the end of the connection has returned them
    this.#release(() => true);
  }

  /** Whether the batch and its wait may have used half of the queue's settle-timeout. */
  get isOld(): boolean {
    return performance.now() > this.#returnAt;
  }

  /** Returns the first message of the next part, which has the others. It throws if the connection has ended. */
  override async next(deadline: Deadline): Promise<Delivery | undefined> {
    clearTimeout(this.#timer);
    if (this.isOld && !this.#request) this.#release(() => true);
    this.ask();
    if (this.#request) await this.#gather(this.#request, deadline);
    if (this.connection.ended.passed) throw this.connection.ended.reason;
    if (deadline.passed) return undefined;
    const [first, ...others] = this.#cut();
    if (this.#waiting.length > 0) { // behind a slow part they go back, so that another worker can have them
      const ms = Math.min(AHEAD_MS, this.#returnAt - performance.now());
      this.#timer = setTimeout(() => this.#release(() => true), Math.max(ms, 0));
    }
    return first && { ...first, others };
  }

  async #gather(request: Request, deadline: Deadline): Promise<void> {
    const { maxBytes, wait } = this.batching;
    const patience = this.settleTimeout / 4;
    while (request.firstAt === undefined && !deadline.passed) await this.change(deadline);
    const ms = (request.firstAt ?? 0) + Math.min(wait, patience) - performance.now();
    if (ms > 0) {
      await new Deadline(ms, deadline).during(async (end) => {
        while (request.left > 0 && request.bytes < maxBytes && !end.passed) await this.change(end);
      });
    }
    if (!deadline.passed) await this.#endRequest();
    this.#returnAt = performance.now() + patience;
  }

  /** Takes what is ready. It waits for the end of a drain, which would otherwise cancel the next request. */
  #endRequest(): Promise<void> {
    const drain = async () => {
      this.#isDraining = Boolean(this.#request?.left);
      if (this.#isDraining) this.connection.ask(this.id, true);
      while (this.#isDraining) await this.change();
      this.#request = undefined;
    };
    this.#drained ??= drain().finally(() => this.#drained = undefined);
    return this.#drained;
  }

  /** Takes the first messages that can run together. It rejects the very first if that cannot be decoded. */
  #cut(): Delivery[] {
    const deliveries: Delivery[] = [];
    // An inbox tells the messages with one ID apart only if each sees the rows of the one before it.
    const ids = new Set<string>();
    let bytes = 0;
    for (const held of this.#waiting) {
      const message = this.#contentOf(held);
      if (message instanceof Reject || held.part !== this.#waiting[0].part || bytes >= this.batching.maxBytes) break;
      const delivery = { receiver: this, headers: held.headers, message };
      const isAlone = this.batching.runsAlone(delivery);
      const [id] = inboxId(message).split(ONWARD, 1);
      if (ids.has(id) || isAlone && deliveries.length > 0) break;
      deliveries.push(delivery);
      if (isAlone) break;
      ids.add(id);
      bytes += held.body.length;
    }
    this.#current = this.#waiting.splice(0, Math.max(deliveries.length, 1));
    const [{ headers, content }] = this.#current;
    if (content instanceof Reject) this.refuse(headers, content);
    return deliveries;
  }

  #contentOf(held: Held): Message | Reject {
    return held.content ??= this.decode(held.headers, held.body);
  }

  /**
   * Hands the latest part out again in halves, and returns whether that was a whole batch. They are decoded anew,
   * because a handler may have changed them.
   */
  split(): boolean {
    const part = this.#current.splice(0);
    const [left, right] = [++this.#parts, ++this.#parts];
    this.#waiting.unshift(...part.map(({ headers, body }, index) =>
      ({ headers, body, part: index < part.length / 2 ? left : right })));
    return part[0].part === 0;
  }

  /** Waits until all that it has settled has taken effect, as the node answers in order. It throws as next does. */
  async confirm(): Promise<void> {
    const { connection } = this;
    this.#isDraining = true;
    await connection.request((receipt) => connection.ask(this.id, true, 1, receipt));
    while (this.#isDraining) await this.change();
  }

  /** Even a dead letter can stop its group, if a policy holds it. Only the broker knows what may go on. */
  protected override nack(headers: Headers, outcome: Headers): void {
    const [first, second] = this.#current;
    const groupOf = (held: Held) => {
      const content = this.#contentOf(held);
      return content instanceof Reject ? undefined : content.groupId ?? "";
    };
    const isExclusive = !("oncemq-may-wait" in headers); // or the cluster is too old to tell
    const group = second || isExclusive ? undefined : groupOf(first);
    if (second || !("oncemq-unordered" in headers)) {
      this.#release((held) => group === undefined || (groupOf(held) ?? group) === group);
    }
    super.nack(headers, outcome);
  }

  /** Returns waiting messages to their queue, which counts no failure. */
  #release(isChosen: (held: Held) => boolean): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const held of waiting) {
      if (isChosen(held)) super.nack(held.headers, { "oncemq-release": "true" });
      else this.#waiting.push(held);
    }
  }

  override close(ms: number): Promise<void> {
    clearTimeout(this.#timer);
    this.#waiting = [];
    return super.close(ms);
  }
}
