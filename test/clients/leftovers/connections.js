// Stores one message in the queue "out" on each of many connections. The arguments are a function, a URL and a count.
import { connect } from "oncemq";

const [how, url, count] = process.argv.slice(2);

/** @type {Record<string, (client: import("oncemq").Client) => Promise<void>>} */
const functions = {
  send: (client) => client.send("out", "m"),
  transact: (client) => client.transaction((tx) => tx.send("out", "m")),
  async consume(client) {
    await client.send("in", "m");
    await client.consume("in", async (tx, message) => {
      tx.send("out", message.body);
      await tx.commit();
      client.stop();
    });
  },
};

for (let i = 0; i < Number(count); i++) {
  const client = await connect(url, { silence: 120_000, timeout: 120_000 });
  await functions[how](client);
  await client.close();
}
