// Compares the CPU time of tx.send, which encodes its message, with that of JSON.stringify. The argument is a URL.
import assert from "node:assert/strict";
import { connect } from "oncemq";

const PAIRS = 5;
const CALLS = 20;
const client = await connect(process.argv[2], { timeout: 120_000, silence: 120_000 });
const lines = Array.from({ length: 4740 }, (_, i) =>
  ({ id: i, name: `pear ${i}`, price: i + 0.25, paid: i % 2 === 0, tags: ["fruit", "green"], size: { g: 170 } }));
const order = { lines };

/** Returns the ms of CPU for one call. @param {() => unknown} call */
function measure(call) {
  const before = process.cpuUsage();
  for (let i = 0; i < CALLS; i++) call();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000 / CALLS;
}

/** @type {(name: string, message: unknown) => Promise<void>} */
async function compare(name, message) {
  /** @type {{ours: number, json: number}[]} */
  const pairs = [];
  for (let pair = 0; pair <= PAIRS; pair++) {
    await client.transaction((tx) => {
      pairs.push({ ours: measure(() => tx.send("copies", message)), json: measure(() => JSON.stringify(order)) });
      return tx.rollback();
    });
  }
  const warm = pairs.slice(1).sort((a, b) => a.ours / a.json - b.ours / b.json);
  const ratios = warm.map(({ ours, json }) => (ours / json).toFixed(1));
  const { ours, json } = warm[PAIRS >> 1];
  console.log(`${name}: ${ours.toFixed(1)} ms against ${json.toFixed(1)} ms;`,
    `ratio ${ratios[PAIRS >> 1]} (${ratios[0]}–${ratios.at(-1)})`);
  assert.ok(ours <= 10 * json, "encoding takes over ten times as long as JSON.stringify");
}

await compare(`a new object of ${JSON.stringify(order).length} bytes`, order);
await client.send("orders", order);
await client.transaction(async (tx) => {
  const received = await tx.receive("orders") ?? assert.fail();
  tx.accept(received);
  await compare("a received one with a new key", { ...received, body: { ...Object(received.body), paid: true } });
});
await client.close();
