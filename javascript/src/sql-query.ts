// Statements in a transaction that belongs to the program, whichever library has begun it.
import type { Database } from "./database.js";
import { BadHandler } from "./errors.js";
import { sqlState } from "./sql-errors.js";

/**
 * Runs one statement in the caller's open transaction, and returns its rows or an object that has them. The text has
 * the placeholders $1, $2 and so on, each once and in that order. The values are strings, numbers and Buffers.
 */
export type QueryFunction = (text: string, values: (string | number | Buffer)[]) => PromiseLike<unknown>;

/** Runs one statement, and returns its rows. */
export interface Query {
  <Row>(text: string, values?: Statement["values"]): Promise<Row[]>;
  /**
   * Returns whether a statement can wait for the transaction's next one or its commit, which then gets its error.
   * If so, it keeps make, and calls it when that time has come.
   */
  hold?(make?: () => Statement): boolean;
}

export interface Statement {
  text: string;
  values?: (string | number | Buffer)[];
  /** Gets its rows. They are arrays if they share the round trip of a query that asks for those. */
  onRows?(rows: object[]): unknown;
}

const NO_TRANSACTION = "25P01";

/**
 * A true condition that makes the commit wait for the disk, because the broker deletes a message once the database has
 * confirmed its work. A rollback to a savepoint undoes that.
 */
export const WAIT_FOR_DISK = `CASE WHEN current_setting('synchronous_commit') = 'off'
  THEN set_config('synchronous_commit', 'on', true) = 'on' ELSE true END`;

/** Returns the name if it is safe in a statement, and otherwise throws RangeError. */
export function checkTable(name: string): string {
  if (/^([a-z_][a-z0-9_]*\.)?[a-z_][a-z0-9_]{0,49}$/.test(name)) return name;
  throw new RangeError("want a table of up to 50 lower-case letters, digits and _, optionally after a schema");
}

export function queryOf(db: Database | QueryFunction): Query {
  if (typeof db !== "function" && typeof db?.query !== "function") {
    throw new BadHandler("want a connection of pg, or a function of (text, values) that runs a statement");
  }
  return async <Row>(text: string, values: (string | number | Buffer)[] = []) => {
    const result = await (typeof db === "function" ? db(text, values) : db.query(text, values));
    const rows = Array.isArray(result) ? result : (result as { rows?: unknown } | undefined)?.rows;
    if (!Array.isArray(rows)) throw new BadHandler("the query function must return the rows, or an object with rows");
    return rows as Row[];
  };
}

/** Runs a statement whose result nobody needs, or lets it go with the next one. */
export async function runSoon(query: Query, text: string, values?: Statement["values"]): Promise<void> {
  if (!query.hold?.(() => ({ text, values }))) await query(text, values);
}

export function firstColumn(rows: object[]): string[] {
  return rows.map((row) => Object.values(row)[0]);
}

/**
 * One call's part in the program's transaction. The program may end that before the call's last statement, as under
 * Promise.all. The statement then commits by itself, or with the connection's next transaction.
 */
export interface Share {
  query: Query;
  /**
   * The values for the placeholders of notUndone: the transaction's ID, and the number of this call in it. Both are 0
   * if the program's query function drops the rows. A service's own transaction needs none.
   */
  mark?: [id: string, call: string];
}

/** The calls of this transaction so far. A rollback to a savepoint takes later ones back. */
const CALLS = "COALESCE(NULLIF(current_setting('oncemq.calls', true), ''), '0')::int";

/**
 * A statement that is its own transaction has that one's start time, unless it came by the extended protocol. Only
 * that protocol shows a cursor without a name.
 */
const JOIN = `SELECT txid_current()::text AS id, set_config('oncemq.calls', (${CALLS} + 1)::text, true) AS call,
  statement_timestamp() > transaction_timestamp() AND NOT EXISTS (SELECT FROM pg_cursors WHERE name = '') AS begun,
  ${WAIT_FOR_DISK} AS to_disk`;

/** Returns a condition that holds unless the share was rolled back. It has the placeholders first and first + 1. */
export function notUndone(first: number): string {
  return `(SELECT CASE WHEN id IN (0, txid_current()) THEN ${CALLS} >= call ELSE txid_status(id) = 'committed' END
    FROM (SELECT $${first}::bigint AS id, $${first + 1}::int AS call) AS mark)`;
}

/**
 * It throws BadHandler if each statement would commit by itself. The caller will write to table. If that is missing,
 * it calls create.
 */
export async function joinTransaction(
  db: Database | QueryFunction, table: string, create?: () => Promise<void>,
): Promise<Share> {
  const query = queryOf(db);
  const text = create ? `${JOIN}, to_regclass('${table}') IS NULL AS missing` : JOIN;
  const [joined] = await query<{ id?: string; call?: string; begun?: unknown; missing?: unknown } | undefined>(text);
  if (joined?.missing) {
    await create?.();
    await query("SELECT 1 FROM pg_class LIMIT 0"); // opening a table makes the session forget that ours was missing
  }
  if (joined?.begun !== true) await requireTransaction(query, table);
  return { query, mark: [joined?.id ?? "0", joined?.call ?? "0"] };
}

/** PostgreSQL refuses this statement outside a transaction. It cannot be the first, because it returns no ID. */
async function requireTransaction(query: Query, table: string): Promise<void> {
  try {
    await query(`LOCK TABLE ${table} IN ROW EXCLUSIVE MODE`); // an INSERT takes the same lock
  } catch (cause) {
    if (sqlState(cause) !== NO_TRANSACTION) throw cause;
    throw new BadHandler("the statement ran outside a transaction: begin one, and use its connection", { cause });
  }
}
