// The round trips that a service saves, and what that must not change.
import assert from "node:assert/strict";
import { once } from "node:events";
import * as net from "node:net";
import { performance } from "node:perf_hooks";
import { test } from "node:test";
import { CommitUnknown, readJson } from "oncemq";
import pg from "pg";
import { site } from "./nodes.js";
import { gate, setUp, stateOf, until } from "./services.js";

/** @import { TestContext } from "node:test" */
/** @import { SendArguments, ServiceOptions } from "oncemq" */

const LOCKED = "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
const ofPg = { skip: site.library === "prisma" }; // Prisma runs each statement by itself

/**
 * Does setUp behind a proxy that counts PostgreSQL's answers. It cuts a connection in place of one with the text cutAt.
 * @param {TestContext} t
 * @param {ServiceOptions} [options]
 */
async function setUpMetered(t, options) {
  const meter = { trips: 0, statements: 0, cutAt: "" };
  const url = new URL(site.postgres);
  const port = Number(url.port);
  const proxy = net.createServer({ noDelay: true }, (near) => {
    const far = net.connect(port, url.hostname).setNoDelay();
    let rest = Buffer.alloc(0);
    near.on("error", () => {}).on("close", () => far.destroy()).pipe(far);
    far.on("error", () => {}).on("close", () => near.destroy()).on("data", (data) => {
      if (meter.cutAt && data.includes(meter.cutAt)) return void near.destroy();
      for (rest = Buffer.concat([rest, data]); rest.length > 4 && rest.length > rest.readInt32BE(1);) {
        if (rest[0] === "Z".charCodeAt(0)) meter.trips++;
        if (rest[0] === "C".charCodeAt(0)) meter.statements++;
        rest = rest.subarray(1 + rest.readInt32BE(1));
      }
      near.write(data);
    });
  });
  await once(proxy.unref().listen(0, url.hostname), "listening");
  const all = await setUp(t, options, /** @type {net.AddressInfo} */ (proxy.address()).port);
  /** @param {() => Promise<unknown>} call */
  const tripsOf = async (call) => {
    const before = meter.trips;
    await call();
    return meter.trips - before;
  };
  return { ...all, meter, tripsOf };
}

/**
 * Keeps new timers of exactly that many ms from firing, until its result is called.
 * @param {TestContext} t
 * @param {number} ms
 */
function suspendTimers(t, ms) {
  const real = setTimeout;
  /** @type {any} */
  const stretched = (/** @type {() => void} */ call, /** @type {number} */ own, /** @type {[]} */ ...rest) =>
    real(call, own === ms ? 3_600_000 : own, ...rest);
  const { mock } = t.mock.method(globalThis, "setTimeout", stretched);
  return () => mock.restore();
}

/** @type {(address: string, count: number, groups?: number) => SendArguments[]} */
function many(address, count, groups = 0) {
  return Array.from({ length: count }, (_, n) => [address, n, { groupId: groups ? `g${n % groups}` : undefined }]);
}

/** @type {(admin: pg.Pool, text: string) => Promise<unknown>} */
function refuse(admin, text) {
  return admin.query(`ALTER TABLE oncemq.outbox ADD CONSTRAINT refused CHECK (position('${text}' IN message) = 0)`);
}

/** @param {any} error */
function isRefusal(error) {
  return !(error instanceof CommitUnknown) && /refused/.test(`${error} ${error.cause}`);
}

test("a row and its sends take three round trips, in a transaction and in a handler", ofPg, async (t) => {
  const { service, name, client, book, place, meter, tripsOf } = await setUpMetered(t, { relay: false });
  /** @type {(tx: any, account: string) => Promise<void>} */
  const work = async (tx, account) => {
    await service.send(tx, `${name}.out`, "before", { groupId: "g" });
    await book(tx, account);
    await service.send(tx, `${name}.out`, "after");
  };
  await place(`${name}.out`);
  assert.equal(await tripsOf(() => service.transaction((tx) => work(tx, "a"))), 3);
  assert.equal(await tripsOf(() => service.transaction((tx) => book(tx, "b"))), 3);
  /** @type {number[]} */
  const began = [];
  service.handle(name, (tx, /** @type {string} */ account) => work(tx, `${began.push(meter.trips)}${account}`),
    { concurrency: 1 });
  for (const body of ['"c"', '"d"']) await client.send(name, body);
  await service.start();
  await until(() => began.length === 2);
  assert.equal(began[1] - began[0], 3);
});

test("a batch and its sends take four round trips", ofPg, async (t) => {
  const { service, name, client, run, meter } = await setUpMetered(t, { relay: false });
  /** @type {number[]} */
  const began = [];
  service.handleBatch(name, async (tx, values) => {
    began.push(meter.trips);
    for (const [cause] of values.entries()) await service.send(tx, `${name}.out`, 0, { cause, groupId: `g${cause}` });
    await run(tx, "SELECT 1");
  }, { concurrency: 1 });
  await client.transaction((tx) => Array.from({ length: 200 }, () => tx.send(name, "0")));
  await service.start();
  await until(() => began.length === 2);
  assert.equal(began[1] - began[0], 4);
});

test("2,000 sends take few round trips, and keep their order", async (t) => {
  const { service, name, admin, transact, place, tripsOf } = await setUpMetered(t);
  await place(`${name}.first`);
  /** @type {((tx: any, sends: SendArguments[]) => Promise<unknown>)[]} */
  const ways = [(tx, all) => Promise.all([service.sendAll(tx, all.slice(0, -1)), service.send(tx, ...all[1999])])];
  if (!ofPg.skip) {
    ways.push((tx, sends) => Promise.all(sends.map((send) => service.send(tx, ...send))), async (tx, sends) => {
      for (const send of sends) await service.send(tx, ...send);
    });
  }
  for (const groups of [0, 2000]) {
    for (const way of ways) {
      const trips = await tripsOf(() => service.transaction((tx) => way(tx, many(name, 2000, groups))));
      assert.ok(trips <= 20, `${trips} round trips`);
    }
  }
  assert.ok(await tripsOf(() => transact((tx) => service.sendAll(tx, many(name, 2000, 2000)))) <= 20);
  const { rows } = await admin.query("SELECT message FROM oncemq.outbox ORDER BY seq OFFSET 1");
  assert.equal(rows.length, 2000 * (2 * ways.length + 1));
  assert.equal(rows.findIndex(({ message }, index) => !String(message).endsWith(String(index % 2000))), -1);
});

test("one invalid send stores none of its call, and equal ones all count", async (t) => {
  const { service } = await setUp(t);
  service.handle("jobs", async (tx) => {
    await assert.rejects(service.sendAll(tx, [["out", 1], ["out", undefined]]), /JSON cannot hold/);
    await assert.rejects(service.sendAll(tx, /** @type {any} */ ([{ address: "out" }])), /must be an array/);
    await service.sendAll(tx, []);
    await service.sendAll(tx, new Map([["a", 2], ["b", 2]]));
    await service.sendAll(tx, [["c", 2], ["c", 2]]);
  });
  const { sent, error } = await service.deliver("jobs", 0);
  assert.ifError(error);
  assert.deepEqual(sent.map(({ address }) => address), ["a", "b", "c", "c"]);
  assert.notEqual(sent[2].duplicateId, sent[3].duplicateId);
});

test("a commit wakes the relay, whose polls are one statement each", ofPg, async (t) => {
  const { service, name, meter, place, next } = await setUpMetered(t);
  const resumePolls = suspendTimers(t, 100);
  await service.start();
  for (let n = 0; n < 5; n++) {
    await place(name, n);
    assert.equal(readJson(await next(name)), n);
  }
  resumePolls();
  await place(name);
  await next(name);
  await until(async () => (await service.health()).outbox?.rows === 0);
  const { trips } = meter;
  await until(() => meter.trips > trips + 1);
  const before = { ...meter };
  await until(() => meter.trips > before.trips + 11); // more than a second, in which the floor is reviewed
  assert.equal(meter.statements - before.statements, meter.trips - before.trips);
});

test("a send that waits fails the statement or the commit that carries it, with a known outcome", ofPg, async (t) => {
  const { service, name, admin, run, book, nest, booked, count, place } = await setUp(t);
  await place(name);
  await refuse(admin, "wrong");
  /** @type {((tx: any) => unknown)[]} */
  const followers = [() => {}, (tx) => book(tx, "b"), (tx) => run(tx, "SELECT 1"), (tx) => nest(tx, async () => {})];
  for (const follow of followers) {
    await assert.rejects(service.transaction(async (tx) => {
      await book(tx, "a");
      await service.send(tx, name, "wrong");
      await follow(tx);
    }), isRefusal);
  }
  await admin.query("ALTER TABLE oncemq.outbox RENAME TO gone");
  await assert.rejects(place(name), { code: "42P01" });
  assert.deepEqual([await booked(), await count("oncemq.gone")], ["", 1]);
});

test("a savepoint recovers from a refused send, and keeps an earlier one", async (t) => {
  const { service, name, admin, run, count, place } = await setUp(t);
  await place(name);
  await refuse(admin, "wrong");
  await service.transaction(async (tx) => {
    await service.send(tx, name, "good");
    await run(tx, "SAVEPOINT s");
    await assert.rejects(service.send(tx, name, "wrong"), isRefusal);
    await run(tx, "ROLLBACK TO s");
  });
  assert.equal(await count("oncemq.outbox"), 2);
});

const ofPlainPg = { skip: !["url", "pg"].includes(site.library) };
test("a send outlives a statement that pg cannot encode", ofPlainPg, async (t) => {
  const { service, name, count } = await setUp(t);
  await service.transaction(async (/** @type {any} */ tx) => {
    await service.send(tx, name, "a");
    await assert.rejects(tx.query("SELECT $1::text", [{ toPostgres: () => assert.fail("no text") }]), /no text/);
    await service.send(tx, name, "b");
    const query = { text: "SELECT $1::int, 2", values: [1], rowMode: "array" };
    assert.deepEqual((await tx.query(query)).rows, [[1, 2]]);
  });
  assert.equal(await count("oncemq.outbox"), 2);
});

test("a commit with sends whose answer is lost is unknown, and a late send is refused", ofPg, async (t) => {
  const { service, name, meter, count, place } = await setUpMetered(t);
  const ended = await service.transaction(async (tx) => ({ tx, sent: await service.send(tx, name, "a") }));
  await assert.rejects(service.send(ended.tx, name, "late"));
  meter.cutAt = "COMMIT";
  await assert.rejects(place(name), CommitUnknown);
  assert.equal(await count("oncemq.outbox"), 2);
});

test("a send gets its number only once it has its group, and calls lock their groups in one order", async (t) => {
  const { service, name, admin, run, count, place } = await setUp(t);
  await place(name, "first");
  const [locked, bank] = [gate(), gate()];
  const holder = service.transaction(async (tx) => {
    await service.send(tx, name, "second", { groupId: "g7" });
    await run(tx, "SELECT 1");
    locked.open();
    await bank.opened;
    await service.send(tx, name, "third", { groupId: "g7" });
  });
  await locked.opened;
  const sends = many(name, 20, 20);
  const others = [sends, [...sends].reverse()].map((each) => service.transaction((tx) => service.sendAll(tx, each)));
  await until(async () => await count(LOCKED) === 2);
  bank.open();
  await Promise.all([holder, ...others]);
  const { rows } = await admin.query("SELECT message FROM oncemq.outbox ORDER BY seq");
  assert.deepEqual([rows.length, rows[2].message.includes("third")], [43, true]);
});

test("many sends lock all groups at half of the lock table", async (t) => {
  const { service, name, run, count } = await setUp(t);
  const own = "pg_locks JOIN pg_database d ON d.oid = database WHERE datname = current_database() AND objsubid = 1";
  await service.transaction(async (tx) => {
    for (const send of many(`${name}.a`, 300, 300)) await service.send(tx, ...send);
    await service.sendAll(tx, many(`${name}.b`, 4000, 4000));
    await run(tx, "SELECT 1");
    assert.equal(await count(own), 3000 + 3); // with the keys -2, which it has twice, and -3
  });
  assert.equal(await count("oncemq.outbox"), 4300);
});

/**
 * Makes the commits of the account "a" wait for the test, and the first of them fail.
 * @param {Awaited<ReturnType<typeof setUp>>} all
 */
async function stallCommits({ admin }) {
  await admin.query(`CREATE SEQUENCE commits; CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      PERFORM pg_advisory_xact_lock(1); IF nextval('commits') = 1 THEN RAISE serialization_failure; END IF;
      RETURN NULL; END $$;
    CREATE CONSTRAINT TRIGGER stall AFTER INSERT ON bookings INITIALLY DEFERRED
      FOR EACH ROW WHEN (NEW.account = 'a') EXECUTE FUNCTION stall()`);
  const db = await admin.connect();
  await db.query("SELECT pg_advisory_lock(1)");
  return () => db.release(true);
}

/** @type {(t: TestContext, utilization: number) => void} */
function setUtilization(t, utilization) {
  t.mock.method(performance, "eventLoopUtilization", () => ({ idle: 0, active: 0, utilization }));
}

test("a worker whose event loop is busy fetches no message during a commit", async (t) => {
  setUtilization(t, 1);
  const all = await setUp(t);
  const { service, name, admin, client, book, booked, count } = all;
  const goOn = await stallCommits(all);
  await admin.query("SELECT nextval('commits')");
  service.handle(name, (tx, /** @type {string} */ account) => book(tx, account), { concurrency: 1 });
  for (const body of ['"a"', '"b"']) await client.send(name, body);
  suspendTimers(t, 2000);
  await service.start();
  await until(() => count(LOCKED));
  const during = await stateOf(name);
  goOn();
  assert.equal(during.in_flight, 1);
  await until(async () => await booked() === "a,b");
});

test("a worker fetches the next message during a commit, and keeps the order if that fails", async (t) => {
  setUtilization(t, 0);
  const all = await setUp(t);
  const { service, name, client, book, booked, count } = all;
  const goOn = await stallCommits(all);
  /** @type {string[]} */
  const calls = [];
  service.handle(name, (tx, /** @type {string} */ account) => calls.push(account) && book(tx, account),
    { concurrency: 1 });
  for (const body of ['"a"', '"b"', '"c"']) await client.send(name, body);
  suspendTimers(t, 2000); // so it does not give the next one back by itself
  await service.start();
  await until(async () => await count(LOCKED) && (await stateOf(name)).in_flight === 2);
  assert.deepEqual(calls, ["a"]);
  goOn();
  await until(async () => await booked() === "a,b,c"); // one failure would have made a dead letter
  assert.deepEqual(calls, ["a", "a", "b", "c"]);
});

test("no message waits behind a slow handler or a slow commit", async (t) => {
  setUtilization(t, 0);
  const all = await setUp(t);
  const { service, name, client, book, booked, count, another } = all;
  const [goOn, began, bank] = [await stallCommits(all), gate(), gate()];
  service.handle(name, async (tx, /** @type {string} */ account) => {
    began.open();
    await bank.opened;
    await book(tx, account);
  }, { concurrency: 1 });
  for (const body of ['"a"', '"b"']) await client.send(name, body);
  await service.start();
  await began.opened;
  assert.equal((await stateOf(name)).in_flight, 1);
  bank.open();
  await until(() => count(LOCKED));
  const other = another();
  other.handle(name, (tx, /** @type {string} */ account) => book(tx, account));
  await other.start();
  await until(async () => await booked() === "b");
  goOn();
  await until(async () => await booked() === "a,b");
});

test("a worker that has fetched a message ahead fetches no other while it handles that", async (t) => {
  setUtilization(t, 0);
  const { service, name, client, book } = await setUp(t);
  const [began, bank] = [gate(), gate()];
  service.handle(name, (tx, account) => account === "a" ? book(tx, "a") : Promise.all([began.open(), bank.opened]),
    { concurrency: 1 });
  for (const body of ['"a"', '"b"', '"c"']) await client.send(name, body);
  await service.start();
  await began.opened;
  await until(async () => (await stateOf(name)).depth === 2);
  assert.equal((await stateOf(name)).in_flight, 1);
  bank.open();
});

test("a stop starts no handler for a message that was fetched ahead", async (t) => {
  setUtilization(t, 0);
  const all = await setUp(t);
  const { service, name, admin, client, book, booked, count, next } = all;
  const goOn = await stallCommits(all);
  await admin.query("SELECT nextval('commits')");
  service.handle(name, (tx, /** @type {string} */ account) => book(tx, account), { concurrency: 1 });
  for (const body of ['"a"', '"b"']) await client.send(name, body);
  await service.start();
  await until(() => count(LOCKED));
  const stopped = service.stop();
  goOn();
  await stopped;
  assert.deepEqual([await booked(), (await next(name)).body], ["a", '"b"']);
});

test("a pool in pg's pipeline mode shares round trips too", { skip: site.library !== "url" }, async (t) => {
  const { url, name, book, booked, count, another } = await setUp(t);
  const pool = new pg.Pool({ connectionString: url, pipeline: true, query_timeout: 120_000 });
  t.after(() => pool.end());
  const service = another({}, pool);
  service.handle(name, async (tx) => {
    await service.send(tx, `${name}.out`, 1);
    await book(tx, "a");
  });
  await service.start();
  await service.transaction((tx) => service.send(tx, name, 1, { groupId: "g" }));
  await until(async () => await booked() === "a" && await count("oncemq.outbox") === 0);
});
