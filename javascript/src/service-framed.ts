// The transactions of Drizzle and Knex, on a connection that a service has borrowed.
import type { Database } from "./database.js";
import type { Transact } from "./service-attempt.js";

/** Calls work in a library's transaction on that connection. */
type Frame = (connection: object, work: (tx: object) => Promise<void>) => Promise<unknown>;
type Callback = (error: unknown, result?: unknown) => void;

const FRAMING = /^(begin|commit|rollback);?$/i;

/**
 * Lends a library's transaction in place of the connection. The library's own BEGIN and COMMIT or ROLLBACK go nowhere,
 * because it would keep a connection that is silent or read-only, and miss a commit that has failed.
 */
export function framed(transact: Transact, frame: Frame): Transact {
  return async (attempt, body) => {
    let db: Database;
    let isLent = false;
    const query = (statement: { text: string }, next?: unknown[] | Callback): unknown => {
      const isFraming = !isLent && FRAMING.test(statement.text);
      const run = (values?: unknown[]) => isFraming ? Promise.resolve({ rows: [] }) : db.query(statement, values);
      if (typeof next !== "function") return run(next);
      return run().then((result) => next(null, result), next);
    };
    const connection: Partial<Record<keyof Database, unknown>> = { query };
    await frame(connection, (tx) => transact(attempt, (open) => body({
      query: open.query,
      lend: (work) => open.lend((guard) => {
        db = guard as Database;
        connection.processID = db.processID;
        isLent = true;
        return work(tx);
      }),
    })).finally(() => {
      isLent = false;
    }));
  };
}
