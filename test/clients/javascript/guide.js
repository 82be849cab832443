// Runs the programs of docs/clients/javascript-databases.md, whose files are the arguments. An order that is placed
// twice crosses them all, and each then ends by itself.
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { connect, readJson } from "oncemq";
import pg from "pg";

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
await pool.query(`CREATE TABLE orders (id TEXT PRIMARY KEY); CREATE TABLE bills (id TEXT, cents INT);
  CREATE TABLE bookings (account TEXT, cents INT); CREATE TABLE sales (id TEXT, cents INT)`);
const programs = Promise.all(process.argv.slice(2).map((file) => import(file)));

/** @param {() => Promise<unknown>} holds */
async function until(holds) {
  for (const end = performance.now() + 120_000; !await holds(); await pause(20)) assert.ok(performance.now() < end);
}

const api = `http://127.0.0.1:${process.env.PORT}`;
await until(() => fetch(`${api}/ready`).then(({ ok }) => ok, () => false));
const request = { method: "PUT", headers: { "content-type": "application/json" }, body: '{"customer":"a","cents":5}' };
for (const id of [1, 1, 2]) assert.equal((await fetch(`${api}/orders/${id}`, request)).status, 202);
await until(async () => (await pool.query("SELECT FROM bills WHERE id = '2'")).rowCount);
await until(async () => (await pool.query("TABLE bookings")).rowCount === 2);
assert.equal((await pool.query("TABLE bills")).rowCount, 2);
const client = await connect(String(process.env.NODES));
await client.transaction((tx) => [5, 200_000].forEach((cents, id) => tx.send("sales", JSON.stringify({ id, cents }))));
await client.consume("reviews", (_, review) => {
  assert.deepEqual(readJson(review), { id: 1, cents: 200_000 });
  client.stop();
});
await client.close();
assert.equal((await pool.query("TABLE sales")).rowCount, 2);
process.kill(process.pid, "SIGTERM");
await Promise.all([programs, pool.end()]);
