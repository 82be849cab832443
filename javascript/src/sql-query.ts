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
export type Query = <Row>(text: string, values?: (string | number | Buffer)[]) => Promise<Row[]>;

const NO_TRANSACTION = "25P01";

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

/** Like queryOf, but it throws BadHandler if each statement would commit by itself. The caller will write to table. */
export async function joinTransaction(db: Database | QueryFunction, table: string): Promise<Query> {
  const query = queryOf(db);
  try {
    await query(`LOCK TABLE ${table} IN ROW EXCLUSIVE MODE`); // an INSERT takes the same lock
  } catch (cause) {
    if (sqlState(cause) !== NO_TRANSACTION) throw cause;
    throw new BadHandler("the statement ran outside a transaction: begin one, and use its connection", { cause });
  }
  return query;
}
