// What an inbox needs of pg, and the connection that it lends to its function. pg and its types are optional.
/* eslint-disable @typescript-eslint/no-explicit-any -- as in the types of pg */
import { BadHandler } from "./errors.js";

/** A pool or a connection. Its query is that of pg. */
export interface Database {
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

interface PoolClient extends Database {
  on(event: "error", listener: () => void): unknown;
  off(event: "error", listener: () => void): unknown;
  release(destroy: boolean): void;
}

/** What an inbox needs of a pg.Pool. */
export interface DatabasePool extends Database {
  readonly totalCount: number;
  connect(): Promise<PoolClient>;
}

/** Comments, the three kinds of string, and quoted names. */
const QUOTED = /--[^\r\n]*|\/\*.*?\*\/|\be'(?:[^'\\]|\\.|'')*'|'[^']*'|(?<![\w$])(\$(?!\d)\w*\$).*?\1|"[^"]*"/gis;
/** A statement that ends a transaction. It may also follow what is left of a nested comment. */
const ENDING = /(?:^|;|\*\/)\s*(commit|end|abort|prepare\s+transaction|rollback(?!\s+(\w+\s+)?to\b))\b/i;

/** Calls work with a connection on which no statement can run outside the transaction that has the inbox's rows. */
export async function guarded(db: Database, work: (db: InboxConnection) => Promise<void>): Promise<void> {
  const running = new Set<Statement>();
  let refusal: Error | undefined;
  const query = (query: string | { text: string }, ...rest: unknown[]) => {
    const text = typeof query === "string" ? query : query.text;
    if (ENDING.test(text.replace(QUOTED, " "))) {
      refusal ??= new Error("an inbox's function must not commit or roll back: return or throw, or use a savepoint");
    }
    return refusal ? Promise.reject(refusal) : start(db, [query, ...rest], running);
  };
  try {
    await work({ query } as InboxConnection);
    if (refusal) throw refusal; // the function has caught it
  } finally {
    refusal = new Error("the inbox's transaction has ended: its function must await all its work");
  }
  // The commit waits for these statements, but not for any code that goes on after them.
  const unfinished = [...running];
  if (unfinished.length > 0) await db.query("SELECT 1"); // pg runs it after them
  if (unfinished.some(({ isFollowed }) => isFollowed)) {
    throw new BadHandler("an inbox's function has returned while its query was running: await all of its work");
  }
}

interface Statement {
  /** Whether code of the program waits for its result. */
  isFollowed: boolean;
}

/** Calls pg's query, and keeps the statement in running until it ends. */
function start(db: Database, args: unknown[], running: Set<Statement>): unknown {
  const callback = args.at(-1);
  const statement = { isFollowed: typeof callback === "function" };
  if (typeof callback === "function") {
    running.add(statement);
    args[args.length - 1] = (...outcome: unknown[]) => {
      running.delete(statement);
      callback(...outcome);
    };
  }
  const result = Reflect.apply(db.query, db, args);
  if (!(result instanceof Promise)) return result; // such as a cursor
  running.add(statement);
  return Object.assign(Answer.resolve(result.finally(() => running.delete(statement))), { statement });
}

/** The promise of a statement. It notes an await or a then, also after a catch. */
class Answer<T> extends Promise<T> {
  statement?: Statement;

  override then<A = T, B = never>(
    onResult?: ((value: T) => A | PromiseLike<A>) | null, onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const { statement } = this;
    if (statement && onResult) statement.isFollowed = true;
    return Object.assign(super.then(onResult, onError), { statement });
  }
}
