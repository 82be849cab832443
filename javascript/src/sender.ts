// Commits that only send. They can be repeated, so they outlast a failover.
import type { Connection, Send } from "./connection.js";
import { backOff, Deadline } from "./deadline.js";
import { FORCED, FULL, HELD_BACK, NOT_FOUND, outcomeUnknown, RolledBack, rolledBack, UNAUTHORIZED } from "./errors.js";
import type { Pool } from "./pool.js";
import type { Result, Session } from "./session.js";

/** The refusals that any message for the address would meet. */
const OF_ADDRESS = [NOT_FOUND, UNAUTHORIZED, "amqp:not-allowed"];
const BATCH_CALLS = 256;
const BATCH_BYTES = 256 << 10;
/** The longest that one attempt waits for a full address. It then lets other addresses have its connection. */
const HOLD_MS = 5000;
/** The time before a deadline that is kept for learning that a send to a full address is rolled back. */
const RESERVE_MS = 1000;

/** Returns how long a commit may wait for a full address, if it has leftMs in all. */
export function holdTime(leftMs: number): number {
  return Math.max(leftMs - RESERVE_MS, leftMs / 2);
}

/** The result of a call, and the ID of its last attempt. */
export interface Sent {
  result: Result;
  id?: string;
}

interface Call {
  sends: Send[];
  bytes: number;
  deadline: Deadline;
  id?: string;
  /** Set from before its commit is written until the outcome is known. */
  inDoubtOn?: Connection;
  finish: (result: Result) => void;
}

/** Commits calls in their order. Those that arrive during one commit share the next. */
export class Sender {
  readonly #calls = new Set<Call>();
  /** Passes when no call is left. The sender takes no more then. */
  readonly done = new Deadline();
  /** It is halved to find the call that the broker refuses. */
  #batchCalls = BATCH_CALLS;
  #setbacks = 0;

  constructor(readonly pool: Pool) {
    queueMicrotask(() => void this.#run());
  }

  /** Stores all of the sends once, or none. It never throws. */
  add(sends: Send[], deadline: Deadline): Promise<Sent> {
    return new Promise((resolve) => {
      const call: Call = {
        sends,
        bytes: sends.reduce((sum, { sections }) => sum + sections.length, 0),
        deadline,
        finish: (result) => {
          this.#calls.delete(call);
          if (this.#calls.size === 0) this.done.pass("no call is left");
          resolve({ result, id: call.id });
        },
      };
      this.#calls.add(call);
      deadline.onPassed(() => this.#giveUp(call));
    });
  }

  #giveUp(call: Call): void {
    if (!this.#calls.has(call)) return;
    const reason = this.pool.explain(call.deadline.reason);
    if (!call.inDoubtOn || !call.id) return call.finish(rolledBack(reason));
    call.inDoubtOn.doubts++; // even if the other calls of its commit learn the outcome
    call.finish(outcomeUnknown(call.id, reason));
  }

  async #run(): Promise<void> {
    while (!this.done.passed) {
      try {
        // The calls finish once the session is back, so that a caller's next send finds it.
        this.#settle(...await this.pool.borrow(this.done, (session) => this.#attempt(session)));
      } catch (error) { // there is no connection, so nothing was written
        for (const call of this.#calls) call.finish(rolledBack(error));
      }
      if (this.#setbacks > 1) await this.done.sleep(backOff(this.#setbacks - 1, 1000));
    }
  }

  async #attempt(session: Session): Promise<[Call[], Result]> {
    const connection = await session.connect(this.done);
    const batch = this.#nextBatch();
    const id = connection.nextId();
    for (const call of batch) {
      call.id = id;
      call.inDoubtOn = connection;
    }
    const waitMs = Math.min(HOLD_MS, ...batch.map(({ deadline }) => holdTime(deadline.left())));
    const answer = connection.commit(id, batch.flatMap(({ sends }) => sends), [], waitMs);
    return [batch, await session.outcome(connection, id, answer, this.done)];
  }

  #nextBatch(): Call[] {
    const batch: Call[] = [];
    let bytes = 0;
    for (const call of this.#calls) {
      bytes += call.bytes;
      if (batch.length === this.#batchCalls || batch.length > 0 && bytes > BATCH_BYTES) break;
      batch.push(call);
    }
    return batch;
  }

  /** Finishes the calls that a result is final for. The others are repeated under a new ID. */
  #settle(batch: Call[], result: Result): void {
    const condition = result instanceof RolledBack ? result.condition : "";
    let final = batch;
    for (const call of batch) call.inDoubtOn = undefined;
    this.#setbacks = condition === FORCED ? this.#setbacks + 1 : 0;
    if (!condition) {
      this.#batchCalls = Math.min(2 * this.#batchCalls, BATCH_CALLS);
    } else if (condition === FORCED) {
      final = [];
    } else if (condition === HELD_BACK) {
      this.#batchCalls = 1; // a transaction takes no space until it commits, so a large one would overfill the address
      final = [...this.#calls].filter(({ deadline }) => deadline.left() <= RESERVE_MS);
    } else if (batch.length > 1 && !OF_ADDRESS.includes(condition)) {
      this.#batchCalls = batch.length >> 1;
      final = [];
    } else if (condition === FULL) { // each further refusal would cost a connection
      final = [...this.#calls].filter(({ bytes }) => bytes >= batch[0]?.bytes);
    }
    for (const call of final) call.finish(result);
  }
}
