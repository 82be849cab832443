// The kinds of database that a service takes. All their packages are optional, and so are their types.
/* eslint-disable @typescript-eslint/no-explicit-any, @typescript-eslint/no-require-imports */
import { type Database, type DatabasePool, guarded, refusalOf } from "./database.js";
import { LONGEST } from "./deadline.js";
import { OncemQError, WENT_ON } from "./errors.js";
import type { Transact } from "./service-attempt.js";
import { sqlState } from "./sql-errors.js";
import { begin, borrow, READ_ONLY, rollBack, SILENCE_MS } from "./sql-pool.js";
import { type QueryFunction, queryOf } from "./sql-query.js";

export interface Library {
  /** For the relay and the service's other work. */
  pool: DatabasePool;
  /** The connections that handlers share with that work, unless the library hides its pool. */
  size?: number;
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
  throw new TypeError("the database must be a URL, a pg.Pool or a PrismaClient");
}

/** The pool needs no query_timeout, because the service limits each wait, and then closes the connection. */
function withUrl(connectionString?: string): Library {
  if (!/^postgres(ql)?:\/\//.test(String(connectionString))) {
    throw new TypeError("the database's URL must begin with postgres://; with Prisma, give it as databaseUrl");
  }
  let pg;
  try { // bundlers accept a missing package only inside try
    pg = require("pg");
  } catch (cause) {
    throw new TypeError("a service needs the package pg to open a database's URL", { cause });
  }
  const pool = new pg.Pool({ connectionString, max: 20, connectionTimeoutMillis: 10_000 });
  pool.on("error", () => {}); // the pool has dropped an idle connection
  return { ...withPool(pool), close: () => pool.end() };
}

function withPool(pool: any): Library {
  const { max, query_timeout, pipeline } = pool.options;
  const check = (report: (advice: string) => void) => {
    if (pool.listenerCount("error") === 0) report('a database restart will end the process: call pool.on("error")');
    if (query_timeout && !pipeline) report("the pool can commit half of a transaction: query_timeout needs pipeline");
  };
  return { pool, size: max, transact: transactIn(pool), queryIn: (tx) => tx, check };
}

/** When an attempt ends early, this closes its connection, so nothing that the function does later can commit. */
function transactIn(pool: DatabasePool): Transact {
  return async (attempt, body) => {
    const { ended } = attempt;
    const loan = await borrow(pool, ended);
    const query = (...args: unknown[]): unknown => {
      const result = Reflect.apply(loan.db.query, loan.db, args);
      return result instanceof Promise ? attempt.track(result) : result;
    };
    const db = { query } as Database;
    let isReusable = false;
    try {
      await begin(pool, loan.db, "BEGIN", ended);
      await ended.race(body({ query: queryOf(db), lend: (work) => guarded(db, work) }));
      attempt.beginCommit();
      if (await ended.race(loan.commit()) !== "COMMIT") {
        attempt.stage = "check"; // the outcome is known
        throw new OncemQError(WENT_ON);
      }
      isReusable = true;
    } catch (error) {
      const mayAnswer = attempt.stage !== "begin" && !ended.passed && sqlState(error) !== READ_ONLY;
      isReusable = mayAnswer && await ended.race(rollBack(loan)).catch(() => false);
      attempt.hasOutage ||= loan.isLost;
      throw error;
    } finally {
      loan.giveBack(isReusable);
    }
  };
}

function withPrisma(prisma: any, databaseUrl?: string): Library {
  const queryIn = (tx: any): QueryFunction => (text, values) => tx.$queryRawUnsafe(text, ...values);
  const transact: Transact = (attempt, body) => {
    let refusal: unknown;
    const $allOperations = async ({ model, args, query }: any) => {
      if (!model) refusal ??= refusalOf(String(args.sql ?? args[0]));
      if (refusal) throw refusal;
      return attempt.track(Promise.resolve(query(args)));
    };
    const work = async (tx: object) => {
      const query = queryOf(queryIn(tx));
      try {
        if (!attempt.ended.passed) await attempt.ended.race(body({ query, lend: (lent) => lent(tx) }));
        await query("SELECT 1"); // Prisma takes the commit of a failed transaction for a success
      } finally {
        refusal = new OncemQError("the transaction has ended: its function must await all its work");
        // The later statements of a nested write would follow the end of the transaction, and commit by themselves.
        await Promise.allSettled(attempt.statements);
      }
      attempt.beginCommit();
    };
    // The attempt has the time limit. Prisma's own would roll back in the middle of a nested write.
    return prisma.$extends({ query: { $allOperations } }).$transaction(work, { maxWait: SILENCE_MS, timeout: LONGEST });
  };
  return { ...withUrl(databaseUrl), size: undefined, transact, queryIn };
}
