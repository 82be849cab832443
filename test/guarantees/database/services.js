// The part of the driver for Node.js that runs a service. Each pool has only the settings that the manual asks for.
import { once } from "node:events";
import { callbackify } from "node:util";
import { RetryLater, Service } from "oncemq";
import pg from "pg";
import { findPrimary } from "./libraries.js";

/**
 * @typedef {object} Library
 * @property {any} database
 * @property {string} [databaseUrl]
 * @property {(tx: any, text: string) => PromiseLike<unknown>} run
 * @property {() => unknown} [end]
 */

/** @type {(connectionString: string, noPrimary: string) => pg.Pool} */
function openPool(connectionString, noPrimary) {
  const pool = new pg.Pool({ connectionString }).on("error", () => {});
  const connect = pool.connect.bind(pool);
  return Object.assign(pool, {
    async connect() {
      findPrimary(noPrimary);
      return connect();
    },
  });
}

/** @type {Record<string, (url: string, noPrimary: string) => Promise<Library>>} */
const LIBRARIES = {
  url: async (url) => ({ database: url, run: (tx, text) => tx.query(text) }),
  async pg(url, noPrimary) {
    const pool = openPool(url, noPrimary);
    return { database: pool, run: (tx, text) => tx.query(text), end: () => pool.end() };
  },
  async drizzle(url, noPrimary) {
    const { drizzle } = await import("drizzle-orm/node-postgres");
    const pool = openPool(url, noPrimary);
    return { database: drizzle(pool), run: (tx, text) => tx.execute(text), end: () => pool.end() };
  },
  async knex(connectionString, noPrimary) {
    const { default: knex } = await import("knex");
    const afterCreate = callbackify(async (/** @type {pg.Client} */ db) => {
      try {
        findPrimary(noPrimary);
      } catch (error) {
        await db.end();
        throw error;
      }
    });
    const log = { warn: console.error, error: console.error };
    const orm = knex({ client: "pg", connection: { connectionString }, pool: { afterCreate }, log });
    return { database: orm, run: (tx, text) => tx.raw(text), end: () => orm.destroy() };
  },
  async prisma(connectionString) {
    // The linters run without these packages, so their names are no literals.
    const [{ PrismaPg }, { PrismaClient }] = await Promise.all(
      ["@prisma/adapter-pg", "@prisma/client"].map((name) => import(name)));
    const adapter = new PrismaPg({ connectionString, query_timeout: 25_000, pipeline: true, maxLifetimeSeconds: 15 });
    const prisma = new PrismaClient({ adapter });
    const run = (/** @type {any} */ tx, /** @type {string} */ text) => tx.$executeRawUnsafe(text);
    return { database: prisma, databaseUrl: connectionString, run, end: () => prisma.$disconnect() };
  },
};

/**
 * Plays the steps of each attempt until the signal aborts. It keeps the released tables.
 * @type {(command: Record<string, any>, signal: AbortSignal) => Promise<void>}
 */
export async function runService(command, signal) {
  const stopping = once(signal, "abort");
  const open = LIBRARIES[command.Library.replace("node/service-", "")];
  const { database, databaseUrl, run, end } = await open(command.DSN, command.NoPrimary);
  const service = new Service(command.Inbox, command.Nodes, database, {
    databaseUrl, inboxTable: "oncemq_inbox", outboxTable: "oncemq_outbox", silence: 120_000,
    onError: ({ message }) => console.error(`${command.Library}: ${message}`),
  });
  /** @type {Map<number, number>} */
  const calls = new Map();
  service.handle(command.From, async (tx, /** @type {any} */ payment) => {
    const { Account, N, Attempts } = payment;
    const call = calls.get(N) ?? 0;
    calls.set(N, call + 1);
    const book = `INSERT INTO bookings (account, n) VALUES ('${Account}', ${N})`;
    const sql = async (/** @type {string} */ text) => run(tx, text.replace("{book}", book));
    /** @type {Record<string, (argument: string) => Promise<unknown>>} */
    const verbs = {
      book: () => sql(book),
      run: sql,
      try: (text) => sql(text).catch(() => {}),
      nest: (text) => sql("SAVEPOINT nested").then(() => sql(text)).catch(() => sql("ROLLBACK TO nested")),
      successor: () => service.send(tx, command.From, payment),
      later: () => Promise.reject(new RetryLater("not now")),
      fail: () => Promise.reject(new Error("fail")),
    };
    for (const step of Attempts[Math.min(call, Attempts.length - 1)]) {
      const [verb, ...words] = step.split(" ");
      await verbs[verb](words.join(" "));
    }
  }, { concurrency: command.Concurrency });
  try {
    await service.start();
    await stopping;
  } finally {
    await service.stop();
    await end?.();
  }
}
