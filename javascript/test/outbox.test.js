// test/guarantees/database plays the scenarios that the relays of all languages share.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { classify, Inbox, Outbox, Reject, RetryLater } from "oncemq";
import pg from "pg";
import { drain, newQueue, open, site, startProxy } from "./nodes.js";
import { stateOf, until } from "./services.js";

/** @param {import("node:test").TestContext} t */
async function setUp(t) {
  const [client, name] = [await open(t), newQueue()];
  const pool = new pg.Pool({ connectionString: site.postgres });
  t.after(() => pool.end());
  const [inbox, outbox] = [new Inbox(name), new Outbox({ table: name })];
  await Promise.all([inbox.createTable(pool), outbox.createTable(pool), outbox.createTable(pool)]);
  /** @type {<T>(work: (db: pg.PoolClient) => Promise<T>, end?: string) => Promise<T>} */
  const transact = async (work, end = "COMMIT") => {
    const db = await pool.connect();
    await db.query("BEGIN");
    return work(db).finally(() => db.query(end).finally(() => db.release()));
  };
  /** Runs a relay until it has sent a further message, and returns those before it. */
  const relayed = async (through = client) => {
    await transact((db) => outbox.add(db, `${name}.end`, null));
    const stop = new AbortController();
    const relay = outbox.relay(through, pool, { poll: 10, signal: stop.signal });
    await client.transaction(async (tx) => tx.accept(await tx.receive(`${name}.end`) ?? assert.fail()));
    stop.abort();
    await relay;
    return drain(client, name);
  };
  return { client, name, inbox, outbox, pool, transact, relayed };
}

test("only a committed row is sent, with its fields, and the relay leaves no setting behind", async (t) => {
  const { name, outbox, pool, transact, relayed } = await setUp(t);
  await transact((db) => outbox.add(db, name, "no"), "ROLLBACK");
  const id = await transact((db) => outbox.add(db, name, { pears: 2 }, { groupId: "g", properties: { shop: 1 } }));
  assert.equal((await outbox.status(pool)).rows, 1);
  const got = (await relayed()).map((each) => [each.body, each.groupId, each.properties, each.duplicateId]);
  assert.deepEqual(got, [[{ pears: 2 }, "g", { shop: 1 }, id]]);
  assert.deepEqual(await outbox.status(pool), { rows: 0, blockedRows: 0, oldestAge: 0, blocked: [] });
  assert.equal((await pool.query("SELECT 1 FROM pg_settings WHERE source = 'session'")).rowCount, 0);
});

test("concurrent calls of add in one transaction keep their order", async (t) => {
  const { name, outbox, transact, relayed } = await setUp(t);
  const numbers = [...Array(520).keys()]; // the 500th call in a group takes further statements
  await transact((db) => Promise.all(numbers.map((n) =>
    outbox.add((text, values) => db.query(text, values), name, n, { groupId: n === 1 ? undefined : "g" }))));
  assert.deepEqual((await relayed()).map(({ body }) => body), numbers);
});

test("addAll keeps the order, returns the IDs, and stores nothing after a rollback that overtakes it", async (t) => {
  const { name, outbox, transact, relayed } = await setUp(t);
  const large = "x".repeat(5 << 20); // the relay reads it with a second statement
  const ids = await transact((db) => outbox.addAll(db, [[name, 1, { groupId: "g" }], [name, large], [name, 3]]));
  /** @type {import("oncemq").SendArguments[]} */
  const undone = Array.from({ length: 700 }, (_, n) => [name, n, { groupId: `g${n}` }]);
  await transact((db) => Promise.all([outbox.addAll(db, undone), db.query("ROLLBACK; BEGIN")]));
  assert.deepEqual((await relayed()).map((each) => [each.body, each.duplicateId]),
    [[1, ids[0]], [large, ids[1]], [3, ids[2]]]);
});

/** @type {(address: string, length: number) => import("oncemq").SendArguments[]} */
const numbered = (address, length) => Array.from({ length }, (_, n) => [address, n]);

test("a relay keeps the rows that it has deleted ahead, if the broker does not get them", async (t) => {
  const { name, outbox, transact, relayed } = await setUp(t);
  const proxy = await startProxy(t);
  const through = await open(t, proxy.url);
  await transact((db) => outbox.addAll(db, numbered(`${name}.bulk`, 300)));
  proxy.lose = "commit";
  await relayed(through);
  assert.deepEqual([proxy.lose, (await stateOf(`${name}.bulk`)).depth], ["", 300]);
});

test("in a large batch, only a row that cannot go stays, with the rest of its group", async (t) => {
  const { name, outbox, pool, transact, relayed } = await setUp(t);
  await transact((db) => outbox.addAll(db, [1, 2, 3].map((n) => [name, n, { groupId: "g" }])));
  await transact((db) => outbox.addAll(db, numbered(`${name}.bulk`, 300)));
  await pool.query(`UPDATE ${name} SET message = 'garbage' WHERE seq = 2`);
  assert.deepEqual((await relayed()).map(({ body }) => body), [1]);
  const { rows } = await pool.query(`SELECT seq, blocked_address AS address FROM ${name} ORDER BY seq`);
  assert.deepEqual(rows, [{ seq: "2", address: "?" }, { seq: "3", address: name }]);
  assert.equal((await stateOf(`${name}.bulk`)).depth, 300);
});

test("a row that commits during a large turn is not overtaken by its group's next", async (t) => {
  const { name, outbox, pool, transact, relayed } = await setUp(t);
  const [late, lock] = [await pool.connect(), await pool.connect()];
  await late.query("BEGIN");
  await outbox.add(late, name, 1, { groupId: "g" });
  await transact((db) => outbox.addAll(db, numbered(`${name}.bulk`, 2100)));
  await lock.query(`BEGIN; SELECT FROM ${name} WHERE seq = 3 FOR UPDATE`); // the relay's delete waits for it
  const relaying = relayed();
  await until(() => stateOf(`${name}.bulk`).then(({ depth }) => depth === 2048, () => false));
  await late.query("COMMIT").finally(() => late.release());
  await transact((db) => outbox.add(db, name, 2, { groupId: "g" }));
  await lock.query("COMMIT").finally(() => lock.release());
  assert.deepEqual((await relaying).map(({ body }) => body), [1, 2]);
});

for (const groupId of [undefined, "g"]) {
  test(`an add with the group ${groupId} shares the outcome of a transaction that ends before it`, async (t) => {
    const { name, outbox, transact, relayed } = await setUp(t);
    const endings = ["COMMIT", "ROLLBACK", "ROLLBACK; BEGIN", "ROLLBACK TO nested", "RELEASE nested"];
    for (const ending of endings) {
      await transact(async (db) => {
        await outbox.add(db, `${name}.earlier`, "");
        await db.query("SAVEPOINT nested");
        await Promise.all([outbox.add(db, name, ending, { groupId: groupId && ending }), db.query(ending)]);
      });
    }
    assert.deepEqual((await relayed()).map(({ body }) => body).sort(), ["COMMIT", "RELEASE nested"]);
  });
}

test("a record that a rollback overtakes leaves its message new", async (t) => {
  const { client, name, inbox, transact } = await setUp(t);
  await client.send(name, "x");
  const [message] = await drain(client, name);
  await transact((db) => Promise.allSettled([inbox.record(db, message), db.query("ROLLBACK")]));
  assert.equal(await transact((db) => inbox.record(db, message)), true);
});

test("a driver that prepares every statement can add only in a transaction", async (t) => {
  const { name, outbox, pool, transact, relayed } = await setUp(t);
  /** @type {(db: pg.Pool | pg.PoolClient) => import("oncemq").QueryFunction} */
  const prepared = (db) => (text, values) => db.query({ text, values, ...{ queryMode: "extended" } });
  await assert.rejects(outbox.add(prepared(pool), name, "outside"), /outside a transaction/);
  await transact((db) => outbox.add(prepared(db), name, "inside"));
  assert.deepEqual((await relayed()).map(({ body }) => body), ["inside"]);
});

test("a message that would expire before it is due is not added", async (t) => {
  const { name, outbox, pool, transact } = await setUp(t);
  await assert.rejects(transact((db) => outbox.add(db, name, "x", { ttl: 1000, delay: 2000 })), /before it is due/);
  await transact((db) => outbox.add(db, name, "x", { ttl: 2000, delay: 1000 }));
  assert.equal((await outbox.status(pool)).rows, 1);
});

test("a query function that drops its rows can add", async (t) => {
  const { name, outbox, pool, transact } = await setUp(t);
  await transact((db) => outbox.add((text, values) => db.query(text, values).then(() => []), name, "x"));
  assert.equal((await outbox.status(pool)).rows, 1);
});

test("the statements of the inbox's ddl create a table that works", async (t) => {
  const { client, name, pool, transact } = await setUp(t);
  const table = `public.${name}_inbox`;
  const inbox = new Inbox(name, { table });
  for (const statement of inbox.ddl()) await pool.query(statement);
  await client.send(name, "x");
  const [message] = await drain(client, name);
  assert.equal(await transact((db) => inbox.record(db, message)), true);
  assert.equal(await transact((db) => inbox.record(db, message)), false);
});

test("add and record refuse a pool, and a query function without a result", async (t) => {
  const { client, name, inbox, outbox, pool } = await setUp(t);
  await client.send(name, "x");
  const [message] = await drain(client, name);
  await assert.rejects(outbox.add(pool, name, "x"), /TypeError.*outside a transaction/);
  await assert.rejects(inbox.record((text, values) => pool.query(text, values), message), /outside a transaction/);
  await assert.rejects(inbox.record(async () => {}, message), /TypeError.*must return the rows/);
  assert.equal((await outbox.status(pool)).rows, 0);
});

test("record knows a message only after a commit, and one that comes back through the outbox is new", async (t) => {
  const { client, name, inbox, outbox, transact, relayed } = await setUp(t);
  await client.send(name, "x", { duplicateId: "a" });
  const [message] = await drain(client, name);
  assert.equal(await transact((db) => inbox.record(db, message), "ROLLBACK"), true);
  await transact(async (db) => {
    assert.equal(await inbox.record(async (text, values) => (await db.query(text, values)).rows, message), true);
    await outbox.add(db, name, message);
    await outbox.add(db, name, { ...message, duplicateId: "own" });
    await outbox.add(db, name, message, { duplicateId: "own" });
  });
  assert.equal(await transact((db) => inbox.record(db, message)), false);
  const copies = await relayed();
  assert.deepEqual(copies.map(({ duplicateId }) => duplicateId === "own"), [false, true]);
  assert.equal(await transact((db) => inbox.record(db, copies[0])), true);
});

test("a recorded message that is sent back without the outbox is rejected, not skipped", async (t) => {
  const { client, name, inbox, transact } = await setUp(t);
  await client.send(name, "x");
  const [message] = await drain(client, name);
  await transact((db) => inbox.record(db, message));
  await client.send(name, message);
  const [copy] = await drain(client, name);
  await assert.rejects(transact((db) => inbox.record(db, copy)), Reject);
});

test("a group's lock lasts until the commit, also for more groups than PostgreSQL should lock singly", async (t) => {
  const { name, outbox, transact } = await setUp(t);
  /** @param {string} groupId */
  const addBeside = (groupId) => transact(async (db) => {
    await db.query("SET LOCAL lock_timeout = 1");
    await outbox.add(db, name, "x", { groupId });
  });
  await transact(async (db) => {
    await outbox.add(db, name, "x", { groupId: "g" });
    await assert.rejects(addBeside("g"), { code: "55P03" });
    await addBeside("other");
    for (let n = 0; n < 3010; n++) await outbox.add(db, name, "x", { groupId: String(n) });
    await assert.rejects(addBeside("other"), { code: "55P03" });
  });
});

test("createTable upgrades a table of v0.5.0", async (t) => {
  const { name, outbox, pool, transact, relayed } = await setUp(t);
  await pool.query(`DROP TABLE ${name}; ${outbox.ddl()[0]}`);
  await transact((db) => outbox.add(db, name, "old"));
  await outbox.createTable(pool);
  assert.deepEqual((await relayed()).map(({ body }) => body), ["old"]);
});

test("classify spares a message only for the database's troubles", async (t) => {
  const { pool } = await setUp(t);
  /** @param {Promise<unknown>} answer */
  const isSpared = (answer) => answer.then(() => assert.fail(), (error) => classify(error) instanceof RetryLater);
  const lost = new pg.Client(site.postgres).on("error", () => {});
  await lost.connect();
  assert.equal(await isSpared(lost.query("SELECT pg_terminate_backend(pg_backend_pid())")), true);
  assert.equal(await isSpared(lost.query("SELECT 1")), true);
  assert.equal(await isSpared(pool.query("TABLE missing")), true);
  assert.equal(await isSpared(pool.query("SELECT 1/0")), false);
  assert.equal(await isSpared(Promise.resolve("{").then(JSON.parse)), false);
});

test("a row marks only an ID that the outbox has invented", async (t) => {
  const { name, outbox, pool, transact } = await setUp(t);
  await transact((db) => outbox.add(db, name, "x"));
  await transact((db) => outbox.add(db, name, "x", { duplicateId: "own" }));
  const { rows } = await pool.query(`SELECT message FROM ${name} ORDER BY seq`);
  assert.deepEqual(rows.map((row) => row.message.includes("x-opt-oncemq-invented-id")), [true, false]);
});

test("what a worker adds for a message in its inbox names that as the cause", async (t) => {
  const { client, name, inbox, outbox, pool, transact } = await setUp(t);
  const handle = inbox.handler(pool, (db) => outbox.add(db, name, "handled"));
  const stop = new AbortController();
  for (const duplicateId of ["handled", "recorded"]) await client.send(name, duplicateId, { duplicateId });
  await client.consume(name, async (tx, message) => {
    if (message.body === "handled") return handle(tx, message);
    await transact(async (db) => await inbox.record(db, message) && outbox.add(db, name, "recorded"));
    stop.abort();
  }, { signal: stop.signal });
  await transact((db) => outbox.add(db, name, "without a cause"));
  const { rows } = await pool.query(`SELECT message FROM ${name} ORDER BY seq`);
  const causes = rows.map(({ message }) => new RegExp(`([0-9a-f]{16}) ${name}`).exec(message.toString())?.[1]);
  const hash = (/** @type {string} */ id) => createHash("sha256").update(id).digest("hex").slice(0, 16);
  assert.deepEqual(causes, [hash("handled"), hash("recorded"), undefined]);
});
