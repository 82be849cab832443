// The kinds of database that a service takes. All their packages are optional, and so are their types.
/* eslint-disable @typescript-eslint/no-explicit-any, @typescript-eslint/no-require-imports */
import { randomUUID } from "node:crypto";
import { type Database, type DatabasePool, refusalOf } from "./database.js";
import { LONGEST } from "./deadline.js";
import { OncemQError } from "./errors.js";
import type { Attempt, Body, Transact } from "./service-attempt.js";
import { framed } from "./service-framed.js";
import { transactIn } from "./service-pg.js";
import { checkUrl } from "./service-url.js";
import { isClosed } from "./sql-errors.js";
import { limited, SILENCE_MS } from "./sql-pool.js";
import { type QueryFunction, queryOf, WAIT_FOR_DISK } from "./sql-query.js";

/** A send makes the commit wait too, but not if it was rolled back to a savepoint. */
const TO_DISK = `SELECT ${WAIT_FOR_DISK}`;
const END_SESSION = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1";
/** The connections that Prisma's hidden pool probably has, which is the default of pg. */
export const PRISMA_POOL = 10;

export interface Library {
  /** For the relay and the service's other work. */
  pool: DatabasePool;
  /** The connections that handlers share with that work, unless the library hides its pool. */
  size?: number;
  /** Gives the service's own pool at least that size. */
  grow?(size: number): void;
  transact: Transact;
  /** Returns the way to run a statement in a transaction of the library. */
  queryIn(tx: any): Database | QueryFunction;
  /** Reports the settings that are missing. */
  check?(report: (advice: string) => void): void;
  /** Closes what the service has opened. */
  close?(): Promise<void>;
}

/** It connects to nothing, and throws TypeError for an unknown kind of database. */
export function libraryOf(database: any, databaseUrl?: string): Library {
  if (typeof database?.$transaction === "function") return withPrisma(database, databaseUrl);
  if (databaseUrl !== undefined) throw new TypeError("the option databaseUrl is only for Prisma");
  if (typeof database === "string") return withUrl(database);
  if (database?.totalCount !== undefined) return withPool(database);
  if (database?.$client?.totalCount !== undefined) return withDrizzle(database);
  if (database?.client?.driverName === "pg" && !database.isTransaction) return withKnex(database);
  throw new TypeError("the database must be a URL, a pg.Pool, a PrismaClient, or Drizzle or Knex on a pool of pg");
}

/** The pool needs no query_timeout, because the service limits each wait, and then closes the connection. */
function withUrl(url?: string): Library {
  const connectionString = checkUrl(url);
  let pg;
  try { // bundlers accept a missing package only inside try
    pg = require("pg");
  } catch (cause) {
    throw new TypeError("a service needs the package pg to open a database's URL", { cause });
  }
  const pool = new pg.Pool({ connectionString, max: 20, connectionTimeoutMillis: 10_000 });
  return {
    ...withPool(pool),
    grow(size) {
      this.size = pool.options.max = Math.max(pool.options.max, size);
    },
    close: () => pool.end(),
  };
}

function withPool(pool: any): Library {
  const { max, query_timeout, pipeline } = pool.options;
  // The pool has dropped an idle connection. Without a listener, that would end the process.
  if (pool.listenerCount("error") === 0) pool.on("error", () => {});
  const check = (report: (advice: string) => void) => {
    if (query_timeout && !pipeline) report("the pool can commit half of a transaction: query_timeout needs pipeline");
  };
  return { pool, size: max, transact: transactIn(pool), queryIn: (tx) => tx, check };
}

function withDrizzle(orm: any): Library {
  const plain = withPool(orm.$client);
  let copying: ReturnType<typeof copyDrizzle> | undefined;
  const transact = framed(plain.transact, async (connection, work) => {
    copying ??= copyDrizzle(orm);
    const copyOn = await copying;
    return copyOn(connection).transaction(work);
  });
  let sql: (...template: unknown[]) => unknown;
  try {
    sql = require("drizzle-orm").sql;
  } catch (cause) {
    throw new TypeError("the package oncemq cannot load drizzle-orm", { cause });
  }
  const queryIn = (tx: any): QueryFunction => (text, values) => {
    const parts = text.split(/\$\d+/);
    return tx.execute(sql(Object.assign(parts, { raw: parts }), ...values));
  };
  return { ...plain, transact, queryIn };
}

/** Drizzle cannot run a transaction on a given connection. This returns what makes a copy of it for one. */
async function copyDrizzle(orm: any): Promise<(client: object) => any> {
  try {
    const imported = await import("drizzle-orm/node-postgres" as string);
    // Its errors must have the classes that the program has loaded.
    const { drizzle } = orm instanceof imported.NodePgDatabase ? imported : require("drizzle-orm/node-postgres");
    const { pgTable, text } = require("drizzle-orm/pg-core");
    const sample: string = orm.select().from(pgTable("t", { snakeCase: text(), camel_case: text() })).toSQL().sql;
    const casing = ["snake_case", "camelCase"].find((name) => sample.includes(name));
    const { fullSchema: schema, relations } = orm._; // Drizzle 0.45 has the first, and 1.0 the second
    return (client) => drizzle({ client, casing, schema, relations, cache: orm.$cache });
  } catch (cause) {
    throw new TypeError("a service needs Drizzle from drizzle-orm/node-postgres", { cause });
  }
}

function withKnex(knex: any): Library {
  const { client } = knex;
  const connect = async () => {
    const db = await client.acquireConnection();
    const release = (destroy: boolean) => {
      if (!destroy) return client.releaseConnection(db);
      // Knex drops a connection once it has had its event "end", which follows this callback.
      db.end(() => setImmediate(() => client.releaseConnection(db)));
      db.connection.stream.destroy(); // a silent server would never confirm the end
    };
    const { processID, connection, constructor } = db;
    const [query, on, off] = [db.query, db.on, db.off].map((method) => method.bind(db));
    return { query, on, off, release, processID, connection, constructor };
  };
  const size = client.config.connectionPool?.options?.max ?? client.config.pool?.max ?? 10;
  const pool = { totalCount: size, connect } as unknown as DatabasePool; // the service and the relay only borrow
  return {
    pool,
    size,
    transact: framed(transactIn(pool), (connection, work) => knex.transaction(work, { connection })),
    queryIn: (tx) => (text, values) => tx.raw(text.replace(/\$\d+/g, "?"), values),
  };
}

function withPrisma(prisma: any, databaseUrl?: string): Library {
  const own = withUrl(databaseUrl);
  const queryIn = (tx: any): QueryFunction => (text, values) => tx.$queryRawUnsafe(text, ...values);
  const transact = (attempt: Attempt, body: Body, others = PRISMA_POOL): Promise<void> => {
    const { ended, statements, rules: { level } } = attempt;
    const name = `oncemq ${randomUUID()}`;
    let refusal: unknown;
    let hasBegun = false;
    const $allOperations = async ({ model, args, query }: any) => {
      if (!model) refusal ??= refusalOf(String(args.sql ?? args[0]));
      if (refusal) throw refusal;
      return ended.race(attempt.track(Promise.resolve(query(args))));
    };
    const work = async (tx: object) => {
      const query = queryOf(queryIn(tx));
      try {
        await query(`SET LOCAL application_name = '${name}'`); // unlike a query, it leaves the isolation level open
        hasBegun = true;
        await ended.race(body({ query, lend: (lent) => lent(tx) }));
        await query(TO_DISK); // it also fails if the transaction has, whose commit Prisma takes for a success
      } finally {
        refusal = new OncemQError("the transaction has ended: its function must await all its work");
        // Prisma can neither cancel a statement nor close its connection. If this fails, the server is gone.
        if (ended.passed) await limited(own.pool.query(END_SESSION, [name])).catch(() => {});
        // The later statements of a nested write would follow the end of the transaction, and commit by themselves.
        await Promise.allSettled(statements);
      }
      attempt.beginCommit();
    };
    // The attempt has the time limit. Prisma's own would roll back in the middle of a nested write.
    const options = { maxWait: SILENCE_MS, timeout: LONGEST, isolationLevel: level?.replace(" ", "") };
    return prisma.$extends({ query: { $allOperations } }).$transaction(work, options).catch((error: unknown) => {
      if (hasBegun || !isClosed(error) || others === 0 || ended.passed) throw error;
      return transact(attempt, body, others - 1); // its pool may have more closed connections
    });
  };
  return { pool: own.pool, close: own.close, transact, queryIn };
}
