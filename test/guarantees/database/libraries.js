// Each way in which the drivers for Node.js reach PostgreSQL, as in docs/reference/inbox-outbox.md.
import { constants, writeFileSync } from "node:fs";
import { classify, connect } from "oncemq";
import pg from "pg";

/** @import { Handler, Inbox, Message, QueryFunction } from "oncemq" */
/** @typedef {(work: (query: QueryFunction) => Promise<unknown>) => Promise<unknown>} Transact */

/** The page's settings for a transaction of the program whose connection falls silent. */
const QUERY_TIMEOUT = { query_timeout: 10_000, pipeline: true };

/** @param {string} urls */
export function connectTo(urls) {
  return connect(urls, { silence: 120_000, onError: ({ message }) => console.error(message) });
}

/**
 * While the file exists, it adds a byte to it and throws.
 * @param {string} noPrimary
 */
export function findPrimary(noPrimary) {
  try {
    writeFileSync(noPrimary, ".", { flag: /** @type {any} */ (constants.O_WRONLY | constants.O_APPEND) });
  } catch {
    return;
  }
  throw new TypeError("no primary is elected yet");
}

/**
 * Returns a pool, and what runs a transaction of pg, knex or drizzle. noPrimary is set for a failover.
 * @param {string} name
 * @param {string} connectionString
 */
export async function openLibrary(name, connectionString, noPrimary = "") {
  const settings = { connectionString, ...noPrimary && name !== "pg" && QUERY_TIMEOUT };
  const pool = new pg.Pool(settings);
  pool.on("error", () => {}).on("connect", (db) => db.on("error", () => {}));
  const own = {
    totalCount: 0,
    query: pool.query.bind(pool),
    async connect() {
      findPrimary(noPrimary);
      return pool.connect();
    },
  };
  const library = name === "knex" ? await withKnex(settings) : await withPool(pool, name);
  /** @type {(inbox: Inbox, work: (query: QueryFunction, message: Message) => Promise<void>) => Handler} */
  const handler = (inbox, work) => {
    if (name === "pg") return inbox.handler(own, (db, message) => work((text, all) => db.query(text, all), message));
    return (_, message) => library.transact(async (query) => {
      if (await inbox.record(query, message)) await work(query, message);
    }).catch((error) => Promise.reject(classify(error)));
  };
  return { ...library, pool: own, handler };
}

/** @type {(pool: pg.Pool, name: string) => Promise<{ transact: Transact, end: () => Promise<void> }>} */
async function withPool(pool, name) {
  const run = name === "drizzle" ? await withDrizzle() : withPg;
  return {
    end: () => pool.end(),
    async transact(work) {
      const db = await pool.connect();
      try {
        await run(db)(work);
        db.release();
      } catch (error) {
        db.release(true);
        throw error;
      }
    },
  };
}

/** @type {(db: pg.PoolClient) => Transact} */
function withPg(db) {
  return async (work) => {
    await db.query("BEGIN");
    await work((text, values) => db.query(text, values));
    await db.query("COMMIT");
  };
}

/** @returns {Promise<typeof withPg>} */
async function withDrizzle() {
  const { sql } = await import("drizzle-orm");
  const { drizzle } = await import("drizzle-orm/node-postgres");
  return (db) => (work) => drizzle(db).transaction((trx) => work((text, values) => {
    const parts = text.split(/\$\d+/);
    return trx.execute(sql(Object.assign(parts, { raw: parts }), ...values));
  }));
}

/** @type {(connection: object) => Promise<{ transact: Transact, end: () => Promise<void> }>} */
async function withKnex(connection) {
  const { default: knex } = await import("knex");
  const pool = /** @type {object} */ ({ maxConnectionLifetimeMillis: 30_000 }); // the types of Knex lack it
  const orm = knex({ client: "pg", connection, pool, log: { warn: console.error, error: console.error } });
  return {
    end: () => orm.destroy(),
    transact: (work) => orm.transaction((trx) => work((text, values) => trx.raw(text.replace(/\$\d+/g, "?"), values))),
  };
}
