// Runs many consumers, one after the other. Each commits one message to the queue "out".
// The arguments are a URL and a count.
import { Connection } from "./connection.js";
import { Consumer } from "./consumer.js";

const SILENCE_MS = 120_000;
const [url, count] = process.argv.slice(2);

const producer = new Connection(url, {}, SILENCE_MS);
await producer.ready();
for (let i = 0; i < Number(count); i++) {
  producer.client.publish({ destination: "/queue/in", body: "m" });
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
await producer.close({ "oncemq-close-tokens": producer.token });
