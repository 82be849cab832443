import assert from "node:assert/strict";
import { test } from "node:test";
import { bodies, newQueue, open, site } from "./nodes.js";

/** It may have two connections. */
const LIMITED = { user: "limited", password: site.password };

/** @type {Record<string, (client: import("oncemq").Client, queue: string) => Promise<unknown>>} */
const calls = {
  "sends": (client, queue) => client.send(queue, "x"),
  "transactions that receive nothing and send": (client, queue) => client.transaction(async (tx) => {
    await tx.receive(queue, { timeout: 0 });
    tx.send(queue, "x");
  }),
};

for (const [name, call] of Object.entries(calls)) {
  test(`${name} take turns at the connection limit`, async (t) => {
    /** @type {Error[]} */
    const reported = [];
    const client = await open(t, site.tcp, { ...LIMITED, onError: (error) => reported.push(error) });
    const queues = Array.from({ length: 6 }, newQueue);
    await Promise.all(queues.map((queue) => call(client, queue)));
    assert.deepEqual(await Promise.all(queues.map((queue) => bodies(client, queue))), queues.map(() => ["x"]));
    assert.deepEqual(reported, []);
  });
}

test("workers that start during a burst get a connection, and leave the last one to the sends", async (t) => {
  const [client, queue] = [await open(t, site.tcp, LIMITED), newQueue()];
  await Promise.all([bodies(client, queue), bodies(client, queue)]);
  const burst = [1, 2].map(() => client.transaction((tx) => tx.receive(newQueue(), { timeout: 300 })));
  const handled = new Promise((resolve) => client.consume(queue, resolve, { concurrency: 3 }));
  await Promise.all(burst);
  await client.send(queue, "x");
  await handled;
});

test("a burst leaves its connections to other clients of the user", { skip: !process.env.ONCEMQ_LONG }, async (t) => {
  const client = await open(t, site.tcp, LIMITED);
  await Promise.all([1, 2, 3].map((n) => client.send(newQueue(), n)));
  await open(t, site.tcp, { ...LIMITED, timeout: 50_000 }); // other unused connections stay for a minute
});
