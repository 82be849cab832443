// Measures the package beside amqplib with confirms on quorum queues, and prints a table.
// The arguments are our leader's address, its admin address, RabbitMQ's URL and the number of messages of a short run.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import amqplib from "amqplib";
import { connect } from "oncemq";

const [leader, admin, rabbit, size] = process.argv.slice(2);
const BODY = randomBytes(1024);
const PAIRS = 5;
const client = await connect(leader);
const connection = await amqplib.connect(rabbit, { noDelay: true });
const channel = await connection.createConfirmChannel();
let runs = 0;

/**
 * @typedef {object} Side
 * @property {(queue: string) => Promise<unknown>} create
 * @property {(queue: string) => Promise<unknown>} send
 * @property {(from: string, to: string, count: number, atOnce: number) => Promise<unknown>} work
 * @property {(queue: string) => Promise<number>} depth
 */

/** @type {Side} */
const ours = {
  create: (queue) => client.transaction((tx) => tx.receive(queue, { timeout: 0 })),
  send: (queue) => client.send(queue, BODY),
  work(from, to, count, concurrency) {
    const stop = new AbortController();
    return client.consume(from, (tx, message) => {
      tx.send(to, message.body);
      if (--count === 0) stop.abort();
    }, { concurrency, signal: stop.signal });
  },
  depth: async (queue) => Object(await (await fetch(`http://${admin}/api/v1/queues/${queue}`)).json()).depth,
};

/** @type {Side} */
const theirs = {
  create: (queue) => channel.assertQueue(queue, { arguments: { "x-queue-type": "quorum" } }),
  send: (queue) => new Promise((resolve, reject) =>
    channel.sendToQueue(queue, BODY, { persistent: true }, (error) => error ? reject(error) : resolve(0))),
  // It prefetches, and waits for no acknowledgement.
  async work(from, to, count, atOnce) {
    const handlers = Array.from({ length: atOnce }, () => Promise.resolve());
    await channel.prefetch(100);
    await new Promise((resolve) => channel.consume(from, (message) => {
      assert.ok(message);
      handlers[count % atOnce] = handlers[count % atOnce].then(() => theirs.send(to)).then(() => channel.ack(message));
      if (--count === 0) resolve(Promise.all(handlers));
    }, { consumerTag: from }));
    await channel.cancel(from);
  },
  depth: async (queue) => (await channel.deleteQueue(queue)).messageCount,
};

/** @type {(side: Side, queue: string, count: number, atOnce: number) => Promise<unknown>} */
const fill = (side, queue, count, atOnce) => Promise.all(Array.from({ length: atOnce }, async () => {
  while (count-- > 0) await side.send(queue);
}));

/** @type {(side: Side, worker: boolean, count: number, atOnce: number) => Promise<{rate: number, cpu: number}>} */
async function measure(side, worker, count, atOnce) {
  const [from, to] = [`in${++runs}`, `out${runs}`];
  await Promise.all([side.create(from), side.create(to)]);
  if (worker) await fill(side, from, count, 100);
  await sleep(200); // for the background work of earlier runs
  const [began, used] = [performance.now(), process.cpuUsage()];
  await (worker ? side.work(from, to, count, atOnce) : fill(side, to, count, atOnce));
  const [ms, { user, system }] = [performance.now() - began, process.cpuUsage(used)];
  assert.deepEqual([await side.depth(from), await side.depth(to)], [0, count]);
  return { rate: count / ms * 1000, cpu: (user + system) / count };
}

/** @param {number[]} values */
const median = (values) => values.sort((a, b) => a - b)[values.length >> 1];

console.log("| Work | Messages a second | Ratio (range) | Client's CPU, µs |\n|---|---|---|---|");
for (const { name, worker, scale, atOnce } of [
  { name: "sends, one at a time", worker: false, scale: 1, atOnce: 1 },
  { name: "sends, 100 at once", worker: false, scale: 8, atOnce: 100 },
  { name: "a worker that sends", worker: true, scale: 1, atOnce: 1 },
  { name: "the same with 8 handlers", worker: true, scale: 2, atOnce: 8 },
]) {
  const pairs = [];
  for (let pair = 0; pair <= PAIRS; pair++) {
    const results = [];
    for (const side of pair % 2 ? [0, 1] : [1, 0]) {
      results[side] = await measure([ours, theirs][side], worker, scale * Number(size), atOnce);
    }
    pairs.push(results);
  }
  const warm = pairs.slice(1);
  /** @param {"rate" | "cpu"} key */
  const both = (key) => [0, 1].map((side) => median(warm.map((pair) => pair[side][key])).toFixed(0)).join(" / ");
  const ratios = warm.map(([our, their]) => our.rate / their.rate);
  const [middle, low, high] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((x) => x.toFixed(2));
  console.log(`| ${name} | ${both("rate")} | ${middle} (${low}–${high}) | ${both("cpu")} |`);
}
await Promise.all([client.close(), connection.close()]);
