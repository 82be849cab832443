// Prints what stompjs observes of a broker, one "name: result" a line. The argument is its host:port for WebSocket.
import { Client, Versions } from "@stomp/stompjs";
import { EventEmitter, on, once } from "node:events";
import { WebSocket } from "ws";

/** @typedef {import("@stomp/stompjs").IMessage} Message */
/** @typedef {Record<string, string>} Headers */

let receipts = 0;
/** @type {Client[]} */
const clients = [];

async function connect(version = "1.2") {
  const events = new EventEmitter(), messages = on(events, "message");
  const socket = new WebSocket(`ws://${process.argv[2]}/stomp`, new Versions([version]).protocolVersions());
  const client = new Client({
    webSocketFactory: () => socket, stompVersions: new Versions([version]), reconnectDelay: 0,
    connectHeaders: { login: "guest", passcode: "guest" },
    onConnect: () => events.emit("answer", "CONNECTED"),
    onUnhandledReceipt: () => events.emit("answer", "RECEIPT"),
    onStompError: () => events.emit("answer", "ERROR"),
    onDisconnect: () => events.emit("answer", "RECEIPT"),
  });
  /** @param {(receipt: Headers) => unknown} write */
  const call = async (write) => {
    const answer = once(events, "answer");
    write({ receipt: String(++receipts) });
    return (await answer)[0];
  };
  clients.push(client);
  await call(() => client.activate());
  return {
    client, socket, call,
    /** @type {(destination: string, body: string, headers?: Headers) => Promise<string>} */
    send: (destination, body, headers) =>
      call((receipt) => client.publish({ destination, body, headers: { ...headers, ...receipt } })),
    /** @type {(destination: string, ack?: string) => Promise<string>} */
    subscribe: (destination, ack = "auto") =>
      call((receipt) => client.subscribe(destination, (m) => events.emit("message", m), { ack, ...receipt })),
    /** @type {() => Promise<Message>} */
    receive: async () => (await messages.next()).value[0],
  };
}

/** Returns the bodies in a queue, by reading up to a last message of its own. @param {string} queue */
async function remaining(queue) {
  const c = await connect(), bodies = [];
  await c.subscribe(queue);
  await c.send(queue, "end");
  for (let m = await c.receive(); m.body !== "end"; m = await c.receive()) bodies.push(m.body);
  return bodies;
}

/** Moves a message to another queue in a transaction. @param {string} queue @param {"commit" | "abort"} ending */
async function transfer(queue, ending) {
  const c = await connect();
  await c.send(queue, "order");
  await c.subscribe(queue, "client-individual");
  const order = await c.receive(), tx = c.client.begin();
  order.ack({ transaction: tx.id });
  await c.send(`${queue}.out`, "receipt", { transaction: tx.id });
  tx[ending]();
  await c.call(() => c.client.deactivate());
  return [await remaining(queue), await remaining(`${queue}.out`)];
}

/** @param {string} version @returns {(queue: string) => Promise<unknown>} */
const roundTrip = (version) => async (queue) => {
  const c = await connect(version);
  await c.subscribe(queue, "client");
  await c.send(queue, "grüße", { n: "007" });
  const m = await c.receive();
  await c.call((receipt) => m.ack(receipt));
  await c.call(() => c.client.deactivate());
  return [c.socket.protocol, m.body, m.headers.n, m.headers["content-length"], await remaining(queue)];
};

/** @type {Record<string, (queue: string) => Promise<unknown>>} */
const scenarios = {
  "round trip in 1.0": roundTrip("1.0"),
  "round trip in 1.1": roundTrip("1.1"),
  "round trip in 1.2": roundTrip("1.2"),
  "transfer and COMMIT": (queue) => transfer(queue, "commit"),
  "transfer and ABORT": (queue) => transfer(queue, "abort"),
  "missing destination": async () => (await connect()).send("", "x"),
  async "escapes"(queue) {
    const c = await connect();
    await c.subscribe(queue);
    await c.send(queue, "x", { a: "1:\r\n\\ 2" });
    return (await c.receive()).headers.a;
  },
  async "binary body"(queue) {
    const c = await connect();
    await c.subscribe(queue);
    c.client.publish({ destination: queue, binaryBody: Uint8Array.of(0, 255, 10, 0) });
    return [...(await c.receive()).binaryBody];
  },
  async "frame in several WebSocket messages"(queue) {
    const c = await connect();
    for (const piece of ["SE", `ND\ndestination:${queue}\n`, "\npie", "ces\0"]) c.socket.send(piece);
    await c.send(queue, "whole");
    return remaining(queue);
  },
  async "kind of WebSocket message"(queue) {
    const c = await connect(), answer = once(c.socket, "message");
    await c.send(queue, "x");
    return (await answer)[1] ? "binary" : "text";
  },
};

for (const [number, [name, run]] of Object.entries(scenarios).entries()) {
  console.log(`${name}: ${JSON.stringify(await run(`/queue/js${number}`))}`);
  await Promise.all(clients.splice(0).map((client) => client.deactivate({ force: true })));
}
