// What this package needs of pg, and the connection that an inbox lends to its function. pg and its types are optional.
/* eslint-disable @typescript-eslint/no-explicit-any -- as in the types of pg */
import { BadHandler } from "./errors.js";

/** A pool or a connection. Its query is that of pg. */
export interface Database {
  /** @internal The number of a connection's session, with which Knex cancels a statement. */
  processID?: number;
  query<Row = any>(query: string | { text: string; name?: string; values?: unknown[] }, values?: unknown[]):
    Promise<{ rows: Row[]; rowCount: number | null; command: string }>;
}

/** The connection that an inbox's function gets. It fits `Pick<pg.PoolClient, "query">`. */
export interface InboxConnection extends Database {
  // An argument of the type any selects the first signature, and ReturnType the last.
  query<Row = any>(query: string | Query & { submit?: never }, values?: unknown[]): Promise<QueryResult<Row>>;
  query<Cursor extends { submit: unknown }>(cursor: Cursor): Cursor;
  query<Row = any>(query: string | Query, callback: Callback<Row>): void;
  query<Row = any>(query: string | Query, values: unknown[], callback: Callback<Row>): void;
  query<Row = any>(query: string | Query, values?: unknown[]): Promise<QueryResult<Row>>;
}

interface Query {
  text: string;
  name?: string;
  values?: unknown[];
  rowMode?: "array";
  types?: unknown;
}

interface QueryResult<Row> {
  rows: Row[];
  rowCount: number | null;
  command: string;
  oid: number;
  fields: any[];
}

type Callback<Row> = (error: Error, result: QueryResult<Row>) => void;

export interface PoolClient extends Database {
  on(event: "error", listener: () => void): unknown;
  off(event: "error", listener: () => void): unknown;
  release(destroy: boolean): void;
}

/** What an inbox or a relay needs of a pg.Pool. */
export interface DatabasePool extends Database {
  readonly totalCount: number;
  connect(): Promise<PoolClient>;
}

/** Comments, the three kinds of string, and quoted names. */
const QUOTED = /--[^\r\n]*|\/\*.*?\*\/|\be'(?:[^'\\]|\\.|'')*'|'[^']*'|(?<![\w$])(\$(?!\d)\w*\$).*?\1|"[^"]*"/gis;
/** A statement that ends a transaction. It may also follow what is left of a nested comment. */
const ENDING = /(?:^|;|\*\/)\s*(commit|end|abort|prepare\s+transaction|rollback(?!\s+(\w+\s+)?to\b))\b/i;

/** Returns an error if the statement would end its transaction. */
export function refusalOf(text: string): Error | undefined {
  if (!ENDING.test(text.replace(QUOTED, " "))) return undefined;
  return new Error("the function must not commit or roll back: return or throw, or use a savepoint");
}

/** Calls work with a connection on which no statement can run outside the transaction that has the inbox's rows. */
export async function guarded(db: Database, work: (db: InboxConnection) => Promise<void>): Promise<void> {
  const running = new Set<unknown>();
  let refusal: Error | undefined;
  let hasReturned = false;
  const query = (query: string | { text?: string }, ...rest: unknown[]) => {
    const text = typeof query === "string" ? query : query.text ?? ""; // a stream hides its text
    if (hasReturned) {
      refusal = new BadHandler("the inbox's transaction has ended: its function must await all its work");
    } else {
      refusal ??= refusalOf(text);
    }
    return refusal ? Promise.reject(refusal) : start(db, [query, ...rest], running);
  };
  try {
    await work({ query, processID: db.processID } as InboxConnection);
  } finally {
    hasReturned = true;
  }
  if (running.size > 0) {
    warnOfRunningQuery();
    await db.query("SELECT 1"); // pg runs it after them, so the code that awaits them has gone on by then
  }
  if (refusal) throw refusal; // the program may have caught it
}

let hasWarned = false;

/** It is no error, because the running statements may be all of the work, as with forEach. */
function warnOfRunningQuery(): void {
  if (hasWarned) return;
  hasWarned = true;
  process.emitWarning("an inbox's function has returned while its query was running: await all of its work");
}

/** Calls pg's query, and keeps args in running until the statement ends. */
function start(db: Database, args: unknown[], running: Set<unknown>): unknown {
  const callback = args.at(-1);
  if (typeof callback === "function") {
    running.add(args);
    args[args.length - 1] = (...outcome: unknown[]) => {
      running.delete(args);
      callback(...outcome);
    };
  }
  const result = Reflect.apply(db.query, db, args);
  if (!(result instanceof Promise)) return result; // such as a cursor
  running.add(args);
  return result.finally(() => running.delete(args));
}
