// An outbox for the tests in relays_test.go and node_test.go: outbox_driver.js BROKER LIBRARY DATABASE TABLE.
// It answers each line of its input with one line. LIBRARY is pg, knex or drizzle, and begins the transactions.
import { createInterface } from "node:readline";
import { classify, connect, Inbox, Outbox } from "oncemq";
import pg from "pg";

/** @import { Handler, Message, QueryFunction } from "oncemq" */
/** @typedef {(work: (query: QueryFunction) => Promise<void>) => Promise<void>} Transact */

const [urls, library, connectionString, table] = process.argv.slice(2);
const pool = new pg.Pool({ connectionString });
pool.on("error", () => {}).on("connect", (db) => db.on("error", () => {}));
const outbox = new Outbox({ table });
const inbox = new Inbox("ledger");

/** @type {Record<string, () => Promise<Transact>>} */
const LIBRARIES = {
  pg: async () => async (work) => {
    const db = await pool.connect();
    try {
      await db.query("BEGIN");
      await work((text, values) => db.query(text, values));
      await db.query("COMMIT");
      db.release();
    } catch (error) {
      db.release(true);
      throw error;
    }
  },
  async knex() {
    const { default: knex } = await import("knex");
    const orm = knex({ client: "pg", connection: connectionString, log: { warn: console.error } });
    return (work) => orm.transaction((trx) => work((text, values) => trx.raw(text.replace(/\$\d+/g, "?"), values)));
  },
  async drizzle() {
    const { sql } = await import("drizzle-orm");
    const orm = (await import("drizzle-orm/node-postgres")).drizzle(pool);
    return (work) => orm.transaction((trx) => work((text, values) => {
      const parts = text.split(/\$\d+/);
      return trx.execute(sql(Object.assign(parts, { raw: parts }), ...values));
    }));
  },
};
const transact = await LIBRARIES[library]();

function open() {
  return connect(urls, { silence: 120_000, onError: ({ message }) => console.error(message) });
}

/**
 * Returns a handler that books each message in the table ledger, and sends it on unless next is "-".
 * @type {(queue: string, next: string) => Handler}
 */
function booking(queue, next) {
  /** @type {(query: QueryFunction, message: Message) => Promise<void>} */
  const book = async (query, message) => {
    const values = [queue, message.groupId ?? "", Number(message.subject)];
    await query("INSERT INTO ledger (queue, writer, n) VALUES ($1, $2, $3)", values);
    if (next !== "-") await outbox.add(query, next, message);
  };
  if (library === "pg") return inbox.handler(pool, (db, message) => book((text, all) => db.query(text, all), message));
  return (_, message) => transact(async (query) => {
    if (await inbox.record(query, message)) await book(query, message);
  }).catch((error) => Promise.reject(classify(error)));
}

/** @type {Record<string, (...words: string[]) => Promise<unknown>>} */
const COMMANDS = {
  create: () => Promise.all([outbox.createTable(pool), inbox.createTable(pool)]),
  add: (address, group, first, count) => transact(async (query) => {
    for (let n = Number(first); n < Number(first) + Number(count); n++) {
      await outbox.add(query, address, null, { subject: String(n), groupId: group === "-" ? undefined : group });
    }
  }),
  async relay() {
    void outbox.relay(await open(), pool);
  },
  async work(queue, next) {
    void (await open()).consume(queue, booking(queue, next), { concurrency: 2 });
  },
  async status() {
    const status = await outbox.status(pool);
    return { ...status, oldestAge: status.oldestAge * 1e6 };
  },
};

for await (const line of createInterface(process.stdin)) {
  const [command, ...words] = line.split(" ");
  console.log(JSON.stringify(await COMMANDS[command](...words) ?? "done"));
}
