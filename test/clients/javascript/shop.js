// Sends orders, books each in an inbox, and sends its receipt. It prints every outcome that it is told.
// The arguments are the broker's URL and the database's. It stops sending at the end of its input.
import { connect, Inbox, OutcomeUnknown, RolledBack } from "oncemq";
import pg from "pg";

const client = await connect(process.argv[2], { timeout: 120_000, onError() {} });
const pool = new pg.Pool({ connectionString: process.argv[3] });
const inbox = new Inbox("shop");
await inbox.createTable(pool);
await pool.query("CREATE TABLE bookings (name TEXT)");
let orders = 0;
let attempts = 0;
process.stdin.resume();
process.once("SIGTERM", () => client.stop());

/** @param {Promise<void>} commit */
async function outcomeOf(commit) {
  try {
    await commit;
    return "committed";
  } catch (error) {
    if (error instanceof OutcomeUnknown) return `resolved ${await client.resolve(error.id)}`;
    if (error instanceof RolledBack) return "rolled back";
    throw error;
  }
}

/** @param {number} timeout */
async function produce(timeout) {
  while (!process.stdin.readableEnded) {
    const order = String(++orders);
    console.log("order", order, await outcomeOf(client.send("orders", order, { timeout })));
  }
}

const book = inbox.handler(pool, (db, order) => db.query("INSERT INTO bookings VALUES ($1)", [order.body]));
await Promise.all([
  Promise.all([produce(120_000), produce(500)]).then(() => client.send("sent", null)),
  client.consume("orders", async (tx, order) => {
    await book(tx, order);
    const receipt = `${order.body}/${++attempts}`;
    tx.send("receipts", receipt);
    console.log("receipt", receipt, await outcomeOf(tx.commit()));
  }, { concurrency: 6 }),
]);
await Promise.all([client.close(), pool.end()]);
