// The Node.js service of crossing_test.go.
import { once } from "node:events";
import { isDeepStrictEqual } from "node:util";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { connect, jsonMessage, Outbox, readJson } from "oncemq";
import pg from "pg";

const ORDER = {
  id: 2n ** 53n + 1n, least: -(2n ** 63n), huge: 2n ** 70n,
  total: "12345678901234567.80", rate: 19.99, notes: ["Grüße 梨 груши إجاص 🍐", '"<&>\\\n\u2028'],
};

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
const client = await connect(process.argv[2], { tracing: true, timeout: 120_000, silence: 120_000, onError() {} });
const pool = new pg.Pool({ connectionString: process.argv[3] });
const outbox = new Outbox({ tracing: true });
await outbox.createTable(pool);

/** @param {string} to */
async function add(to) {
  const db = await pool.connect();
  await db.query("BEGIN");
  await outbox.add(db, to, jsonMessage(ORDER, { subject: "node's outbox" }));
  await db.query("COMMIT");
  db.release();
}

const running = Promise.all([
  outbox.relay(client, pool),
  client.consume("place", () => add("payments")),
  client.consume("write.node", async (tx, { body }) => {
    tx.send(String(body), jsonMessage(ORDER), { subject: "node" });
    await add(String(body));
  }),
  client.consume("json.node", (tx, message) => {
    tx.send("verdicts", `${message.subject} to node: ${isDeepStrictEqual(readJson(message), ORDER)}`);
  }),
]);
await once(process.stdin.resume(), "end");
await client.close();
await running;
await pool.end();
for (const span of exporter.getFinishedSpans()) {
  const { traceId: trace, spanId: id } = span.spanContext();
  const links = span.links.map(({ context }) => context.spanId);
  const parent = span.parentSpanContext?.spanId;
  console.log(JSON.stringify({ service: "node", name: span.name, trace, id, parent, links }));
}
