// An inbox in PostgreSQL, for a pool of the package pg.
import { currentCall } from "./caller.js";
import { type Database, type DatabasePool, guarded, type InboxConnection } from "./database.js";
import { BadHandler, checkOptions, checkResult, describe, Reject, RetryLater, WENT_ON } from "./errors.js";
import { type Consumer, consumerOf, Entry } from "./inbox-rows.js";
import type { Message } from "./message.js";
import { isTransient, sqlState } from "./sql-errors.js";
import { borrow, firstAnswer, READ_ONLY, rollBack } from "./sql-pool.js";
import { checkTable, joinTransaction, type Query, type QueryFunction, queryOf, type Share } from "./sql-query.js";
import { shelter } from "./sql-shelter.js";
import { type Transaction, Work } from "./transaction.js";

/** Stores each message's ID in the SQL transaction of its work, to recognize a redelivery. */
export class Inbox {
  readonly #consumer: Consumer;
  readonly #table: string;
  readonly #isNamed: boolean;

  /**
   * consumer is a namespace for IDs. The workers of one queue or subscription need the same.
   *
   * table is oncemq_inbox by default. That is created as a view of a table in a schema of its own, such as
   * oncemq_public, which keeps its rows out of generated migrations.
   */
  constructor(consumer: string, options: { table?: string } = {}) {
    checkOptions(options, ["table"]);
    this.#table = checkTable(options.table ?? "oncemq_inbox");
    this.#isNamed = Boolean(options.table);
    if (typeof consumer !== "string") throw new TypeError("the consumer must be a name");
    this.#consumer = consumerOf(consumer);
  }

  /** Returns the statements that create the table, for a migration tool. They end without a semicolon. */
  ddl(): string[] {
    const table = this.#table;
    const key = `TEXT COLLATE "C" NOT NULL`;
    const statements = [
      `CREATE TABLE IF NOT EXISTS ${table} (consumer ${key}, id ${key}, handled_at BIGINT NOT NULL, ` +
        "PRIMARY KEY (consumer, id))",
      `CREATE INDEX IF NOT EXISTS ${table.replace(".", "_")}_age ON ${table} (consumer, handled_at)`,
    ];
    return this.#isNamed ? statements : [shelter(table, statements)];
  }

  /** Creates the table, unless it exists. Several processes may call it at once. */
  async createTable(pool: Database): Promise<void> {
    const table = this.#table;
    // CREATE needs a permission even if the table exists.
    if ((await pool.query("SELECT 1 WHERE to_regclass($1) IS NOT NULL", [table])).rowCount) return;
    await pool.query(`SELECT pg_advisory_xact_lock(hashtext('oncesql ${table}')); ${this.ddl().join("; ")}`);
  }

  /**
   * Returns a handler for consume. It calls work in a SQL transaction, unless that has been committed for this message
   * before. An outage of the database counts no failure.
   */
  handler<Body = unknown>(
    pool: DatabasePool, work: (db: InboxConnection, message: Message<Body>) => unknown,
  ): (tx: Transaction, message: Message<Body>) => Promise<void> {
    if (pool?.totalCount === undefined || typeof work !== "function") {
      throw new TypeError("an inbox's handler needs a pg.Pool and a function");
    }
    return async (tx, message) => {
      if (!(tx instanceof Work)) throw new BadHandler("the parameters of an inbox's handler are (tx, message)");
      tx.inboxCalls++;
      try {
        const entry = this.entryOf(message);
        await inTransaction(pool, (db) => this.once(queryOf(db), [entry], () => guarded(db, async (guard) => {
          checkResult(await work(guard, message));
          tx.checkUse();
        })));
      } finally {
        tx.inboxCalls--;
      }
    };
  }

  /** @internal It throws Reject if the message has no ID. */
  entryOf(message: Message, mark?: Share["mark"]): Entry {
    return new Entry(this.#table, this.#consumer, message, mark);
  }

  /** @internal Calls work in the open transaction of query, with the entries whose messages were not handled before. */
  async once(query: Query, entries: Entry[], work: (fresh: Entry[]) => Promise<void>): Promise<void> {
    const fresh = await Entry.claim(query, entries).catch(retryLater);
    if (fresh.length === 0) return;
    if (fresh.length === 1) noteCause(fresh[0]);
    for (const entry of fresh) entry.origin.entry = entry;
    try {
      await work(fresh);
    } finally {
      for (const { origin } of fresh) origin.entry = undefined;
    }
    await Entry.closeWork(fresh);
  }

  /**
   * Stores the message's ID in the caller's transaction, and returns whether the message is new. Only then do its work,
   * in the same transaction. It waits for another open transaction with that ID. Roll back after any error.
   * Commit for a repeat too: that waits until a synchronous standby has the earlier work.
   */
  async record(db: Database | QueryFunction, message: Message): Promise<boolean> {
    const { query, mark } = await joinTransaction(db, this.#table);
    const entry = this.entryOf(message, mark);
    if ((await Entry.claim(query, [entry])).length === 0) return false;
    await Entry.closeWork([entry]);
    noteCause(entry);
    entry.origin.recorded.push(entry.note());
    return true;
  }

  /**
   * Forgets the messages that were handled before a time, and returns the number of their IDs. Such a message would be
   * handled again, so the time must precede every waiting message, every dead letter that you might retry, and all
   * history that you might replay.
   */
  async clean(pool: Database, before: Date): Promise<number> {
    const { ids, places } = this.#consumer;
    const deleted = await this.#deleteOld(pool, ids, before);
    await this.#deleteOld(pool, places, before); // last, because an ID without places looks like an old one
    return deleted;
  }

  async #deleteOld(pool: Database, consumer: string, before: Date): Promise<number> {
    const old = `FROM ${this.#table} WHERE consumer = $1 AND handled_at < $2`;
    const statement = `DELETE ${old} AND id IN (SELECT id ${old} ORDER BY handled_at LIMIT 1000)`;
    for (let total = 0; ;) {
      const { rowCount } = await pool.query(statement, [consumer, before.getTime()]);
      if (!rowCount) return total;
      total += rowCount;
    }
  }
}

function noteCause({ cause }: Entry): void {
  const call = currentCall();
  if (call) call.cause = cause;
}

/** Throws the error as one that counts no failure, unless it is a Reject. */
export function retryLater(cause: unknown): never {
  if (cause instanceof Reject || cause instanceof RetryLater) throw cause;
  throw new RetryLater(`the database: ${describe(cause)}`, { cause });
}

async function inTransaction(pool: DatabasePool, work: (db: Database) => Promise<void>): Promise<void> {
  const loan = await borrow(pool).catch(retryLater);
  const { db } = loan;
  let isReusable = false;
  try {
    await firstAnswer(pool, db.query("BEGIN")).catch(retryLater); // any later statement may have to wait for a lock
    try {
      await work(db);
      // PostgreSQL answers the COMMIT of a failed transaction with ROLLBACK, and no error.
      if (await loan.commit() !== "COMMIT") throw new Error(WENT_ON);
      isReusable = true;
    } catch (error) {
      // After a failover, a new connection may lead to the primary.
      isReusable = sqlState(error) !== READ_ONLY && await rollBack(loan);
      throw loan.isLost || isTransient(error) ? retryLater(error) : error;
    }
  } finally {
    loan.giveBack(isReusable);
  }
}
