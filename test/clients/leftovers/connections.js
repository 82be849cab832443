// Stores one message in the queue "out" on each of many connections. The arguments are a function, a URL and a count.
import { Connection } from "./connection.js";
import { Consumer } from "./consumer.js";

const SILENCE_MS = 120_000;
const [how, url, count] = process.argv.slice(2);

/** @param {(connection: Connection) => void} work */
async function withConnection(work) {
  const connection = new Connection(url, {}, SILENCE_MS);
  await connection.ready();
  work(connection);
  await connection.close({ "oncemq-close-tokens": connection.token });
}

/** @param {string} destination */
function send(destination) {
  return withConnection(({ client }) => client.publish({ destination, body: "m" }));
}

function transact() {
  return withConnection((connection) => {
    const tx = connection.begin();
    connection.client.publish({ destination: "/queue/out", headers: { transaction: tx.id }, body: "m" });
    tx.commit();
  });
}

async function consume() {
  await send("/queue/in");
  const consumer = new Consumer({
    urls: [url],
    destination: "/queue/in",
    silenceMs: SILENCE_MS,
    handler: (tx, message) => tx.send("/queue/out", message.body),
    onOutcome: () => consumer.stop(),
    onError: (error) => console.error(error),
  });
  await consumer.run();
}

const functions = new Map([["send", () => send("/queue/out")], ["transact", transact], ["consume", consume]]);
for (let i = 0; i < Number(count); i++) await functions.get(how)?.();
