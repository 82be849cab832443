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

/** Those of them that every message would meet: a connection, a read-only server, a full disk, a shutdown, or I/O. */
const UNUSABLE = /^(08|25006|53100|57P|58)/;
/** Those that a single row can cause: its data, a conflict, or a wait for its lock. */
const OF_ROW = /^(22|40|55|57014)/;

/** The codes of Node.js for a server that cannot be reached. */
const UNREACHABLE = /^E(CONN(REFUSED|RESET|ABORTED)|PIPE|TIMEDOUT|NOTFOUND|AI_AGAIN|(HOST|NET)UNREACH)$/;
/** pg and Knex have no codes for a lost connection or a time-out. */
const GIVEN_UP = new RegExp("(^|- )(Connection terminated|Client .* is not queryable|Query read timeout$|" +
  "timeout (expired$|exceeded when trying to connect)|Knex: Timeout acquiring a connection)");

/** Prisma's codes for a failed login or connection, a missing table or column, too many clients, and a conflict. */
const PRISMA_CODES = /^P(100[01238]|101[017]|202[124]|203[47])$/;
/** Its driver adapters give these kinds to the errors of a socket. */
const PRISMA_KINDS = /^(DatabaseNotReachable|ConnectionClosed|SocketTimeout|TlsConnectionError)$/;
/** Its time-outs share the code P2028 with a program's mistakes, such as a statement after the commit. */
const PRISMA_TIMEOUT = /Unable to start a transaction in the given time|on an expired transaction/;
/** The names of the errors with which Prisma and Sequelize fail to get a connection. */
const NO_CONNECTION = /^(PrismaClientInitialization|Sequelize(\w*Connection\w*|HostNot\w+))Error$/;

interface Failure {
  name?: unknown;
  message?: unknown;
  code?: unknown;
  severity?: unknown;
  cause?: unknown;
  /** Sequelize has the error of pg here. */
  original?: unknown;
  /** Knex has a statement's limit here. */
  timeout?: unknown;
  // The rest is Prisma's.
  meta?: { code?: unknown; driverAdapterError?: unknown };
  kind?: unknown;
  originalCode?: unknown;
}

/** Returns the error and its causes. Query builders wrap that of pg. */
function chainOf(error: unknown): Failure[] {
  const chain = new Set<Failure>();
  for (let next = error; next && !chain.has(next); next = causeOf(next)) chain.add(next);
  return [...chain];
}

function causeOf({ cause, original, meta }: Failure): unknown {
  return cause ?? original ?? meta?.driverAdapterError;
}

/** Returns the code with which PostgreSQL has caused the error, or an empty string. */
export function sqlState(error: unknown): string {
  return chainOf(error).map(stateOf).find((state) => typeof state === "string") ?? "";
}

function stateOf({ code, severity, kind, originalCode, meta }: Failure): unknown {
  if (severity) return code;
  if (code === "P2010") return meta?.code; // a raw query of Prisma without a driver adapter
  return kind ? originalCode : undefined;
}

/** Returns whether a conflict or the database's state has caused the error. */
export function isTransient(error: unknown): boolean {
  const state = sqlState(error);
  if (state) return TRANSIENT.some((start) => state.startsWith(start));
  return chainOf(error).some((each) => each instanceof Error && GIVEN_UP.test(each.message));
}

/** Returns whether fewer messages would do no better. Before the handler's call, that is so for most errors. */
export function isUnusable(error: unknown, isBeforeHandler: boolean): boolean {
  const state = sqlState(error);
  if (isBeforeHandler) return !OF_ROW.test(state);
  return state ? UNUSABLE.test(state) : isTransient(error);
}

/** Returns whether a limit of the program's own has passed: that of Knex's timeout, but not its wait for the pool. */
export function isOwnTimeout(error: unknown): boolean {
  return chainOf(error).some(({ name, timeout }) => name === "KnexTimeoutError" && timeout !== undefined);
}

/** Returns whether the server has closed the connection. */
export function isClosed(error: unknown): boolean {
  return sqlState(error).startsWith("57P") || chainOf(error).some(({ code, kind, message }) =>
    code === "ECONNRESET" || kind === "ConnectionClosed" || message === "Connection terminated unexpectedly");
}

/** Returns whether a socket, Prisma or Sequelize reports an outage in its own terms. */
function isOutage({ code, kind, name, message }: Failure): boolean {
  if (code === "P2028") return PRISMA_TIMEOUT.test(String(message));
  return UNREACHABLE.test(String(code)) || PRISMA_CODES.test(String(code)) || PRISMA_KINDS.test(String(kind)) ||
    NO_CONNECTION.test(String(name));
}

/**
 * Returns what a handler should throw for the error of its own SQL transaction. That is RetryLater for a conflict, an
 * outage of the database or any failure of a socket, and otherwise the same error. It knows the errors of pg, also as
 * Drizzle, Knex, Prisma, Sequelize and TypeORM report them.
 */
export function classify(error: unknown): unknown {
  if (error instanceof OncemQError) return error;
  if (!isTransient(error) && !chainOf(error).some(isOutage)) return error;
  return new RetryLater(`the database: ${describe(error)}`, { cause: error });
}
