// A service's handlers and transactions, with each kind of database.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Writable } from "node:stream";
import { test } from "node:test";
import { CommitUnknown, Message, readJson, RetryLater } from "oncemq";
import pg from "pg";
import { bodies, cli, drain, site } from "./nodes.js";
import { gate, setUp, until } from "./services.js";

const LOCKED = "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
const OPEN = "pg_stat_activity WHERE datname = current_database() AND state = 'idle in transaction'";

test("a handler's rows and sends commit together, once, in tables outside the program's schema", async (t) => {
  const { service, name, client, book, booked, count, place, next } = await setUp(t);
  let attempts = 0;
  service.handle(`topic://${name}.sales`, async (tx, /** @type {string} */ account, message) => {
    await book(tx, account);
    await service.send(tx, `${name}.receipts`, { account, group: message.groupId }, { groupId: "all" });
    if (++attempts === 1) throw new RetryLater("not yet");
  }, { concurrency: 1 });
  await service.start();
  await until(async () => (await service.health()).broker);
  for (const body of ['"a"', '"a"', "{"]) await client.send(`topic://${name}.sales`, body, { id: body, groupId: "g" });
  assert.match((await next(`DLQ.${name}.sales`)).deadLetter?.description ?? "", /not JSON/);
  await place(`topic://${name}.sales`, "b");
  assert.deepEqual(readJson(await next(`${name}.receipts`)), { account: "a", group: "g" });
  assert.deepEqual(readJson(await next(`${name}.receipts`)), { account: "b" });
  assert.equal(await booked(), "a,b");
  assert.equal(await count("pg_tables WHERE schemaname = 'public'"), 1);
  await cli("sub", "info", `${name}.sales`, name);
});

test("a splitter keeps its parts, even if they are equal or not awaited", async (t) => {
  const { service, name, client, booked, book, place, next } = await setUp(t);
  service.handle(name, (tx, _, message) => {
    for (const part of ["x", "x", message, message, new Message("end")]) void service.send(tx, `${name}.parts`, part);
  });
  let parts = 0;
  service.handle(`${name}.parts`, async (tx, body) => {
    await book(tx, `${++parts} ${body}`);
    if (body === "end") await service.send(tx, `${name}.done`, parts);
  }, { concurrency: 1, parse: ({ body }) => body });
  await place(name);
  await service.start();
  await next(`${name}.done`);
  assert.equal(await booked(), '1 "x",2 "x",3 "a",4 "a",5 end');
  assert.deepEqual(await drain(client, `DLQ.${name}.parts`), []);
});

test("work that is replayed after a restore sends only what has changed", async (t) => {
  const { service, name, admin, client, nest, count, place, next } = await setUp(t);
  await cli("policy", "set", name, "history=1h");
  let runs = 0;
  service.handle(name, async (tx, _, message) => {
    for (const part of ["x", "x", message]) await service.send(tx, `${name}.out`, part);
    await nest(tx, (inner) => service.send(inner, `${name}.out`, "nested"));
    await service.send(tx, `${name}.runs`, ++runs);
  });
  await place(name);
  await service.start();
  await next(`${name}.runs`);
  await until(async () => JSON.parse((await cli("queue", "info", name, "-o", "json")).stdout).depth === 0);
  await admin.query("DELETE FROM oncemq.inbox");
  await cli("msg", "replay", name, "--since", "1h", "--partial", "--same-work", "--name", "restore");
  assert.equal((await next(`${name}.runs`)).body, "2");
  await until(async () => await count("oncemq.outbox") === 0);
  assert.deepEqual(await bodies(client, `${name}.out`), ['"x"', '"x"', '"a"', '"nested"']);
});

test("a job's successor is not handled if the job was done again without sending it", async (t) => {
  const { service, name, admin, client, next } = await setUp(t);
  let runs = 0;
  service.handle(name, (tx) => service.send(tx, `${name}.next`, ++runs));
  await client.send(name, "0", { id: "job" });
  await service.start();
  const stale = await next(`${name}.next`);
  await admin.query("DELETE FROM oncemq.inbox");
  await client.send(name, "0", { id: "job", properties: { oncemq_replay: "restore" } });
  await next(`${name}.next`);
  await client.send(name, stale);
  assert.match((await next(`DLQ.${name}`)).deadLetter?.description ?? "", /done again without it/);
});

test("a handler's mistakes and a bank's errors count, and commit nothing", async (t) => {
  const { service, name, client, book, run, booked, count, place, next } = await setUp(t);
  const refused = Object.assign(new Error("the bank refuses"), { code: "ECONNREFUSED" });
  /** @type {Record<string, (tx: any) => unknown>} */
  const mistakes = {
    "went on after a failed statement": (tx) => Promise.allSettled([book(tx, "went on after a failed statement")]),
    "must not commit": (tx) => Promise.allSettled([run(tx, "COMMIT")]),
    "or roll back": (tx) => Promise.allSettled([run(tx, "ROLLBACK"), book(tx, "outside")]),
    "the bank refuses": () => Promise.reject(refused),
    "cannot begin inside": () => place(`${name}.never`),
  };
  service.handle(name, async (tx, /** @type {string} */ mistake) => {
    await book(tx, mistake);
    await service.send(tx, `${name}.never`, mistake);
    await mistakes[mistake](tx);
  });
  await service.start();
  for (const mistake of Object.keys(mistakes)) {
    await place(name, mistake);
    assert.match((await next(`DLQ.${name}`)).deadLetter?.description ?? "", new RegExp(mistake));
  }
  assert.equal(await booked(), "");
  assert.equal(await count("oncemq.inbox WHERE consumer <> '#outbox'"), 0);
  await until(async () => await count("oncemq.outbox") === 0);
  assert.deepEqual(await drain(client, `${name}.never`), []);
});

test("an outage counts no failure, even if the handler catches it, and a savepoint lets work go on", async (t) => {
  const { service, name, book, run, nest, booked, place, next } = await setUp(t);
  /** @type {((tx: any) => unknown)[]} */
  const attempts = [
    (tx) => run(tx, "DELETE FROM missing"),
    (tx) => Promise.allSettled([run(tx, "DO 'BEGIN RAISE deadlock_detected; END'")]),
    (tx) => run(tx, "SELECT pg_terminate_backend(pg_backend_pid())"),
    (tx) => assert.rejects(nest(tx, async (inner) => book(inner, "a"))),
  ];
  service.handle(name, async (tx) => {
    await book(tx, "a");
    await service.send(tx, `${name}.done`, attempts.length);
    await attempts.shift()?.(tx);
  }, { concurrency: 1 });
  await place(name);
  await service.start();
  assert.equal((await next(`${name}.done`)).body, "1");
  assert.equal(await booked(), "a");
});

test("the time limit counts for a handler that hangs, whose transaction ends without it", async (t) => {
  const { service, name, book, booked, count, place, next } = await setUp(t);
  const bank = gate();
  /** @type {Promise<unknown> | undefined} */
  let late;
  service.handle(name, (tx) => {
    late = bank.opened.then(() => book(tx, "late"));
    return late;
  }, { timeout: 100 });
  await place(name);
  await service.start();
  assert.match((await next(`DLQ.${name}`)).deadLetter?.description ?? "", /did not finish within 100 ms/);
  await until(async () => await count(OPEN) === 0);
  bank.open();
  await assert.rejects(late ?? assert.fail());
  assert.equal(await booked(), "");
});

test("a stalled statement counts no failure, and no later transaction commits half of its work", async (t) => {
  /** @type {pg.Client[]} */
  const own = [];
  t.after(() => own[0]?.end()); // first, because a pool cannot end while its statement waits
  const { service, name, url, admin, errors, book, run, booked, count, place, another } = await setUp(t);
  await admin.query("CREATE TABLE credits ()");
  const migration = new pg.Client(url);
  own.push(migration);
  await migration.connect();
  await migration.query("BEGIN; LOCK TABLE credits");
  const hasty = another({ timeout: 200 });
  await assert.rejects(hasty.transaction(async (tx) => {
    await book(tx, "half");
    await run(tx, "INSERT INTO credits DEFAULT VALUES");
  }), /200 ms/);
  const waiting = "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
  await until(async () => await count(waiting) === 0);
  service.handle(name, (tx) => run(tx, "INSERT INTO credits DEFAULT VALUES"), { timeout: 200 });
  await place(name);
  await service.start();
  await until(() => errors.some((each) => /^RetryLater.*200 ms/.test(each)));
  await migration.query("COMMIT");
  await until(async () => await count("credits") === 1 && await count(LOCKED) === 0);
  await service.transaction((tx) => book(tx, "next"));
  assert.equal(await booked(), "next");
});

test("a handler that loses its message at the settle-timeout gets no signal, and commits once", async (t) => {
  const { service, name, book, booked, place, errors } = await setUp(t);
  await cli("policy", "set", name, "settle-timeout=1s", "max-failures=100");
  /** @type {boolean[]} */
  const signalled = [];
  service.handle(name, async (tx, _value, _message, { signal }) => {
    await until(() => errors.some((each) => each.includes("has lost its message")));
    signalled.push(signal.aborted);
    await book(tx, "a");
  });
  await place(name);
  await service.start();
  await until(() => signalled.length > 0);
  assert.deepEqual(signalled, [false]);
  await until(booked);
});

test("a transaction is checked before its commit, and nothing outlasts its rollback", async (t) => {
  const { service, name, admin, book, run, booked, count } = await setUp(t);
  await admin.query("CREATE TABLE later (n INT UNIQUE DEFERRABLE INITIALLY DEFERRED)");
  /** @param {string} text */
  const attempt = (text) => service.transaction(async (tx) => {
    await book(tx, "a");
    await service.send(tx, name, "a");
    await Promise.allSettled([run(tx, text)]);
  });
  await assert.rejects(attempt("SELECT 1/0"), /^OncemQError: the function went on/);
  await assert.rejects(attempt("ROLLBACK"), /must not commit or roll back/);
  await assert.rejects(attempt("INSERT INTO later VALUES (1), (1)"), (error) => !(error instanceof CommitUnknown));
  const slow = gate();
  /** @type {Promise<unknown>[]} */
  let overtaken = [];
  await assert.rejects(service.transaction((tx) => {
    overtaken = [service.send(tx, name, "a"), slow.opened.then(() => book(tx, "late"))];
    return Promise.all([...overtaken, Promise.reject(new Error("invalid"))]);
  }), /invalid/);
  slow.open();
  await Promise.allSettled(overtaken);
  assert.equal(await booked(), "");
  assert.equal(await count("oncemq.outbox"), 0);
  assert.equal(await service.transaction(() => "result"), "result");
  assert.equal(await count("oncemq.inbox"), 0);
});

const ofOrms = { skip: ["url", "pg"].includes(site.library) }; // pg has no nested transactions
test("no send outlasts the rollback of a nested transaction", ofOrms, async (t) => {
  const { service, name, book, nest, booked, count } = await setUp(t);
  await service.transaction(async (tx) => {
    /** @type {Promise<unknown>[]} */
    let overtaken = [];
    await assert.rejects(nest(tx, (inner) => {
      overtaken = [service.send(inner, name, "a"), service.send(inner, name, "b", { groupId: "b" })];
      return Promise.all([...overtaken, Promise.reject(new Error("invalid"))]);
    }), /invalid/);
    await Promise.allSettled(overtaken);
    await book(tx, "outer");
  });
  assert.equal(await booked(), "outer");
  assert.equal(await count("oncemq.outbox"), 0);
  await service.transaction((tx) => Promise.allSettled([
    service.send(tx, name, "outer"),
    nest(tx, async (inner) => {
      for (const account of ["a", "b", "c"]) await book(inner, account);
      throw new Error("invalid");
    }),
  ]));
  assert.equal(await count("oncemq.outbox"), 1);
});

test("Knex's nested transaction can end itself", { skip: site.library !== "knex" }, async (t) => {
  const { service, book, booked } = await setUp(t);
  await service.transaction(async (/** @type {any} */ tx) => {
    await assert.rejects(tx.transaction((/** @type {any} */ inner) => {
      book(inner, "debit").then(() => inner.rollback(new Error("no credit")));
    }), /no credit/);
    await book(tx, "outer");
  });
  assert.equal(await booked(), "outer");
});

const ofDrizzle = { skip: site.library !== "drizzle" };
test("Drizzle keeps its schema and the classes of its errors", ofDrizzle, async (t) => {
  const { service, book } = await setUp(t);
  const { DrizzleQueryError } = await import("drizzle-orm");
  await service.transaction((tx) => book(tx, "a"));
  const found = await service.transaction((/** @type {any} */ tx) => tx.query.bookings.findMany());
  assert.deepEqual(found, [{ Account: "a", Cents: 5 }]);
  await assert.rejects(service.transaction((tx) => book(tx, "a")), DrizzleQueryError);
});

test("Knex can cancel a statement", { skip: site.library !== "knex" }, async (t) => {
  const { service, count } = await setUp(t);
  const sleep = (/** @type {any} */ tx) => tx.raw("SELECT pg_sleep(3600)").timeout(500, { cancel: true });
  await assert.rejects(service.transaction(sleep), /timeout of 500ms/);
  assert.equal(await count("pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"), 0);
});

test("Knex's timeout counts a failure", { skip: site.library !== "knex" }, async (t) => {
  const { service } = await setUp(t);
  service.handle("reports", (/** @type {any} */ tx, cancel) =>
    tx.raw("SELECT pg_sleep(3600)").timeout(100, { cancel }));
  for (const cancel of [true, false]) {
    const { outcome, error } = await service.deliver("reports", cancel);
    assert.match(`${outcome}: ${error}`, /^failed: .*timeout of 100ms/);
  }
});

test("Knex cancels nothing with a process ID of a pooler", { skip: site.library !== "knex" }, async (t) => {
  const { service, database, admin, count } = await setUp(t);
  const sleepers = "pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
  const other = admin.query("SELECT pg_sleep(3600)").catch((error) => error.code);
  await until(() => count(sleepers));
  const [{ pid }] = (await admin.query(`SELECT pid FROM ${sleepers}`)).rows;
  database.client.pool.on("createSuccess", (/** @type {unknown} */ _, /** @type {any} */ db) => db.processID = pid);
  const sleep = (/** @type {any} */ tx) => tx.raw("SELECT pg_sleep(1)").timeout(100, { cancel: true });
  await assert.rejects(service.transaction(sleep), /timeout of 100ms/);
  await admin.query("SELECT pg_terminate_backend($1)", [pid]);
  assert.equal(await other, "57P01"); // ended only now
});

// Like a stream of pg-query-stream, this query submits itself and has no text.
test("a query can be a stream", { skip: !["url", "pg"].includes(site.library) }, async (t) => {
  const { service } = await setUp(t);
  const rows = await service.transaction(async (/** @type {any} */ tx) => {
    const inner = new pg.Query("SELECT 1 AS n");
    const stream = Object.create(inner, { text: { value: undefined } });
    stream.submit = inner.submit.bind(inner);
    return (await once(tx.query(stream), "end"))[0].rows;
  });
  assert.deepEqual(rows, [{ n: 1 }]);
});

/**
 * Opens a cursor as pg-cursor does, and returns a function that waits for one more row.
 * @param {any} tx
 * @param {string} text
 */
async function openCursor(tx, text) {
  const db = site.library === "knex" ? await tx.client.acquireConnection() : tx;
  /** @type {any} */
  const connection = await new Promise((resolve) => db.query({
    submit(/** @type {any} */ given) {
      given.parse({ text });
      given.bind({});
      given.describe({ type: "P" });
      given.flush();
      resolve(given);
    },
    handleRowDescription() {}, handleDataRow() {}, handlePortalSuspended() {}, handleError() {},
  }));
  return () => {
    connection.execute({ rows: 1 });
    connection.flush();
    return once(connection, "portalSuspended");
  };
}

const ofStreams = { skip: !["url", "pg", "knex"].includes(site.library) };

test("a wait behind an open stream counts a failure, and a stream's own wait does not", ofStreams, async (t) => {
  const { service } = await setUp(t);
  service.handle("export", async (tx, /** @type {{ from: string, reads?: true, sends?: true }} */ job) => {
    const read = await openCursor(tx, `SELECT * FROM ${job.from}`);
    if (job.reads) await read();
    if (job.sends) await service.send(tx, "rows", 1);
  }, { timeout: 1000 });
  const from = "generate_series(1, 9)";
  const jobs = [{ from: "pg_sleep(3600)", reads: true, sends: true }, { from, reads: true, sends: true },
    { from, sends: true }, { from, reads: true }];
  const [stalled, ...mistakes] = await Promise.all(jobs.map((job) => service.deliver("export", job)));
  assert.equal(stalled.outcome, "retry");
  for (const { outcome, error } of mistakes) {
    assert.equal(outcome, "failed");
    assert.match(String(error), /behind its open stream/);
  }
});

/**
 * Begins a COPY as pg-copy-streams does.
 * @param {any} tx
 */
function openCopy(tx) {
  const submit = (/** @type {any} */ connection) => connection.query("COPY bookings FROM STDIN");
  tx.query(Object.assign(new Writable(), { submit, handleCopyInResponse() {}, handleError() {} }));
}

const ofPg = { skip: !["url", "pg"].includes(site.library) };
test("each kind of query is one statement, whose stall counts no failure", ofPg, async (t) => {
  const { service } = await setUp(t);
  const stalls = "SELECT repeat('x', 100000), pg_sleep(n) FROM unnest('{0, 3600}'::int[]) AS n";
  /** @type {Record<string, (tx: any) => unknown>} */
  const jobs = {
    copy: (tx) => new Promise(() => openCopy(tx)),
    events: (tx) => once(tx.query(new pg.Query(stalls)), "end"),
    callback: (tx) => new Promise((resolve) => tx.query(stalls, resolve)),
    async cursor(tx) {
      const read = await openCursor(tx, "SELECT pg_sleep(0.2) FROM generate_series(1, 9999)");
      for (;;) await read();
    },
    forgottenCopy: openCopy,
  };
  service.handle("import", (tx, /** @type {string} */ job) => jobs[job](tx), { timeout: 1000 });
  const results = await Promise.all(Object.keys(jobs).map((job) => service.deliver("import", job)));
  assert.deepEqual(results.map(({ outcome }) => outcome), ["retry", "retry", "retry", "retry", "failed"]);
});

test("a unit test gets the values and addresses that a handler sends, and needs a handler", async (t) => {
  const { service, name, nest } = await setUp(t);
  service.handle("topic://paid", async (tx, /** @type {{ at: string }} */ { at }, { groupId }) => {
    await nest(tx, (inner) => service.send(inner, "topic://shipped", at, { groupId }));
  });
  const { sent } = await service.deliver("topic://paid", { at: new Date(0) }, { groupId: "g" });
  assert.deepEqual(sent.map((each) => [each.address, each.groupId, readJson(each)]),
    [["topic://shipped", "g", "1970-01-01T00:00:00.000Z"]]);
  assert.equal((await service.deliver(`topic://paid::${name}`, new Message("{"))).outcome, "rejected");
  await assert.rejects(service.deliver("paid", 1), /no handler for paid/);
});

test("Knex cannot end the transaction early", { skip: site.library !== "knex" }, async (t) => {
  const { service, book, booked, count } = await setUp(t);
  for (const end of ["commit", "rollback"]) {
    await assert.rejects(service.transaction(async (/** @type {any} */ tx) => {
      await book(tx, end);
      await tx[end]();
    }), /must not commit or roll back/);
  }
  await until(async () => await count(OPEN) === 0);
  assert.equal(await booked(), "");
});

test("it sends in the caller's own transaction, and not outside one", async (t) => {
  const { service, name, admin, database, transact, count } = await setUp(t);
  await transact((tx) => service.send(tx, name, "a", { groupId: "g" }));
  await assert.rejects(service.send(site.library === "url" ? admin : database, name, "b"), /outside a transaction/);
  assert.equal(await count("oncemq.outbox"), 1);
});

test("a transaction waits for the disk even if its only send was rolled back", async (t) => {
  const { service, name, admin, run, nest, book, booked, count } = await setUp(t);
  // The trigger runs at the commit. It sets local, because the standby is missing.
  await admin.query(`CREATE FUNCTION insist() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      ASSERT current_setting('synchronous_commit') = 'on'; SET LOCAL synchronous_commit = local; RETURN NULL; END $$;
    CREATE CONSTRAINT TRIGGER insist AFTER INSERT ON bookings INITIALLY DEFERRED
      FOR EACH ROW EXECUTE FUNCTION insist()`);
  await service.transaction(async (tx) => {
    await run(tx, "SET LOCAL synchronous_commit = off");
    await book(tx, "a");
    await assert.rejects(nest(tx, async (inner) => {
      await service.send(inner, name, "undone");
      throw new Error("undo");
    }), /undo/);
  });
  assert.deepEqual([await booked(), await count("oncemq.outbox")], ["a", 0]);
});

test("a transaction that only reads waits for the standby, and its outcome may be unknown", async (t) => {
  const { service, admin, run, count } = await setUp(t);
  const waiting = "pg_stat_activity WHERE datname = current_database() AND wait_event = 'SyncRep'";
  // Prisma hides the warning with which PostgreSQL answers a cancelled wait.
  for (const end of site.library === "prisma" ? ["terminate"] : ["terminate", "cancel"]) {
    const unknown = assert.rejects(service.transaction((tx) => run(tx, "SET LOCAL synchronous_commit = on")),
      CommitUnknown);
    await Promise.race([unknown, until(async () => await count(waiting) === 1)]);
    await admin.query(`SELECT pg_${end}_backend(pid) FROM ${waiting}`);
    await unknown;
    await until(async () => await count(waiting) === 0);
  }
});
