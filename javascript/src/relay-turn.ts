// The SQL transaction in which one relay has its table to itself.
import type { DatabasePool } from "./database.js";
import type { Deadline } from "./deadline.js";
import { describe } from "./errors.js";
import { lockOf, RELAY } from "./outbox-locks.js";
import type { Batch } from "./sql-batch.js";
import { sqlState } from "./sql-errors.js";
import { firstAnswer, limited, SILENCE_MS, withLoan } from "./sql-pool.js";
import { WAIT_FOR_DISK } from "./sql-query.js";

/** The server ends this wait before the relay would. It would otherwise keep a waiting session for each attempt. */
const LOCK_WAIT_MS = 20_000;
const LOCK_TIMEOUT = "55P03";
/** How long after the database's last answer a relay trusts its lock. */
const TRUST_MS = 5000;
/** What must be left of the server's patience when a wait for the broker ends. */
const MARGIN_MS = 15_000;

/**
 * The settings last as long as the transaction. Two of them rule out plans that read blocked rows. While the server
 * sends a large batch, only tcp_user_timeout applies, which exists since PostgreSQL 12.
 */
const LOCK = `SELECT current_setting('transaction_read_only') AS read_only, pg_advisory_xact_lock($1),
    current_setting('synchronous_standby_names') AS standbys,
    current_setting('default_transaction_isolation') AS isolation
  FROM (SELECT ${WAIT_FOR_DISK}, set_config('lock_timeout', '${LOCK_WAIT_MS}', true),
    set_config('idle_in_transaction_session_timeout', '${SILENCE_MS}', true),
    CASE WHEN version() LIKE '%linux%' AND current_setting('tcp_user_timeout', true) > '' THEN
      set_config('tcp_user_timeout', '${SILENCE_MS}', true) END,
    set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true) OFFSET 0) AS s`;

/** Where a relay finds its rows. */
export interface Source {
  pool: DatabasePool;
  table: string;
  /** It ends the waits for a connection and for the lock. */
  stopping: Deadline;
}

/** The settings of a server that matter to a relay. */
export interface Server {
  read_only: string;
  standbys: string;
  isolation: string;
}

/** The server ends the session of a relay that is frozen or cut off, so that another can go on. */
export class Turn {
  readonly table: string;
  /** It is known after the first query, whose round trip also begins the transaction and takes the lock. */
  server?: Server;
  #heardAt = 0;
  #idleMs = SILENCE_MS;

  constructor(readonly batch: Batch, readonly source: Source) {
    const onRows = ([row]: object[]) => this.server = row as Server;
    this.table = source.table;
    this.hold("BEGIN ISOLATION LEVEL READ COMMITTED");
    batch.hold(() => ({ text: LOCK, values: [lockOf(this.table, RELAY)], onRows }));
  }

  /** Runs a statement, and returns its rows. It waits longer for one that reads many bytes. */
  async query<Row>(text: string, values: unknown[] = [], bytes = 0): Promise<Row[]> {
    const askedAt = performance.now(); // the answer may have waited for a frozen process
    const answer = this.batch.run(text, values);
    const { rows } = await (this.#heardAt ? limited(answer, SILENCE_MS + transferTime(bytes)) : this.#locked(answer));
    this.#heardAt = askedAt;
    return rows;
  }

  async #locked<T>(answer: Promise<T>): Promise<T> {
    const result = await firstAnswer(this.source.pool, answer, this.source.stopping).catch((cause) => {
      if (sqlState(cause) !== LOCK_TIMEOUT) throw cause;
      throw new Error(`another relay has kept the table's lock for ${LOCK_WAIT_MS / 1000} s`, { cause });
    });
    if (this.server?.read_only === "on") throw new Error("the database is read-only"); // its table may stay empty
    return result;
  }

  /** Lets a statement go with the next one, or with the commit. */
  hold(text: string, ...values: string[]): void {
    this.batch.hold(() => ({ text, values }));
  }

  /** Makes sure that the lock is still held, and that it outlasts a wait of that many ms. */
  async keepFor(ms: number): Promise<void> {
    const idleMs = Math.max(SILENCE_MS, Math.ceil(TRUST_MS + ms + MARGIN_MS));
    if (performance.now() - this.#heardAt < TRUST_MS && idleMs === this.#idleMs) return;
    await this.query(`SET LOCAL idle_in_transaction_session_timeout = ${idleMs}`).catch((cause) => {
      throw new Error(`it may have lost its lock: ${describe(cause)}`, { cause });
    });
    this.#idleMs = idleMs;
  }
}

/** Returns the ms that a relay allows for moving that many bytes. */
export function transferTime(bytes: number): number {
  return 1000 * bytes / 2 ** 20;
}

/** Calls work with the lock, and commits. After any error it closes the connection, as a new one may do better. */
export function takeTurn<T>(source: Source, work: (turn: Turn) => Promise<T>): Promise<T> {
  return withLoan(source.pool, source.stopping, async (loan) => {
    const result = await work(new Turn(loan.batch, source));
    await limited(loan.commit());
    return result;
  });
}
