// Batch handlers. One failure makes a dead letter, unless a test allows more.
import assert from "node:assert/strict";
import { test } from "node:test";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { jsonMessage, readJson, Reject, RetryAfter } from "oncemq";
import { bodies, cli, drain, site, startProxy } from "./nodes.js";
import { gate, setUp, stateOf, until } from "./services.js";

/** @import { TestContext } from "node:test" */
/** @import { BatchAttempt, BatchOptions, Service, ServiceOptions } from "oncemq" */
/** @typedef {(tx: any, values: string[], batch: BatchAttempt) => unknown} Step */

const LOCKED = "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";

/**
 * Does setUp for messages such as "a1", whose letter is their group.
 * @param {TestContext} t
 * @param {ServiceOptions} [options]
 */
async function setUpBatches(t, options) {
  const all = await setUp(t, options);
  const { name, client, book } = all;
  /** @type {string[]} */
  const calls = [];
  return {
    ...all,
    calls,
    /** @type {(values: string) => Promise<void>} */
    fill: (values) => client.transaction((tx) => {
      for (const value of values.split(" ")) tx.send(name, jsonMessage(value, { groupId: value[0], id: value }));
    }),
    /**
     * Starts a handler that notes its call, does the step, and books the values.
     * @type {(step?: Step, options?: BatchOptions<string>, service?: Service<any>) => Promise<void>}
     */
    start(step, options, service = all.service) {
      service.handleBatch(name, async (tx, values, batch) => {
        calls.push(values.join(" "));
        await step?.(tx, values, batch);
        for (const value of values) await book(tx, value);
      }, { concurrency: 1, ...options });
      return service.start();
    },
    /** Waits until the queue has only so many messages, and returns the dead letters. */
    async settled(depth = 0) {
      await until(async () => (await stateOf(name)).depth === depth);
      return (await bodies(client, `DLQ.${name}`).catch(() => [])).join();
    },
  };
}

test("a batch takes what is ready, up to its size, with an attempt for each value", async (t) => {
  const { calls, fill, start, settled, booked } = await setUpBatches(t);
  await fill("a1 b1 a2 a3 b2");
  await start((_, values, { attempts, signal }) => {
    assert.deepEqual(attempts.map(({ message, number }) => [message.id, number]), values.map((value) => [value, 1]));
    assert.equal(attempts[0].signal, signal);
  }, { size: 3 });
  assert.deepEqual([await settled(), calls, await booked()], ["", ["a1 b1 a2", "a3 b2"], "a1,a2,a3,b1,b2"]);
});

test("a batch waits until it is full, its wait is over, or the service stops", async (t) => {
  const { service, name, calls, fill, start, settled, another } = await setUpBatches(t);
  await fill("a1");
  await start(undefined, { size: 2, wait: 3_600_000 });
  await until(async () => (await stateOf(name)).in_flight === 1);
  await fill("a2 a3");
  await until(async () => calls.length === 1 && (await stateOf(name)).depth === 1);
  await service.stop();
  await start(undefined, { size: 2, wait: 50 }, another());
  assert.deepEqual([await settled(), calls], ["", ["a1 a2", "a3"]]);
});

test("large messages stay in the broker beyond a batch's bytes", async (t) => {
  const { service, name, client, settled } = await setUpBatches(t);
  const large = jsonMessage("x".repeat(100_000));
  await client.transaction((tx) => Array.from({ length: 9 }, () => tx.send(name, large)));
  /** @type {number[]} */
  const sizes = [];
  const bank = gate();
  service.handleBatch(name, (_, values) => sizes.push(values.length) && bank.opened,
    { concurrency: 1, maxBytes: 250_000 });
  await service.start();
  await until(() => sizes.length > 0);
  const during = await stateOf(name);
  bank.open();
  assert.deepEqual([during.in_flight, await settled(), sizes], [3, "", [3, 3, 3]]);
});

test("a bad option is refused", async (t) => {
  const { service } = await setUp(t);
  for (const options of [{ size: 0 }, { size: 1001 }, { maxBytes: 0.5 }, { wait: -1 }, { wait: Infinity }]) {
    const message = new RegExp(Object.keys(options)[0]);
    assert.throws(() => service.handleBatch("q", () => {}, options), { name: "RangeError", message });
  }
  assert.throws(() => service.handle("q", () => {}, Object({ size: 2 })), /no option size/);
});

test("halves find the message that fails, and each call gets fresh values", async (t) => {
  const { service, name, client, book, booked, calls, errors, settled } = await setUpBatches(t);
  await client.transaction((tx) => {
    for (const value of "abcdefgh") tx.send(name, value === "g" ? "no JSON" : jsonMessage({ value }));
  });
  service.handleBatch(name, async (tx, /** @type {{ value: string }[]} */ values) => {
    calls.push(values.map(({ value }) => value).join(""));
    for (const each of values.splice(0)) {
      await book(tx, each.value);
      if (each.value === "c") throw new Reject("bad");
      each.value = "changed";
    }
  }, { concurrency: 1 });
  await service.start();
  assert.deepEqual([await settled(), await booked()], ['{"value":"c"},no JSON', "a,b,d,e,f,h"]);
  assert.deepEqual(calls.slice(0, 4), ["abcd", "ab", "cd", "c"]);
  assert.match(errors[0], /runs again in parts: the body is not JSON/);
});

/** @type {Record<string, (all: Awaited<ReturnType<typeof setUp>>, tx: any) => unknown>} */
const TROUBLES = {
  "a pause": () => Promise.reject(new RetryAfter(3_600_000)),
  "a missing column": ({ run }, tx) => run(tx, "SELECT missing FROM bookings"),
};
for (const [trouble, cause] of Object.entries(TROUBLES)) {
  test(`only its group waits with a message that meets ${trouble}`, async (t) => {
    const all = await setUpBatches(t);
    await all.fill("a1 b1 a2 c1 a3 b2 a4 b3");
    await all.start((tx, values) => values.includes("a2") && cause(all, tx), { size: 6 });
    assert.deepEqual([await all.settled(3), await all.booked()], ["", "a1,b1,b2,b3,c1"]);
  });
}

test("in an exclusive queue, no message passes one that fails", async (t) => {
  const { name, fill, start, settled, calls } = await setUpBatches(t);
  await cli("queue", "create", name, "exclusive=true", "max-failures=5");
  await fill("a1 b1 c1");
  await start((_, [first], { attempts }) => assert.ok(first !== "a1" || attempts[0].message.deliveryCount === 2));
  assert.equal(await settled(), "");
  assert.deepEqual(calls, ["a1 b1 c1", "a1 b1", "a1", "a1", "a1", "b1 c1"]);
});

test("a batch whose commit fails is split, and the next does not overtake it", async (t) => {
  const { admin, fill, start, settled, calls } = await setUpBatches(t);
  await admin.query(`ALTER TABLE bookings DROP CONSTRAINT bookings_pkey, ADD UNIQUE (account) INITIALLY DEFERRED;
    INSERT INTO bookings VALUES ('a2')`);
  await fill("a1 a2 a3 a4");
  await start(undefined, { size: 2 });
  assert.deepEqual([await settled(), calls], ['"a2"', ["a1 a2", "a1", "a2", "a3 a4"]]);
});

test("a batch that deadlocks is split, and counts no failure", async (t) => {
  const { fill, start, settled, run, booked } = await setUpBatches(t);
  await fill("a1 b1 c1");
  await start((tx, values) => values.length > 1 && run(tx, "DO $$ BEGIN RAISE deadlock_detected; END $$"));
  assert.deepEqual([await settled(), await booked()], ["", "a1,b1,c1"]);
});

test("a lost database returns the whole batch, without a search or a failure", async (t) => {
  const { fill, start, settled, run, calls, errors } = await setUpBatches(t);
  await fill("a1 a2 a3 a4");
  await start((tx) => calls.length === 1 && run(tx, "SELECT pg_terminate_backend(pg_backend_pid())"));
  assert.deepEqual([await settled(), calls.slice(1).join(" ")], ["", "a1 a2 a3 a4"]);
  assert.match(errors.join("\n"), /^RetryLater: the database/);
});

test("an ID that comes twice takes effect once, and with another body is a dead letter", async (t) => {
  const { name, client, fill, start, settled, booked, calls } = await setUpBatches(t);
  const odd = `a'"\\,{é}`;
  await fill(`a1 a1 ${odd} a2 a1`);
  await start();
  await settled();
  await client.transaction((tx) => {
    for (const [id, value] of [[odd, odd], ["a2", "other"], ["a3", "a3"]]) tx.send(name, jsonMessage(value, { id }));
  });
  assert.deepEqual([await settled(), await booked()], ['"other"', `${odd},a1,a2,a3`]);
  assert.deepEqual(calls, ["a1", `${odd} a2`, "a3"]);
});

test("a batch of repeats waits for the standby", { skip: site.library !== "url" }, async (t) => {
  const { service, name, url, admin, fill, start, settled, count, calls, another } = await setUpBatches(t);
  await fill("a1 a2");
  await start();
  await settled();
  await service.stop();
  await fill("a1 a2");
  await start(undefined, {}, another({ relay: false }, `${url}&options=-csynchronous_commit%3Don`));
  const waiting = "pg_stat_activity WHERE datname = current_database() AND wait_event = 'SyncRep'";
  await until(() => count(waiting));
  assert.deepEqual([(await stateOf(name)).depth, calls], [2, ["a1 a2"]]);
  await admin.query(`SELECT pg_terminate_backend(pid) FROM ${waiting}`);
});

test("after a lost connection the messages come alone, and only the oldest counts a failure", async (t) => {
  const { fill, start, settled, calls, another, database, errors } = await setUpBatches(t);
  const proxy = await startProxy(t);
  await fill("a1 b1 c1 d1");
  await start(async () => {
    if (calls.length > 1) return;
    proxy.cut();
    await until(() => errors.length > 0);
    throw new Error("as in a crash");
  }, {}, another({}, database, proxy.url));
  assert.deepEqual([await settled(), calls.slice(1).sort()], ['"a1"', ["b1", "c1", "d1"]]);
});

test("at the time limit, the innocent messages of a batch that hangs go on alone, with no failure", async (t) => {
  const { fill, start, booked, calls, another } = await setUpBatches(t);
  await fill("a1 b1 c1");
  const bank = gate();
  await start(() => bank.opened, { timeout: 50 }, another({ stopGrace: 1 }));
  await until(() => calls.length > 0);
  await start();
  await until(async () => await booked() === "a1,b1,c1");
  bank.open();
  assert.deepEqual(calls.slice(1).sort(), ["a1", "b1", "c1"]);
});

test("an instance runs the messages of its own batch that hangs", async (t) => {
  const { name, fill, start, booked, calls } = await setUpBatches(t);
  await cli("queue", "create", name, "max-failures=0"); // a slow machine may exceed the limit for any call
  await fill("a1 a2");
  const bank = gate();
  await start(() => calls.length === 1 && bank.opened, { concurrency: 2, timeout: 300 });
  await until(async () => await booked() === "a1,a2");
  bank.open();
  assert.deepEqual(calls.slice(0, 2), ["a1 a2", "a1"]);
});

test("a send continues the trace of its cause, and the batch's span links to each", async (t) => {
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  const { service, name, client, start, settled } = await setUpBatches(t, { tracing: true, relay: false });
  const traces = ["1", "2"].map((digit) => digit.repeat(32));
  await client.transaction((tx) => {
    for (const id of traces) tx.send(name, `"${id}"`, { properties: { traceparent: `00-${id}-${"8".repeat(16)}-01` } });
  });
  await start((tx) => service.sendAll(tx, [1, 0, "batch"].map((cause) => ["out", 0, Object({ cause })])));
  await settled();
  const spans = exporter.getFinishedSpans();
  const [second, first, whole, batch] = spans.map((span) => span.spanContext().traceId);
  assert.deepEqual([first, second, whole], [...traces, batch]);
  assert.deepEqual(spans[3].links.map(({ context }) => context.traceId), traces);
});

test("a part that hangs holds up neither the finished parts nor the waiting ones, and a stop ends it", async (t) => {
  const { service, name, fill, start, settled, booked, calls, another } = await setUpBatches(t);
  await fill("a1 b1 c1 d1");
  const bank = gate();
  await start((_, values) => values[0] === "b1" ? bank.opened : assert.ok(!values.includes("b1")));
  await until(() => calls.length === 4);
  await start(undefined, {}, another());
  assert.deepEqual([await settled(1), await booked()], ["", "a1,c1,d1"]);
  const stopped = service.stop();
  bank.open();
  await stopped;
  assert.equal((await stateOf(name)).depth, 0);
});

test("a send has the ID, the cause and the lineage that a single handler gives it", async (t) => {
  const { service, name, client, admin, fill, settled, another, count, errors } =
    await setUpBatches(t, { relay: false });
  await cli("queue", "create", name, "history=1h");
  await fill("a1 b1");
  service.handleBatch(name, async (tx, values) => {
    for (const cause of [1, 0, 0]) await service.send(tx, "out", values[cause], { cause });
    await service.send(tx, "out", "all", { cause: "batch" });
  }, { concurrency: 1 }); // two workers could get one message each
  const taken = async () => (await admin.query("DELETE FROM oncemq.outbox RETURNING message")).rows
    .map(({ message }) => message.toString("latin1").match(/work:[\w:.]+|\b[0-9a-f]{16} q\w{8}|[0-9a-f]{32}/g)
      ?.join().replace(/:\d{13}:/, ":")).sort();
  await service.start();
  assert.deepEqual([await settled(), errors], ["", []]);
  await service.stop();
  const ofBatch = await taken();
  await admin.query("TRUNCATE oncemq.inbox");
  const single = another({ relay: false });
  single.handle(name, (tx, value) => single.sendAll(tx, Array(value === "a1" ? 2 : 1).fill(["out", value])));
  await single.start();
  await cli("msg", "replay", name, "--since", "1h", "--same-work", "--name", "again");
  await until(async () => await count("oncemq.outbox") === 3);
  assert.deepEqual(ofBatch, [...await taken(), undefined]);
  assert.equal(new Set(ofBatch).size, 4);
  assert.deepEqual(await drain(client, name), []);
});

test("a send without a cause is refused, and one that a savepoint undoes is not stored", async (t) => {
  const { service, nest } = await setUp(t);
  /** @type {(tx: any, value: string) => Promise<void>} */
  const send = (tx, value) => service.send(tx, "out", value, { cause: 0 });
  service.handleBatch("jobs", async (tx) => {
    for (const fields of [undefined, { cause: 1 }, { cause: "length" }]) {
      await assert.rejects(service.send(tx, "out", 0, Object(fields)), /pass \{ cause: i \}/);
    }
    await send(tx, "a");
    await nest(tx, (inner) => send(inner, "b"));
    await assert.rejects(nest(tx, async (inner) => {
      await send(inner, "undone");
      await send(inner, "undone too");
      throw new Error("undo");
    }), /undo/);
    await send(tx, "c");
    await assert.rejects(nest(tx, (inner) => send(inner, "last").then(() => assert.fail("undo"))), /undo/);
  });
  const { sent, error } = await service.deliver("jobs", 0);
  assert.ifError(error);
  assert.deepEqual(sent.map((message) => readJson(message)), ["a", "b", "c"]);
});

test("batches that send to the same groups in opposite orders do not deadlock", async (t) => {
  const { service, name, run, fill, start, settled, calls, count } = await setUpBatches(t, { relay: false });
  let halfway = 0;
  await start(async (tx, values) => {
    for (const [cause, value] of values.entries()) {
      await service.send(tx, `${name}.out`, value, { cause, groupId: value[1] });
      await run(tx, "SELECT 1");
      if (cause === 0) halfway++;
      await until(async () => halfway >= 2 || await count(LOCKED));
    }
  }, { concurrency: 2, size: 2, wait: 3_600_000 });
  await fill("a1 a2");
  await until(() => calls.length === 1);
  await fill("b2 b1");
  assert.deepEqual([await settled(), calls, await count("oncemq.outbox")], ["", ["a1 a2", "b2 b1"], 4]);
});
