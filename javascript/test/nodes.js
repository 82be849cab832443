// What the tests share. test/clients/javascript starts the node, and describes it in the environment.
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import * as net from "node:net";
import { promisify } from "node:util";
import { connect } from "oncemq";

/** @import { TestContext } from "node:test" */
/** @import { Client, ConnectOptions } from "oncemq" */

/** @type {Record<string, string>} */
export const site = JSON.parse(process.env.SITE ?? "{}");
export const PATIENT = { timeout: 120_000, silence: 120_000, onError() {} };

export function newQueue() {
  return `q${randomUUID().slice(0, 8)}`;
}

/**
 * @param {TestContext} t
 * @param {ConnectOptions} [options]
 */
export async function open(t, urls = site.tcp, options) {
  const client = await connect(urls, { ...PATIENT, ...options });
  t.after(() => client.close());
  return client;
}

/** @param {string[]} args */
export function cli(...args) {
  return promisify(execFile)(site.binary, [...args, "--admin", site.admin]);
}

/**
 * Consumes all messages of a queue.
 * @param {Client} client
 * @param {string} queue
 */
export function drain(client, queue) {
  return client.transaction(async (tx) => {
    const messages = [];
    for (let message; (message = await tx.receive(queue, { timeout: 0 }));) messages.push(message);
    for (const message of messages) tx.accept(message);
    return messages;
  });
}

/**
 * @param {Client} client
 * @param {string} queue
 */
export async function bodies(client, queue) {
  return (await drain(client, queue)).map(({ body }) => body);
}

/**
 * Starts a proxy to the node. If lose is "commit" or "answer", it cuts all connections in place of the next one, and
 * calls onCut.
 * @param {TestContext} t
 */
export async function startProxy(t) {
  const proxy = { url: "", lose: "", onCut() {}, connections: 0, cut: () => cut() };
  /** @type {net.Socket[]} */
  const sockets = [];
  const cut = () => {
    proxy.lose = "";
    for (const socket of sockets.splice(0)) socket.destroy();
    proxy.onCut();
  };
  const server = net.createServer({ noDelay: true }, (client) => {
    const node = net.connect(Number(site.tcp.split(":")[1]), "127.0.0.1").setNoDelay();
    proxy.connections++;
    sockets.push(client, node);
    client.on("data", (data) => proxy.lose === "commit" && data.includes("COMMIT\n") ? cut() : node.write(data));
    node.on("data", (data) => proxy.lose === "answer" && /-id:\w+\//.test(`${data}`) ? cut() : client.write(data));
    client.on("error", () => {}).on("close", () => node.end());
    node.on("error", () => {}).on("close", () => client.end());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.unref());
  proxy.url = `127.0.0.1:${/** @type {net.AddressInfo} */ (server.address()).port}`;
  return proxy;
}
