// Compares a service with the separate calls: service_speed.js BROKER DATABASE MESSAGES. Each message adds a row and
// sends a receipt. A run lasts until the relay has sent the last receipt.
import { setTimeout as pause } from "node:timers/promises";
import { classify, connect, Inbox, jsonMessage, Outbox, readJson, Service } from "oncemq";
import pg from "pg";

/** @typedef {(queue: string) => Promise<() => Promise<unknown>>} Start */

const [url, connectionString, messages] = process.argv.slice(2);
// The linters run without these packages, so their names are no literals.
const [{ PrismaPg }, { PrismaClient }] = await Promise.all(
  ["@prisma/adapter-pg", "@prisma/client"].map((name) => import(name)));
const settings = { connectionString, query_timeout: 25_000, pipeline: true };
const pool = new pg.Pool(settings);
const prisma = new PrismaClient({ adapter: new PrismaPg(settings), transactionOptions: { timeout: 30_000 } });
const inbox = new Inbox("speed", { table: "oncemq.inbox" });
const outbox = new Outbox({ table: "oncemq.outbox" });
await pool.query("CREATE TABLE bookings (account TEXT, cents INT); CREATE SCHEMA oncemq");
await Promise.all([inbox.createTable(pool), outbox.createTable(pool)]);

/** @typedef {(tx: any, data: any) => Promise<unknown>} Book */
/** @type {Book} */
const withPg = (db, { account, cents }) => db.query("INSERT INTO bookings VALUES ($1, $2)", [account, cents]);
/** @type {Book} */
const withPrisma = (tx, data) => tx.booking.create({ data });

/** @type {(database: any, book: Book, databaseUrl?: string) => Start} */
const asService = (database, book, databaseUrl) => async (queue) => {
  const service = new Service("speed", url, database, { databaseUrl });
  service.handle(queue, async (tx, order) => {
    await book(tx, order);
    await service.send(tx, "receipts", order);
  });
  await service.start();
  return () => service.stop();
};

/** @type {(handler: import("oncemq").Handler) => Start} */
const asCalls = (handler) => async (queue) => {
  const client = await connect(url);
  const running = Promise.all([client.consume(queue, handler, { concurrency: 4 }), outbox.relay(client, pool)]);
  return () => Promise.all([client.close(), running]);
};

/** @type {Record<string, Start[]>} */
const pairs = {
  pg: [asService(connectionString, withPg), asCalls(inbox.handler(pool, async (db, message) => {
    const order = readJson(message);
    await withPg(db, order);
    await outbox.add(db, "receipts", jsonMessage(order));
  }))],
  Prisma: [asService(prisma, withPrisma, connectionString), asCalls((_, message) =>
    prisma.$transaction(async (/** @type {any} */ tx) => {
      /** @type {import("oncemq").QueryFunction} */
      const query = (text, values) => tx.$queryRawUnsafe(text, ...values);
      if (!await inbox.record(query, message)) return;
      const order = readJson(message);
      await withPrisma(tx, order);
      await outbox.add(query, "receipts", jsonMessage(order));
    }).catch((/** @type {unknown} */ error) => Promise.reject(classify(error))))],
};

const sender = await connect(url);
const IS_DONE = "SELECT WHERE (SELECT count(*) FROM bookings) = $1 AND NOT EXISTS (TABLE oncemq.outbox)";

/** @type {(start: Start) => Promise<number>} */
async function messagesASecond(start) {
  await pool.query("TRUNCATE bookings, oncemq.inbox, oncemq.outbox");
  await sender.transaction((tx) => {
    for (let n = 0; n < Number(messages); n++) tx.send("orders", jsonMessage({ account: `a${n}`, cents: 5 }));
  });
  const began = performance.now();
  const stop = await start("orders");
  while (!(await pool.query(IS_DONE, [messages])).rowCount) await pause(20);
  const seconds = (performance.now() - began) / 1000;
  await stop();
  return Math.round(Number(messages) / seconds);
}

const median = (/** @type {number[]} */ rates) => rates.toSorted((a, b) => a - b)[2];
for (const [name, starts] of Object.entries(pairs)) {
  /** @type {number[][]} */
  const [service, calls] = [[], []];
  for (const start of starts) await messagesASecond(start); // warms up
  for (let pair = 0; pair < 5; pair++) {
    service.push(await messagesASecond(starts[0]));
    calls.push(await messagesASecond(starts[1]));
  }
  console.log(`${name}: service ${service}; separate ${calls}; ratio ${(median(service) / median(calls)).toFixed(2)}`);
}
await Promise.all([sender.close(), pool.end(), prisma.$disconnect()]);
