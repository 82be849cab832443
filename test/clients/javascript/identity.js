// Records the messages of some sources in an inbox, sends each on in two parts, and gives them back.
// The arguments are the broker's URL, the database's, and the sources.
import assert from "node:assert/strict";
import { connect, Inbox, RetryLater } from "oncemq";
import pg from "pg";

const [url, connectionString, ...sources] = process.argv.slice(2);
const client = await connect(url, { timeout: 120_000, silence: 120_000 });
const pool = new pg.Pool({ connectionString });
const inbox = new Inbox("shop", { table: "node" });
await inbox.createTable(pool);
const handle = inbox.handler(pool, (_, message) => client.send("work-of-node", message));
await assert.rejects(client.transaction(async (tx) => {
  for (const source of sources) {
    for (let message; (message = await tx.receive(source, { timeout: 0 }));) {
      await handle(tx, message);
      const parts = [message, message];
      await client.transaction((other) => parts.forEach((part) => other.send("parts-of-node", part)));
    }
  }
  throw new RetryLater("done");
}), /done/);
await Promise.all([client.close(), pool.end()]);
