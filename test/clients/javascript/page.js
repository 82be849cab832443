// Runs the programs of the pages on the client, inbox and outbox of Node.js. The arguments are a URL and their files.
import assert from "node:assert/strict";
import { connect } from "oncemq";
import pg from "pg";

const [url, ...files] = process.argv.slice(2);
const client = await connect(url, { timeout: 120_000, silence: 120_000 });
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
await pool.query("CREATE TABLE bookings (account TEXT, cents BIGINT); CREATE TABLE orders (item TEXT)");
await client.send("orders", "a pear");
const queues = ["fees", "payments", "refunds", "tips"];
for (const queue of queues) {
  for (const id of ["a", "a", "b"]) await client.send(queue, { account: `${queue} ${id}`, cents: 5 }, { id });
}

const programs = Promise.all(files.map((file) => import(file)));
/** @param {string} queue */
const next = (queue) => client.transaction(async (tx) => {
  const message = await tx.receive(queue) ?? assert.fail();
  tx.accept(message);
  return message.body;
});
assert.equal(await next("receipts"), "paid: a pear");
assert.equal(await next("parcels"), "packed: two pears");
assert.equal(await next("sales"), "plums");
const accounts = queues.flatMap((queue) => [`${queue} a`, `${queue} b`]);
assert.deepEqual((await Promise.all(accounts.map(() => next("booked")))).sort(), accounts);
assert.equal((await pool.query("TABLE bookings")).rowCount, accounts.length);
process.kill(process.pid, "SIGTERM");
await Promise.all([programs, client.close(), pool.end()]);
