// Statements that share a round trip. pg has no call for that, but lets a query write its own messages.
/* eslint-disable @typescript-eslint/no-explicit-any -- as in the types of pg */
import type { Database } from "./database.js";
import type { Statement } from "./sql-query.js";

type Result = { rows: any[]; rowCount: number | null; command: string };

/** The statements of a connection that wait for its next one. After an error, the server skips the rest of a batch. */
export class Batch {
  /** Whether the driver can share a round trip. pg-native and versions before 8.12 cannot. */
  readonly canShare: boolean;
  readonly #held: (() => Statement)[] = [];
  readonly #Query: any;

  constructor(readonly db: Database) {
    this.#Query = (db.constructor as any)?.Query;
    const isOfPg = typeof this.#Query === "function" && typeof (db as any).connection?.parse === "function";
    this.canShare = isOfPg && "queryMode" in new this.#Query("");
  }

  get isEmpty(): boolean {
    return this.#held.length === 0;
  }

  /** make is called when the statement goes. Until then, the connection must get all queries through this batch. */
  hold(make: () => Statement): void {
    this.#held.push(make);
  }

  /** Runs the held statements, and then one of ours. */
  async run(text: string, values?: unknown[]): Promise<Result> {
    if (this.canShare && !this.isEmpty) return this.#send(new this.#Query(text, values));
    for (const each of this.#take()) {
      const { rows } = await this.db.query(each.text, each.values);
      each.onRows?.(rows);
    }
    return this.db.query(text, values);
  }

  /**
   * Does pg's query for the program, without a callback or a stream. The held statements go first, and their error
   * replaces its own. Only a plain query with values can share their round trip. Hold nothing for it without canShare.
   */
  query(config: any, values?: unknown[]): Promise<Result> {
    if (this.isEmpty) return this.db.query(config, values);
    const query = new this.#Query(config, values);
    const isPlain = typeof query.text === "string" && query.text && Array.isArray(query.values) && query.values.length;
    if (isPlain && !query.name && !query.rows && !query.callback && !config.query_timeout) return this.#send(query);
    const all = Promise.allSettled([this.run("SELECT"), this.db.query(config, values)]);
    return all.then(([earlier, own]) => {
      if (earlier.status === "rejected") throw earlier.reason;
      if (own.status === "rejected") throw own.reason;
      return own.value;
    });
  }

  #take(): Statement[] {
    return this.#held.splice(0).map((make) => make());
  }

  async #send(query: any): Promise<Result> {
    const earlier = this.#take();
    const { submit } = query;
    query.queryMode = "extended"; // after an error, the server would ignore a simple query and never answer
    query.submit = (connection: any) => {
      connection.stream.cork?.();
      for (const { text, values = [] } of earlier) {
        connection.parse({ text });
        connection.bind({ values: values.map((each) => typeof each === "number" ? String(each) : each) });
        connection.describe({ type: "P", name: "" });
        connection.execute();
      }
      const error = submit.call(query, connection);
      connection.stream.uncork?.();
      return error;
    };
    const results = await new Promise<Result[]>((resolve, reject) => {
      query.callback = (error: unknown, all: Result[]) => error ? reject(error) : resolve([all].flat());
      void this.db.query(query);
    }).catch((error) => {
      Error.captureStackTrace(error); // as pg does, so that it leads to the caller and not to the socket
      throw error;
    });
    for (const [index, { onRows }] of earlier.entries()) onRows?.(results[index].rows);
    return results[earlier.length];
  }
}
