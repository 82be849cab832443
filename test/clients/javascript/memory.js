// Shows how far the heap grows over 100,000 calls with a node, and as many without. The argument is the node's port.
import assert from "node:assert/strict";
import { once } from "node:events";
import * as net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, OncemQError } from "oncemq";

const CALLS = 100_000;
const MAX_GROWTH = 2 << 20; // 21 bytes a call
const collect = globalThis.gc ?? assert.fail("run it with --expose-gc");

/** @type {Set<net.Socket>} */
const sockets = new Set();
let isDown = false;
const proxy = net.createServer({ noDelay: true }, (near) => {
  if (isDown) return near.destroy();
  const far = net.connect(Number(process.argv[2]), "127.0.0.1").setNoDelay();
  sockets.add(near);
  near.on("close", () => sockets.delete(near));
  near.on("error", () => {}).on("close", () => far.destroy()).pipe(far);
  far.on("error", () => near.destroy()).pipe(near);
});
await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
const { port } = /** @type {net.AddressInfo} */ (proxy.address());
const client = await connect(`127.0.0.1:${port}`, { timeout: 120_000, silence: 120_000, onError() {} });
const { signal } = new AbortController();
client.consume("echo", (tx, request) => tx.reply(request, "y"), { signal, concurrency: 4 });

/** @param {(signal: AbortSignal) => Promise<unknown>} call */
function cancelled(call) {
  const abort = new AbortController();
  const result = call(abort.signal);
  abort.abort(new OncemQError("cancelled"));
  return assert.rejects(result, OncemQError);
}

const cancellations = [
  () => cancelled((signal) => client.send("void", "x", { signal })),
  () => cancelled((signal) => client.request("void", "x", { signal })),
  () => cancelled((signal) => client.transaction((tx) => tx.receive("empty", { signal }))),
];

/** @type {(calls: (() => Promise<unknown>)[], count: number) => Promise<number>} */
async function heapAfter(calls, count) {
  await Promise.all(Array.from({ length: 100 }, async () => {
    while (count-- > 0) await calls[count % calls.length]();
  }));
  collect();
  await sleep(100); // for finalizers
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** @type {(name: string, calls: (() => Promise<unknown>)[]) => Promise<void>} */
async function measure(name, calls) {
  const before = await heapAfter(calls, CALLS / 10);
  const growth = await heapAfter(calls, CALLS) - before;
  console.log(`${name}: ${before >> 10} KiB, and ${growth >> 10} KiB more after ${CALLS} calls`);
  if (growth > MAX_GROWTH) process.exitCode = 1;
}

await measure("with a node", [
  ...cancellations,
  () => client.send("topic://void", "x", { signal: AbortSignal.timeout(3_600_000) }),
  () => client.transaction((tx) => tx.send("topic://void", "x"), { signal }),
  () => client.request("echo", "x", { signal }),
  () => assert.rejects(client.request("topic://void", "x", { signal, timeout: 100 }), OncemQError),
  () => client.transaction((tx) => tx.receive("empty", { signal, timeout: 1 })),
]);
isDown = true;
for (const socket of sockets) socket.destroy();
await measure("in an outage", [
  ...cancellations.slice(0, 2),
  () => assert.rejects(client.send("void", "x", { signal, timeout: 1 }), OncemQError),
  () => assert.rejects(client.request("void", "x", { signal, timeout: 1 }), OncemQError),
]);
await client.close();
