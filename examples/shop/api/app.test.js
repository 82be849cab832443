import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { connect, readJson } from "oncemq";
import { startCluster } from "oncemq/testing";
import { start } from "./app.js";

const databaseUrl = process.env.DATABASE_URL;
const skip = !databaseUrl && "set DATABASE_URL";

test("a repeated request makes one payment", { skip }, async (t) => {
  const cluster = await startCluster(1, { definitions: "../definitions.yaml" });
  const api = await start({ broker: cluster.urls, databaseUrl, port: 0 });
  const client = await connect(cluster.urls);
  t.after(async () => {
    await Promise.all([api.stop(), client.close()]);
    await cluster.close();
  });

  const order = { customer: "alice", cents: 5, note: "plums" };
  const [first, second] = [randomUUID(), randomUUID()];
  for (const id of [first, first, second]) {
    const response = await fetch(`${api.url}/orders/${id}`, {
      method: "PUT",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(order),
    });
    assert.equal(response.status, 202);
  }

  // A customer's orders keep their order, so a repeat would come second.
  for (const id of [first, second]) {
    await client.transaction(async (tx) => {
      const payment = await tx.receive("payments");
      assert.deepEqual(readJson(payment), { id, ...order });
      tx.accept(payment);
    });
  }
});
