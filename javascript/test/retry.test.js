import assert from "node:assert/strict";
import { test } from "node:test";
import { classify, NoReply, RetryAfter, RetryLater } from "oncemq";
import { cli, newQueue, open } from "./nodes.js";
import { until } from "./services.js";

/**
 * Two handlers must get past four orders for which they call block, and keep the order of each group.
 * @param {import("node:test").TestContext} t
 * @param {(tx: import("oncemq").Transaction) => unknown} block
 * @param {string} reason
 */
async function passBlockedOrders(t, block, reason, grouped = true) {
  const [client, queue, blocked] = [await open(t), newQueue(), new Set(["a1", "b1", "c1", "d1"])];
  const orders = [...blocked, ...grouped ? ["a2"] : [], "e1", "e2"];
  /** @type {string[]} */
  const handled = [];
  await cli("queue", "create", queue, "max-failures=1");
  for (const order of orders) await client.send(queue, order, grouped ? { groupId: order[0] } : {});
  void client.consume(queue, (tx, { body }) => blocked.has(`${body}`) ? block(tx) : handled.push(`${body}`),
    { concurrency: 2 });
  await until(async () => handled.length >= 2 && (await cli("queue", "why", queue)).stdout.includes(reason));
  assert.deepEqual(handled.toSorted(), ["e1", "e2"]);
  blocked.clear();
  await until(() => handled.length === orders.length);
  assert.deepEqual(handled.filter((order) => order[0] === "a"), grouped ? ["a1", "a2"] : ["a1"]);
}

test("groups wait in the broker after RetryLater", (t) =>
  passBlockedOrders(t, () => Promise.reject(new RetryLater("no such column")), "no such column"));

test("messages without a group wait in the broker after an error of another call", (t) =>
  passBlockedOrders(t, () => Promise.reject(new NoReply("no price")), "no price", false));

test("groups wait in the broker after a refused commit", async (t) => {
  const crowded = newQueue();
  await cli("queue", "create", crowded, "max-messages=1", "when-full=refuse");
  await (await open(t)).send(crowded, "fills it");
  await passBlockedOrders(t, (tx) => tx.send(crowded, "receipt"), crowded);
});

test("RetryAfter is not printed, unlike RetryLater", async (t) => {
  const printed = t.mock.method(console, "error", () => {});
  const [client, queue] = [await open(t, undefined, { onError: undefined }), newQueue()];
  const errors = [new RetryAfter(1, "too many requests"), new RetryLater("the bank is down")];
  await client.send(queue, "x");
  await client.consume(queue, () => errors.length > 0 ? Promise.reject(errors.shift()) : client.stop());
  assert.deepEqual(printed.mock.calls.map((call) => call.arguments[1]), ["RetryLater: the bank is down"]);
});

test("RetryAfter keeps its delay in range, and refuses one that is no number", () => {
  assert.equal(new RetryAfter(-1).delay, 0);
  assert.equal(new RetryAfter(Infinity).delay, 366 * 24 * 3600 * 1000);
  assert.throws(() => new RetryAfter(Number("soon")), /want a number of ms/);
});

test("classify leaves RetryAfter alone, whatever its cause", () => {
  const error = new RetryAfter(1000, "busy", { cause: { code: "ECONNREFUSED" } });
  assert.equal(classify(error), error);
});
