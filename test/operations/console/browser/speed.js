// Measures the console against a large cluster, and prints one "value unit" line for each figure.

import { readFileSync } from "node:fs";
import { setTimeout as watchFor } from "node:timers/promises";
import { api, browser, logIn, newPage, open, see, views } from "./harness.js";

const page = await newPage();
await logIn(page, "admin");
const { pid } = await api("status");

/** The processor time that node 1 has used, in milliseconds. Linux counts it in hundredths of a second. */
function processorTime() {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

/** @param {() => Promise<number>} measure */
async function median(measure) {
  return [await measure(), await measure(), await measure()].sort((a, b) => a - b)[1];
}

const large = [
  ["search", "queues?search=tenant.09&sort=-depth"], ["deep-queue", "queues/DLQ.deep"],
  ["deep-messages", "queues/DLQ.deep/messages?after=900000"], ["deep-causes", "dead-letters/DLQ.deep"],
  ["deep-selector", "queues/DLQ.deep/messages?selector=a=1"], ["20MB-list", "queues/large/messages"],
  ["20MB-text", "queues/large/messages/1"], ["20MB-hex", "queues/large/messages/1?as=Hex"],
];
for (const [name, view] of [...views, ...large]) {
  const before = processorTime();
  console.log((await median(() => open(page, view))).toFixed(0), `ms/${name}`);
  if (process.env.ONCEMQ_LONG) console.log(((processorTime() - before) / 3).toFixed(0), `node-cpu-ms/${name}`);
}

await open(page, "queues");
console.log((await median(async () => {
  await page.reload();
  await see(page, "tenant.00001");
  return page.evaluate(() => {
    const list = performance.getEntriesByType("resource").find((request) => request.name.includes("queue-rates"));
    return Number(list?.startTime) + Number(list?.duration);
  });
})).toFixed(0), "ms/reload");

/** @param {string} name */
async function cost(name) {
  const [before, period] = [processorTime(), 30_000]; // the longest time between two refreshes
  await watchFor(period);
  console.log((100 * (processorTime() - before) / period).toFixed(2), `%core/${name}`);
}

await cost("queues-open");
await open(page, "overview");
await cost("overview-open");
await browser.close();
await cost("closed");
