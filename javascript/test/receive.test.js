import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import { TransactionEnded } from "oncemq";
import { bodies, cli, drain, newQueue, open, site } from "./nodes.js";

/** @import { Transaction } from "oncemq" */

/** @type {Record<string, (tx: Transaction, queue: string) => unknown>} */
const abandoned = {
  "that loses a race, and then gets its message": async (tx, queue) => {
    const receive = tx.receive(queue);
    await Promise.race([receive, "the timer"]);
    await receive.then(() => {}); // other work takes that long
  },
  "that loses a race, and still waits": (tx, queue) => Promise.race([tx.receive(queue), "the timer"]),
  "that races another": (tx, queue) => Promise.race([tx.receive(queue), tx.receive(queue)]),
  "whose transaction may lose a race": (tx, queue) => tx.receive(queue),
  "before one that is accepted": async (tx, queue) => {
    await tx.receive(queue);
    tx.accept(await tx.receive(queue) ?? assert.fail());
  },
  "before a commit whose error is ignored": async (tx, queue) => {
    await tx.receive(queue);
    await tx.commit().catch(() => {});
  },
};

for (const [name, work] of Object.entries(abandoned)) {
  test(`nothing is committed after a receive ${name}`, async (t) => {
    const [client, queue, jobs] = [await open(t), newQueue(), newQueue()];
    await Promise.all([client.send(queue, 1), client.send(queue, 2), client.send(jobs, 3)]);
    const handler = (/** @type {Transaction} */ tx) => {
      tx.send(queue, "never");
      return work(tx, queue);
    };
    await assert.rejects(client.transaction(handler), /TypeError.*tx\.receive/);
    await assert.rejects(client.consume(jobs, (tx) => (client.stop(), handler(tx))), /TypeError.*tx\.receive/);
    const left = [...await drain(client, queue), ...await drain(client, jobs)];
    assert.deepEqual(left.map((each) => [each.body, each.deliveryCount]), [[1, 0], [2, 0], [3, 0]]);
  });
}

test("a transaction accepts only its own messages, and only until its end", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  await client.send(queue, 1);
  const { tx, message } = await client.transaction(async (tx) => {
    const receive = tx.receive(queue);
    assert.throws(() => tx.accept(Object(receive)), /has received/);
    const message = await receive ?? assert.fail();
    await assert.rejects(client.transaction((other) => other.accept(message)), /has received/);
    tx.accept({ ...message });
    return { tx, message };
  });
  assert.throws(() => tx.accept(message), TransactionEnded);
  assert.deepEqual(await bodies(client, queue), []);
});

test("a topic needs a subscription, however it is written", async (t) => {
  const [client, topic] = [await open(t), newQueue()];
  await cli("topic", "create", topic);
  for (const address of [topic, `topic://${topic}`, `${topic}.#`, `/exchange/${topic}`]) {
    await assert.rejects(client.transaction((tx) => tx.receive(address, { timeout: 0 })), /name a subscription/);
    await assert.rejects(client.consume(address, () => {}, { signal: t.signal }), /name a subscription/);
  }
  await assert.rejects(client.consume(topic, () => {}, { durable: false, concurrency: 2 }), /name a subscription/);
  await assert.rejects(client.consume(topic, () => {}, { durable: false, subscription: "a" }), /always durable/);
});

test("a subscription keeps messages between transactions", async (t) => {
  const [client, subscription, topic] = [await open(t), newQueue(), `topic://${newQueue()}`];
  await client.transaction((tx) => tx.receive(topic, { subscription, timeout: 0 }));
  await client.send(topic, 1);
  assert.deepEqual(await bodies(client, `${topic}::${subscription}`), [1]);
});

test("topic://TOPIC::NAME subscribes where a reader would be refused", async (t) => {
  const [client, closed, wild, hidden] = [await open(t), newQueue(), newQueue(), newQueue()];
  await cli("topic", "create", closed, "auto-create=false");
  await cli("queue", "create", hidden);
  const targets = {
    [`topic://${closed}::${closed}-a`]: closed,
    [`topic://${wild}.*::${wild}`]: `${wild}.a`,
    [`topic://${hidden}-topic::${hidden}`]: `${hidden}-topic`,
  };
  for (const [address, topic] of Object.entries(targets)) {
    assert.deepEqual(await bodies(client, address), []);
    await client.send(`topic://${topic}`, 1);
    assert.deepEqual(await bodies(client, address), [1]);
  }
});

test("topic://TOPIC::NAME with a selector changes that of an empty subscription", async (t) => {
  const [client, topic] = [await open(t), `topic://${newQueue()}`];
  const address = `${topic}::${newQueue()}`;
  for (const selector of ["n = 1", "n = 2"]) {
    await client.transaction((tx) => tx.receive(address, { selector, timeout: 0 }));
  }
  await Promise.all([1, 2].map((n) => client.send(topic, n, { properties: { n } })));
  assert.deepEqual(await bodies(client, address), [2]);
});

test("a handler that awaits close is committed", async (t) => {
  const [client, other, queue] = [await open(t), await open(t), newQueue()];
  await Promise.all([1, 2].map((n) => client.send(queue, n)));
  await client.consume(queue, () => client.transaction(() => client.close()).then(() => client.close()));
  await client.close();
  assert.deepEqual(await bodies(other, queue), [2]);
});

test("a late send is reported even if the program swallows its error", async (t) => {
  /** @type {Error[]} */
  const reported = [];
  const [client, queue] = [await open(t, site.tcp, { onError: (error) => reported.push(error) }), newQueue()];
  await client.send(queue, 1);
  /** @type {Promise<void>} */
  const consuming = client.consume(queue, (tx) => {
    client.stop();
    return Promise.race([consuming.then(() => tx.send(queue, "late")), "the timer"]);
  });
  await consuming;
  assert.deepEqual(await bodies(client, queue), []);
  assert.match(reported.join(), new RegExp(`^TransactionEnded: nothing is sent to ${queue}`));
});

test("listeners make a topic of a new name, and each gets what is sent once it has subscribed", async (t) => {
  const [client, topic, events] = [await open(t), newQueue(), new EventEmitter()];
  for (const name of ["first", "second"]) {
    client.consume(topic, () => events.emit(name), { durable: false, onSubscribed: () => events.emit("subscribed") });
    await once(events, "subscribed");
  }
  await assert.rejects(client.send(`queue://${topic}`, 0), /is a topic/);
  await Promise.all([once(events, "first"), once(events, "second"), client.send(topic, 1)]);
});

test("a queue can be consumed with durable: false", async (t) => {
  const [client, queue] = [await open(t), newQueue()];
  for (const address of [queue, `queue://${queue}`, `/amq/queue/${queue}`, `${queue}::${queue}`]) {
    const abort = new AbortController();
    await client.send(queue, 1);
    await client.consume(address, () => abort.abort(), { durable: false, signal: abort.signal });
  }
  assert.deepEqual(await bodies(client, queue), []);
});
