// Drives the npm package. test/guarantees/workers/workers.md describes the protocol.
import { spawn, spawnSync } from "node:child_process";
import { EventEmitter, on, once } from "node:events";
import { createInterface } from "node:readline";
import { connect, Reject, RetryAfter, RetryLater, RolledBack } from "oncemq";

/** @import { Client, Handler, Message, Transaction } from "oncemq" */

const steps = new EventEmitter();
/** @type {Map<string, Transaction>} */
const transactions = new Map();
let attempts = 0;
let isListener = false;
let stopping = new AbortController();
/** @type {Client} */
let client;

/** @type {Record<string, Handler>} */
const lazyHandlers = {
  *generator(tx, message) {
    yield handle(tx, message);
  },
  async *asyncgenerator(tx, message) {
    yield handle(tx, message);
  },
  wrapped: async (tx, message) => lazyHandlers.generator(tx, message),
};

/**
 * @param {Transaction} tx
 * @param {Message} message
 */
async function handle(tx, message) {
  const id = String(++attempts);
  transactions.set(id, tx);
  const order = String(message.properties.order ?? message.body).split(" ")[0];
  console.log("handling", id, order, message.deliveryCount, message.redelivered);
  for await (const [step, first, second] of on(steps, id)) {
    switch (step) {
      case "send":
      case "post":
        if (isListener) await client.send(first, second); // it cannot send with tx
        else tx.send(first, second);
        break;
      case "resend":
        tx.send(first, { ...message, delay: Number(second) });
        break;
      case "resend-alone":
        await client.send(first, message);
        break;
      case "commit":
        await report(id, tx);
        break;
      case "rollback":
        await tx.rollback();
        break;
      case "ping":
        console.log("pong", id);
        break;
      case "block":
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(first));
        break;
      case "await-loss":
        if (!tx.signal.aborted) await once(tx.signal, "abort");
        break;
      case "run-child":
        spawnSync("true");
        break;
      case "leave-child":
        spawn("sleep", ["600"], { stdio: "ignore" });
        break;
      case "return":
        return;
      case "fail":
        throw new Error(first);
      case "panic":
        throw first;
      case "retry":
        throw new RetryLater(first);
      case "retry-after":
        throw new RetryAfter(Number(first));
      case "reject":
        throw new Reject(first);
      case "exit":
        return process.exit(3);
      default:
        throw new Error(`unknown step ${step}`);
    }
  }
}

/**
 * Commits, or asks again, and prints the outcome.
 * @param {string} id
 * @param {Transaction} tx
 */
async function report(id, tx) {
  try {
    await tx.commit();
    console.log("outcome", id, "committed");
  } catch (error) {
    console.log("outcome", id, error instanceof RolledBack ? "rolled back" : "unknown");
  }
}

/** @param {Record<string, string>} settings */
async function open({ nodes, user, password, name, silence, heartbeat, timeout }) {
  client = await connect(`${process.argv[2]}://${nodes}`, {
    user, password, name,
    silence: Number(silence) || undefined,
    heartbeat: Number(heartbeat) || undefined,
    timeout: Number(timeout) || undefined,
    onError: (error) => console.log("error", error.message),
  });
}

/** @param {Record<string, string>} settings */
async function produce(settings) {
  await open(settings);
  const sends = Array.from({ length: Number(settings.count) }, (_, i) => client.send(settings.to + i, String(i)));
  await Promise.all(sends).finally(() => client.close());
}

/** @param {Record<string, string>} settings */
async function work(settings) {
  const { from, handler, workers, selector, subscription, listen } = settings;
  const { signal } = stopping;
  isListener = listen === "true";
  await open(settings);
  try {
    const options = {
      concurrency: Number(workers), selector, subscription, signal,
      durable: !isListener,
      onSubscribed: () => console.log("subscribed"),
    };
    await client.consume(from, lazyHandlers[handler] ?? handle, options);
    for (const [id, tx] of transactions) await report(id, tx);
  } finally {
    await client.close();
  }
}

/** @param {Record<string, string>} settings */
function consume(settings) {
  stopping = new AbortController();
  transactions.clear();
  reportEnd(work(settings));
}

function reportConnected() {
  console.log("connected", client?.connected ?? false);
}

/** @param {Promise<void>} running */
function reportEnd(running) {
  running.then(() => console.log("stopped"), (error) => console.log("stopped", String(error)));
}

function stop() {
  stopping.abort();
  console.log("stopping");
}

/** @param {string[]} words */
function sendLate([id, address, body]) {
  try {
    transactions.get(id)?.send(address, body);
    console.log("late accepted");
  } catch {
    console.log("late refused");
  }
}

process.on("SIGTERM", stop);
process.on("SIGINT", stop);
for await (const line of createInterface({ input: process.stdin })) {
  const [command, ...words] = line.split(" ");
  const settings = Object.fromEntries(words.map((word) => word.split(/=(.*)/)));
  if (command === "consume") consume(settings);
  else if (command === "produce") reportEnd(produce(settings));
  else if (command === "open") open(settings).then(reportConnected);
  else if (command === "connected") reportConnected();
  else if (command === "stop" || command === "interrupt") stop();
  else if (command === "late") sendLate(words);
  else steps.emit(command, ...words);
}
