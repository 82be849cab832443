// What the tests of the service share. site.library says what kind of database the service gets.
import { setTimeout as pause } from "node:timers/promises";
import { Service } from "oncemq";
import pg from "pg";
import { cli, newQueue, open, PATIENT, site } from "./nodes.js";

/** @import { TestContext } from "node:test" */
/** @import { ServiceOptions } from "oncemq" */

/**
 * @typedef {object} Library
 * @property {any} database What the service gets.
 * @property {ServiceOptions} [options]
 * @property {(tx: any, account: string) => PromiseLike<unknown>} book Inserts a row in the library's usual way.
 * @property {(tx: any, text: string) => PromiseLike<unknown>} run
 * @property {(tx: any, work: (tx: any) => Promise<unknown>) => Promise<unknown>} nest Calls work under a savepoint.
 * @property {(work: (tx: any) => Promise<unknown>) => Promise<unknown>} transact Runs the program's own transaction.
 * @property {() => Promise<unknown>} end
 */

/** @type {Record<string, (url: string) => Promise<Library>>} */
const LIBRARIES = {
  url: async (url) => ({ ...await LIBRARIES.pg(url), database: url }),
  async pg(connectionString) {
    const pool = new pg.Pool({ connectionString }).on("error", () => {});
    return {
      database: pool,
      book: (tx, account) => tx.query("INSERT INTO bookings VALUES ($1, 5)", [account]),
      run: (tx, text) => tx.query(text),
      async nest(tx, work) {
        await tx.query("SAVEPOINT nested");
        await work(tx).catch((error) => tx.query("ROLLBACK TO nested").then(() => Promise.reject(error)));
      },
      async transact(work) {
        const db = await pool.connect();
        await db.query("BEGIN");
        await work(db);
        await db.query("COMMIT");
        db.release();
      },
      end: () => pool.end(),
    };
  },
  async drizzle(connectionString) {
    const { drizzle } = await import("drizzle-orm/node-postgres");
    const { integer, pgTable, text } = await import("drizzle-orm/pg-core");
    const { defineRelations } = Object(await import("drizzle-orm")); // from 1.0, where a table has its own casing
    const table = defineRelations ? Object(await import("drizzle-orm/pg-core")).snakeCase.table : pgTable;
    const bookings = table("bookings", { Account: text(), Cents: integer() }); // they need the casing
    const schema = { bookings };
    const config = defineRelations ? { relations: defineRelations(schema) } : { schema, casing: "snake_case" };
    const orm = drizzle(connectionString, Object(config));
    orm.$client.on("error", () => {});
    return {
      database: orm,
      book: (tx, Account) => tx.insert(bookings).values({ Account, Cents: 5 }),
      run: (tx, statement) => tx.execute(statement),
      nest: (tx, work) => tx.transaction(work),
      transact: (work) => orm.transaction(work),
      end: () => orm.$client.end(),
    };
  },
  async knex(connection) {
    const { default: knex } = await import("knex");
    const orm = knex({ client: "pg", connection });
    return {
      database: orm,
      book: (tx, account) => tx("bookings").insert({ account, cents: 5 }),
      run: (tx, text) => tx.raw(text),
      nest: (tx, work) => tx.transaction(work),
      transact: (work) => orm.transaction(work),
      end: () => orm.destroy(),
    };
  },
  async prisma(connectionString) {
    // The linters run without these packages, so their names are no literals.
    const [{ PrismaPg }, { PrismaClient }] = await Promise.all(
      ["@prisma/adapter-pg", "@prisma/client"].map((name) => import(name)));
    const transactionOptions = { maxWait: 1, timeout: 1 }; // the service must set its own
    const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString }), transactionOptions });
    return {
      database: prisma,
      options: { databaseUrl: connectionString },
      book: (tx, account) => tx.booking.create({ data: { account, cents: 5 } }),
      run: (tx, text) => tx.$executeRawUnsafe(text),
      nest: (tx, work) => tx.$transaction(work),
      transact: (work) => prisma.$transaction(work, { maxWait: PATIENT.timeout, timeout: PATIENT.timeout }),
      end: () => prisma.$disconnect(),
    };
  },
};

/** @param {() => unknown} holds */
export async function until(holds) {
  for (const end = performance.now() + PATIENT.timeout; !await holds(); await pause(20)) {
    if (performance.now() > end) throw new Error(`waited in vain until ${holds}`);
  }
}

/** @type {(queue: string) => Promise<{ depth: number, in_flight: number }>} */
export async function stateOf(queue) {
  return JSON.parse((await cli("queue", "info", queue, "-o", "json")).stdout);
}

/** Returns a promise, with the function that resolves it. */
export function gate() {
  let open = () => {};
  const opened = new Promise((resolve) => {
    open = () => resolve(undefined);
  });
  return { open, opened };
}

/**
 * Creates a database with the table bookings, and a service that has not started. One failure makes a dead letter.
 * @param {TestContext} t
 * @param {ServiceOptions} [options]
 * @param {number} [port] That of a proxy, through which the library reaches the server.
 */
export async function setUp(t, options, port) {
  const name = newQueue();
  const server = new pg.Client(site.postgres);
  await server.connect();
  await server.query(`CREATE DATABASE ${name}`).finally(() => server.end());
  const url = site.postgres.replace("/postgres?", `/${name}?`);
  const admin = new pg.Pool({ connectionString: url });
  await admin.query("CREATE TABLE bookings (account TEXT PRIMARY KEY, cents INT)");
  const library = await LIBRARIES[site.library](port ? Object.assign(new URL(url), { port }).href : url);
  const client = await open(t);
  /** @type {string[]} */
  const errors = [];
  /** @type {Service<any>[]} */
  const services = [];
  /** @type {(more?: ServiceOptions, database?: any, urls?: string) => Service<any>} */
  const another = (more, database = library.database, urls = site.tcp) => {
    const onError = (/** @type {Error} */ error) => errors.push(String(error));
    services.push(new Service(name, urls, database, { ...PATIENT, onError, ...library.options, ...more }));
    return services[services.length - 1];
  };
  t.after(async () => {
    await Promise.all(services.map((each) => each.stop()));
    await Promise.all([library.end(), admin.end()]);
  });
  const service = another(options);
  return {
    ...library, name, url, admin, client, errors, service, another,
    /** @type {(address: string, value?: unknown) => Promise<void>} */
    place: (address, value = "a") => service.transaction((tx) => service.send(tx, address, value)),
    /** @type {(rows: string) => Promise<number>} */
    count: async (rows) => Number((await admin.query(`SELECT count(*) FROM ${rows}`)).rows[0].count),
    booked: async () => (await admin.query("TABLE bookings ORDER BY 1")).rows.map(({ account }) => account).join(),
    next: (/** @type {string} */ queue) => client.transaction(async (tx) => {
      const message = await tx.receive(queue);
      if (!message) throw new Error(`no message in ${queue}; the service has reported: ${errors.join("\n")}`);
      tx.accept(message);
      return message;
    }),
  };
}
