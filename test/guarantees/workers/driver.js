// Drives the consumer of examples/javascript. docs/internals/testing/workers.md describes the protocol.
import { spawn, spawnSync } from "node:child_process";
import { EventEmitter, on } from "node:events";
import { createInterface } from "node:readline";
import { Client } from "@stomp/stompjs";
import { WebSocket } from "ws";
import { Consumer, Reject, RetryLater } from "./consumer.js";

/** @import { IMessage, IPublishParams } from "@stomp/stompjs" */
/** @import { Options, Transaction } from "./consumer.js" */

const steps = new EventEmitter();
/** @type {Map<IMessage, string>} */
const attempts = new Map();
/** @type {Map<string, Transaction>} */
const transactions = new Map();
/** @type {Consumer[]} */
let consumers = [];
/** @type {string[]} */
let urls = [];

/** @type {Record<string, Options["handler"]>} */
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
 * @param {IMessage} message
 */
async function handle(tx, message) {
  const id = String(attempts.size + 1);
  attempts.set(message, id);
  transactions.set(id, tx);
  const { body, headers } = message;
  console.log("handling", id, body.split(" ")[0], Number(headers.JMSXDeliveryCount) - 1, headers.redelivered);
  for await (const [step, first, second] of on(steps, id)) {
    switch (step) {
      case "send":
      case "post":
        tx.send(`/queue/${first}`, second);
        break;
      case "resend":
        tx.send(`/queue/${first}`, body, { ...headers, "x-delay": second });
        break;
      case "resend-alone":
        await sendAlone({ destination: `/queue/${first}`, body, headers });
        break;
      case "ping":
        console.log("pong", id);
        break;
      case "block":
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(first));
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
 * Sends without a transaction, on a connection of its own.
 * @param {IPublishParams} frame
 */
async function sendAlone(frame) {
  const client = new Client({ webSocketFactory: () => new WebSocket(urls[0], "v12.stomp") });
  await new Promise((resolve) => {
    client.onConnect = () => {
      client.watchForReceipt("sent", resolve);
      client.publish({ ...frame, headers: { ...frame.headers, receipt: "sent" } });
    };
    client.activate();
  });
  await client.deactivate();
}

/** @param {Record<string, string>} settings */
async function consume(settings) {
  const { subscription, selector } = settings;
  urls = settings.nodes.split(",").map((node) => `ws://${node}`);
  consumers = Array.from({ length: Number(settings.workers) }, () => new Consumer({
    urls,
    login: settings.user,
    passcode: settings.password,
    silenceMs: Number(settings.silence) || undefined,
    destination: `/${subscription ? "topic" : "queue"}/${settings.from}`,
    headers: { ...(selector && { selector }), ...(subscription && { durable: "true", "x-queue-name": subscription }) },
    handler: lazyHandlers[settings.handler] ?? handle,
    onOutcome: (outcome, message) => console.log("outcome", attempts.get(message), outcome),
    onError: (error) => console.log("error", error.message),
  }));
  const results = await Promise.allSettled(consumers.map((consumer) => consumer.run()));
  console.log("stopped", ...results.flatMap((result) => result.status === "rejected" ? [String(result.reason)] : []));
}

function stop() {
  consumers.forEach((consumer) => consumer.stop());
  console.log("stopping");
}

/** @param {string[]} words */
function sendLate([id, address, body]) {
  try {
    transactions.get(id)?.send(`/queue/${address}`, body);
    console.log("late accepted");
  } catch {
    console.log("late refused");
  }
}

process.on("SIGTERM", stop);
process.on("SIGINT", stop);
for await (const line of createInterface({ input: process.stdin })) {
  const [command, ...words] = line.split(" ");
  if (command === "consume") consume(Object.fromEntries(words.map((word) => word.split(/=(.*)/))));
  else if (command === "stop" || command === "interrupt") stop();
  else if (command === "late") sendLate(words);
  else steps.emit(command, ...words);
}
