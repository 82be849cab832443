// Connections of a pg.Pool, any of which may have been lost or have fallen silent.
import type { DatabasePool, PoolClient } from "./database.js";
import { Deadline } from "./deadline.js";

/** How long this package waits for a database that has no reason to be slow. */
export const SILENCE_MS = 30_000;

/** Waits for the database. It throws Unavailable after ms, or the reason of stopping. */
export function limited<T>(answer: Promise<T>, ms = SILENCE_MS, stopping?: Deadline): Promise<T> {
  return new Deadline(ms, stopping).during((deadline) => deadline.race(answer));
}

/** A connection that its holder must give back. */
export class Loan {
  isLost = false;
  readonly #onError = () => {
    this.isLost = true;
  };

  constructor(readonly db: PoolClient) {
    db.on("error", this.#onError); // without a listener, a lost connection would end the process
  }

  /** Unless the connection is reusable, the pool closes it, which rolls back its transaction. */
  giveBack(isReusable: boolean): void {
    this.db.release(this.isLost || !isReusable);
    this.db.off("error", this.#onError);
  }
}

export async function borrow(pool: DatabasePool, stopping?: Deadline): Promise<Loan> {
  const loan = pool.connect().then((db) => new Loan(db));
  try {
    return await limited(loan, SILENCE_MS, stopping);
  } catch (error) {
    loan.then((late) => late.giveBack(true), () => {});
    throw error;
  }
}
