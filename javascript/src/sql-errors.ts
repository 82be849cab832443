// Which database errors are not the fault of the message being handled. testdata/sql-errors.json has examples.
import { describe, OncemQError, RetryLater } from "./errors.js";

/** PostgreSQL's SQLSTATEs, and classes of them. */
const TRANSIENT = [
  "08", "28", "3D", "3F", // connection, login, missing database or schema
  "25006", "25P03", "25P04", // read-only; timeouts of the transaction
  "26000", "42P05", // behind a pooler, a prepared statement is missing or belongs to another client
  "40000", "40001", "40003", "40P01", // serialization failure, deadlock
  "42501", "42P01", "42703", // permission, missing table or column
  "53", "55", "57", "58", "72", // resources, locks, shutdown, I/O, snapshot too old
  "XX001", "XX002", // corruption
];

/** The codes of Node.js for a server that cannot be reached. */
const UNREACHABLE = /^E(CONN(REFUSED|RESET|ABORTED)|PIPE|TIMEDOUT|NOTFOUND|AI_AGAIN|(HOST|NET)UNREACH)$/;
/** pg and Knex have no codes for a lost connection or a time-out. */
const GIVEN_UP = new RegExp("(^|- )(Connection terminated|Client .* is not queryable|Query read timeout$|" +
  "timeout (expired$|exceeded when trying to connect)|Knex: Timeout acquiring a connection)");

interface Failure {
  code?: unknown;
  severity?: unknown;
  cause?: unknown;
}

/** Returns the error and its causes. Query builders wrap that of pg. */
function chainOf(error: unknown): Failure[] {
  const chain = new Set<Failure>();
  for (let next = error; next && !chain.has(next); next = (next as Failure).cause) chain.add(next);
  return [...chain];
}

/** Returns the code with which PostgreSQL has caused the error, or an empty string. */
export function sqlState(error: unknown): string {
  return String(chainOf(error).find(({ code, severity }) => severity && typeof code === "string")?.code ?? "");
}

/** Returns whether a conflict or the database's state has caused the error. */
export function isTransient(error: unknown): boolean {
  const state = sqlState(error);
  if (state) return TRANSIENT.some((start) => state.startsWith(start));
  return chainOf(error).some((each) => each instanceof Error && GIVEN_UP.test(each.message));
}

/**
 * Returns what a handler should throw for the error of its own SQL transaction. That is RetryLater for a conflict, an
 * outage of the database or any failure of a socket, and otherwise the same error.
 */
export function classify(error: unknown): unknown {
  if (error instanceof OncemQError) return error;
  if (!isTransient(error) && !chainOf(error).some(({ code }) => UNREACHABLE.test(String(code)))) return error;
  return new RetryLater(`the database: ${describe(error)}`, { cause: error });
}
