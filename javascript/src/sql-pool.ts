// Connections of a pg.Pool, any of which may have been lost or have fallen silent.
import type { EventEmitter } from "node:events";
import type { DatabasePool, PoolClient } from "./database.js";
import { Deadline } from "./deadline.js";
import { RetryLater } from "./errors.js";
import { Batch } from "./sql-batch.js";

/** How long this package waits for a database that has no reason to be slow. */
export const SILENCE_MS = 30_000;

export const READ_ONLY = "25006";

/** Waits for the database. It throws Unavailable after ms, or the reason of stopping. */
export function limited<T>(answer: Promise<T>, ms = SILENCE_MS, stopping?: Deadline): Promise<T> {
  return new Deadline(ms, stopping).during((deadline) => deadline.race(answer));
}

/** A connection that its holder must give back. */
export class Loan {
  isLost = false;
  readonly batch: Batch;
  readonly #onError = () => {
    this.isLost = true;
  };

  constructor(readonly db: PoolClient) {
    this.batch = new Batch(db);
    db.on("error", this.#onError); // without a listener, a lost connection would end the process
  }

  /**
   * Commits, and returns the command that the server reports. It throws RetryLater if the wait for a synchronous
   * standby was cancelled, which PostgreSQL reports as a success with a warning. The held statements go first.
   */
  async commit(): Promise<string> {
    const events = this.db as PoolClient & EventEmitter;
    let isCancelled = false;
    const onNotice = ({ routine }: { routine?: string }): void => {
      isCancelled ||= routine === "SyncRepWaitForLSN"; // it has no SQLSTATE of its own, and its text is translated
    };
    events.on("notice", onNotice);
    try {
      const { command } = await this.batch.run("COMMIT");
      if (!isCancelled) return command;
      throw new RetryLater("the wait for the database's standby was cancelled, so a failover may undo the commit");
    } finally {
      events.off("notice", onNotice);
    }
  }

  /** Unless the connection is reusable, the pool closes it, which rolls back its transaction. */
  giveBack(isReusable: boolean): void {
    this.db.release(this.isLost || !isReusable);
    this.db.off("error", this.#onError);
  }
}

/** A new connection may have fallen silent, or the pool may be busy. So it asks again, but keeps its place. */
export async function borrow(pool: DatabasePool, stopping?: Deadline): Promise<Loan> {
  const tries: Promise<Loan>[] = [];
  let loan: Loan | undefined;
  let timer: NodeJS.Timeout | undefined;
  const first = new Promise<Loan>((resolve, reject) => {
    const ask = () => {
      const next = pool.connect().then((db) => new Loan(db));
      tries.push(next);
      next.then(resolve, reject);
    };
    ask();
    timer = setInterval(ask, SILENCE_MS);
  });
  try {
    loan = await limited(first, Infinity, stopping);
    return loan;
  } finally {
    clearInterval(timer);
    for (const other of tries) other.then((late) => late === loan || late.giveBack(true), () => {});
  }
}

/** Lends a connection to work, and closes it after an error. */
export async function withLoan<T>(pool: DatabasePool, until: Deadline, work: (loan: Loan) => Promise<T>): Promise<T> {
  const loan = await borrow(pool, until);
  let isReusable = false;
  try {
    const result = await work(loan);
    isReusable = true;
    return result;
  } finally {
    loan.giveBack(isReusable);
  }
}

/** A busy PgBouncer looks like silence, and lets its clients wait for up to 120 s. */
const BUSY_MS = 130_000;
/** By pool, since when no first statement has got a prompt answer. */
const slowSince = new WeakMap<DatabasePool, number>();

/** Waits for a loan's first answer. It suspects silence, until a minute of that makes a busy server more likely. */
export async function firstAnswer<T>(pool: DatabasePool, answer: Promise<T>, stopping?: Deadline): Promise<T> {
  const asked = performance.now();
  const since = slowSince.get(pool) ?? asked;
  try {
    return await limited(answer, asked - since < 2 * SILENCE_MS ? SILENCE_MS : BUSY_MS, stopping);
  } finally {
    if (performance.now() - asked < SILENCE_MS / 2) slowSince.delete(pool);
    else slowSince.set(pool, since);
  }
}

/** Returns whether the database has confirmed it in time. It may have to wait for a statement of the program. */
export function rollBack(loan: Loan, ms = SILENCE_MS): Promise<boolean> {
  const answered = loan.db.query("ROLLBACK").catch(() => {
    loan.isLost = true;
  });
  return limited(answered, ms).then(() => true, () => false);
}
