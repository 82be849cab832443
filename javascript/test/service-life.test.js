// A service's arguments, tables, start and stop.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import * as net from "node:net";
import { test } from "node:test";
import { inspect } from "node:util";
import { Inbox, Outbox, Service } from "oncemq";
import pg from "pg";
import { cli, site } from "./nodes.js";
import { gate, setUp, until } from "./services.js";

test("a URL is used as it was meant, or refused without showing its password", () => {
  const make = (/** @type {string} */ url) => new Service("shop", site.tcp, url);
  const passwords = ["hidden/x", "hidden#x", "12/hidden", "12#hidden", "12?hidden", "x@hidden/y"];
  for (const [url, text] of [
    ["jdbc:postgresql://a/db?password=hidden", 'not "jdbc:postgresql:"'],
    ["'postgres://me:hidden@a/db'", `not "'postgres:"`],
    ["me:hidden@a/db", "must begin with postgres://"],
    ["postgres://a/db?schema=hidden", "option schema"],
    ["postgres://a/db?dbname=hidden", "option dbname"],
    ...passwords.map((password) => [`postgres://me:${password}@a/db`, "percent-encode"]),
  ]) assert.throws(() => make(url), (error) => `${error}`.includes(text) && !inspect(error).includes("hidden"), url);
  for (const rest of ["me:p@ss@a/db?schema=public", "me@/db?host=/run/pg", "a/d@b?user=me@x", "[::1]:5/db\n", ""]) {
    assert.ok(make(`postgres://${rest}`));
  }
});

test("a transaction lowers only the server's longer limits", async (t) => {
  const { name, url, admin, another } = await setUp(t);
  await admin.query(`ALTER DATABASE ${name} SET idle_in_transaction_session_timeout = '1d';
    ALTER DATABASE ${name} SET statement_timeout = '2min'`);
  const { rows } = await another({ timeout: 595_000 }, url).transaction((/** @type {any} */ db) => db.query(`SELECT
    current_setting('idle_in_transaction_session_timeout') AS idle, current_setting('statement_timeout') AS one`));
  assert.deepEqual(rows, [{ idle: "10min", one: "2min" }]);
});

for (const [cure, sent] of /** @type {const} */ ([["drop", ["new"]], ["send", ["old", "new"]]])) {
  test(`a copy with unsent messages is refused, with one statement to ${cure} them`, async (t) => {
    const { service, name, admin, errors, count, another, place, next } = await setUp(t);
    await place(name, "old");
    await admin.query("INSERT INTO oncemq.inbox VALUES ('#outbox', 'outbox', 42), ('#outbox', 'outbox@42', 1)");
    await service.start().catch((error) => errors.push(String(error))); // on a busy machine, only its relay finds out
    await until(() => errors.some((each) => each.includes("may also be the original")));
    const [, statement] = new RegExp(`To ${cure} .* run: (.*)`).exec(errors.join("\n")) ?? assert.fail();
    await admin.query(statement);
    const second = another();
    await second.start();
    await until(async () => await count("oncemq.inbox WHERE id = 'outbox'") === 0);
    await second.transaction((db) => second.send(db, name, "new"));
    for (const body of sent) assert.equal(JSON.parse(`${(await next(name)).body}`), body);
  });
}

test("a handler's own missing column is the database's problem, and not the inbox's", async (t) => {
  const { service, run } = await setUp(t);
  service.handle("orders", (tx) => run(tx, "SELECT missing FROM bookings"));
  const { outcome, error } = await service.deliver("orders", 1);
  assert.equal(`${outcome}: ${error}`, 'retry: RetryLater: the database: column "missing" does not exist');
});

test("bad arguments are refused at once", () => {
  const url = "postgres://database.invalid/shop";
  assert.throws(() => new Service("", site.tcp, url), /needs a name/);
  assert.throws(() => new Service("shop", "htp://mq", url), /must begin with stomp/);
  assert.throws(() => new Service("shop", site.tcp, ""), /must begin with postgres/);
  for (const hosts of ["a.invalid,b.invalid", "me:secret@a.invalid:5432,b.invalid:5432/shop"]) {
    assert.throws(() => new Service("shop", site.tcp, `postgres://${hosts}`), /pg takes one/);
  }
  assert.ok(new Service("shop", site.tcp, "postgres://me:a,b@database.invalid/shop?options=-csearch_path=a,b"));
  assert.throws(() => new Service("shop", site.tcp, new pg.Client()), /must be a URL/);
  assert.throws(() => new Service("shop", site.tcp, { $transaction() {} }), /databaseUrl/);
  assert.throws(() => new Service("shop", site.tcp, url, { inboxTable: "Inbox" }), /lower-case/);
  assert.throws(() => new Service("shop", site.tcp, url, { timeout: -1 }), /above 0/);
  assert.throws(() => new Service("shop", site.tcp, url, /** @type {{}} */ ({ relais: false })), /no option/);
  const service = new Service("shop", site.tcp, url);
  service.handle("topic://paid", () => {});
  assert.throws(() => service.handle("topic://paid::shop", () => {}), /only once/);
  assert.throws(() => service.handle("topic://refunded", () => {}), /name each/);
  assert.throws(() => service.handle("other", () => {}, { concurrency: 0 }), /above 0/);
  assert.throws(() => service.handle("other", () => {}, { isolation: "serialisable" }), /want one of read/);
});

test("it starts and takes transactions while the broker is down, and cleans its inbox", async (t) => {
  const { name, url, book, booked, count, another } = await setUp(t);
  let isUp = false;
  const front = net.createServer((near) => {
    if (!isUp) return void near.destroy();
    const far = net.connect(Number(site.tcp.split(":")[1]), "127.0.0.1").on("error", () => {});
    near.on("error", () => {}).pipe(far).pipe(near);
  });
  await once(front.unref().listen(0, "127.0.0.1"), "listening");
  const service = another({ cleanAfter: 1 }, url, `127.0.0.1:${/** @type {net.AddressInfo} */ (front.address()).port}`);
  service.handle(name, (tx) => book(tx, "a"), { inbox: "other" });
  await service.start();
  await service.transaction((tx) => service.send(tx, name, "a"));
  const { database, broker, outbox } = await service.health();
  assert.deepEqual([database, broker, outbox?.rows], [true, false, 1]);
  isUp = true;
  await until(booked);
  await until(async () => await count("oncemq.inbox WHERE consumer <> '#outbox'") === 0);
});

test("without its database it does not start, and says so in its health", async (t) => {
  const { url, name, another } = await setUp(t);
  const service = another({}, url.replace(name, "missing"));
  await assert.rejects(service.start(), /preparing the service's tables.*missing/);
  const health = await service.health();
  assert.deepEqual(health, { database: false, broker: false, outbox: undefined, handlersHang: false });
});

test("its health needs the outbox, and not the inbox", async (t) => {
  const { service, admin, name, place } = await setUp(t);
  await place(name);
  await admin.query("DROP TABLE oncemq.inbox");
  await place(name);
  assert.equal((await service.health()).database, true);
  await admin.query("DROP TABLE oncemq.outbox");
  assert.equal((await service.health()).database, false);
});

test("it can leave its tables to a migration, and many instances can create them at once", async (t) => {
  const { admin, another } = await setUp(t);
  const service = another({ createTables: false, relay: false });
  await assert.rejects(service.start(), /oncemq.inbox is missing/);
  for (const statement of service.ddl()) await admin.query(statement);
  await service.start();
  await admin.query("DROP SCHEMA oncemq CASCADE");
  await Promise.all([1, 2, 3, 4].map(() => another({ relay: false }).start()));
});

test("it never begins with empty tables beside released ones", async (t) => {
  const { admin, name, count, another } = await setUp(t);
  /** @param {import("oncemq").ServiceOptions} options */
  const use = (options) => {
    const service = another(options);
    return service.transaction((tx) => service.send(tx, name, "a"));
  };
  await admin.query("CREATE SCHEMA shop");
  await new Inbox("shop", { table: "shop.seen" }).createTable(admin);
  await new Outbox().createTable(admin);
  await assert.rejects(use({}), /shop.seen already/);
  await assert.rejects(use({ inboxTable: "shop.seen" }), /oncemq_outbox already/);
  await use({ inboxTable: "shop.seen", outboxTable: "oncemq_outbox" });
  assert.equal(await count("oncemq_outbox"), 1);
  assert.equal(await count("pg_namespace WHERE nspname = 'oncemq'"), 0);
  await use({ inboxTable: "oncemq.inbox", outboxTable: "oncemq.outbox" });
  await use({}); // its own tables exist now
});

test("handlers leave the last connection of a program's pool, whose missing settings are reported", async (t) => {
  const { url, name, errors, count, another } = await setUp(t);
  const pool = new pg.Pool({ connectionString: url, max: 4, query_timeout: 120_000 });
  t.after(() => pool.end());
  const greedy = another({}, pool);
  greedy.handle(name, () => {}, { concurrency: 3 });
  await assert.rejects(greedy.start(), /need 5/);
  const [service, bank] = [another({}, pool), gate()];
  let running = 0;
  service.handle(name, () => ++running && bank.opened);
  await service.start();
  for (let n = 0; n < 9; n++) await service.transaction((tx) => service.send(tx, name, n));
  await until(async () => running >= 2 && await count("oncemq.outbox") === 0);
  assert.equal(running, 2);
  assert.match(errors.join(), /needs pipeline/);
  pool.emit("error", new Error("an idle connection is lost")); // without a listener, this would throw
  bank.open();
});

test("an instance whose handlers all hang says so, and leaves its queue to another", async (t) => {
  const { service, name, errors, book, booked, place, another } = await setUp(t);
  await cli("policy", "set", name, "exclusive=true", "max-failures=100");
  const [healthy, bank] = [another(), gate()];
  /** @type {unknown[]} */
  const calls = [];
  service.handle(name, (_, account) => calls.push(account) && bank.opened, { concurrency: 1, timeout: 100 });
  healthy.handle(name, (tx, /** @type {string} */ account) => book(tx, account));
  await service.start();
  assert.equal((await service.health()).handlersHang, false);
  for (const account of "ab") await place(name, account);
  await until(() => calls.length > 0);
  await healthy.start();
  await until(async () => await booked() === "a,b");
  assert.match(errors.join(), /all handlers hang/);
  assert.equal((await service.health()).handlersHang, true);
  await healthy.stop();
  bank.open();
  await place(name, "c");
  await until(() => calls.includes("c"));
  assert.equal((await service.health()).handlersHang, false);
});

test("the message of a handler that hangs counts failures, and gets no second handler", async (t) => {
  const { service, name, place, next } = await setUp(t, { stopGrace: 1 });
  await cli("policy", "set", name, "max-failures=3");
  let calls = 0;
  service.handle(name, () => new Promise(() => calls++), { concurrency: 2, timeout: 100 });
  await place(name);
  await service.start();
  assert.match((await next(`DLQ.${name}`)).deadLetter?.description ?? "", /still running/);
  assert.deepEqual([calls, (await service.health()).handlersHang], [1, false]);
});

test("a handler that hangs after a wait for the database counts no failure", async (t) => {
  const { service, name, run, place } = await setUp(t, { stopGrace: 1 });
  const info = async () => JSON.parse((await cli("queue", "info", name, "-o", "json")).stdout);
  const hang = () => new Promise(() => {});
  service.handle(name, (tx) => run(tx, "SELECT pg_sleep(3600)").then(hang, hang), { concurrency: 2, timeout: 1000 });
  await place(name);
  await service.start();
  await until(() => info().then(({ depth, redelivered }) => depth === 0 || redelivered > 7)); // they are 0.5 s apart
  assert.equal((await info()).depth, 1);
});

test("stop lets a running handler finish, and takes no more work", async (t) => {
  const { service, name, book, booked, place } = await setUp(t);
  const [began, bank] = [gate(), gate()];
  service.handle(name, async (tx, /** @type {string} */ account) => {
    began.open();
    await bank.opened;
    await book(tx, account);
  }, { concurrency: 1 });
  await place(name, "a");
  await place(name, "b");
  await service.start();
  await began.opened;
  const stopped = service.stop();
  bank.open();
  await Promise.all([stopped, service.stop()]);
  assert.equal(await booked(), "a");
  await assert.rejects(place(name));
});

test("stop waits for a transaction that has just been asked for, and for one that begins meanwhile", async (t) => {
  const { service, book, booked } = await setUp(t, { stopGrace: 600_000 });
  const bank = gate();
  const first = service.transaction((tx) => book(tx, "a"));
  const stopped = service.stop();
  const second = service.transaction((tx) => bank.opened.then(() => book(tx, "b")));
  await Promise.all([first.then(bank.open), second, stopped]);
  assert.equal(await booked(), "a,b");
});

test("SIGTERM ends a CommonJS program whose handler hangs, and counts no failure", { skip: !site.long }, async (t) => {
  const { service, name, url, book, booked, place } = await setUp(t);
  const program = spawn(process.execPath, ["--input-type=commonjs", "-e", `
    const { Service } = require(${JSON.stringify(createRequire(import.meta.url).resolve("oncemq"))});
    const service = new Service("${name}", "${site.tcp}", "${url}", { timeout: 600_000, silence: 120_000 });
    service.handle("${name}", () => new Promise(() => console.log("hangs")));
    service.run();`], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => program.kill("SIGKILL"));
  await place(name);
  await once(program.stdout, "data");
  program.kill("SIGTERM");
  assert.deepEqual(await once(program, "exit"), [0, null]);
  service.handle(name, (tx) => book(tx, "a"));
  await service.start();
  await until(booked);
});
