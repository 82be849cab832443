import assert from "node:assert/strict";
import { test } from "node:test";
import { SpanKind, SpanStatusCode } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { Reject } from "oncemq";
import { drain, newQueue, open, site } from "./nodes.js";

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
const FOREIGN = { traceparent: `00-${"7".repeat(32)}-${"8".repeat(16)}-01`, tracestate: "shop=north" };

/** @param {import("node:test").TestContext} t */
function openTraced(t) {
  exporter.reset();
  return open(t, site.tcp, { tracing: true });
}

test("a trace goes through a handler", async (t) => {
  const [client, queue, next] = [await openTraced(t), newQueue(), newQueue()];
  await client.send(queue, "m", { properties: FOREIGN });
  await client.consume(queue, async (tx, message) => {
    await new Promise(setImmediate);
    tx.send(next, message);
    client.stop();
  });
  const [first, second, handler] = exporter.getFinishedSpans();
  const sent = first.spanContext().spanId;
  assert.deepEqual([first.name, first.kind], [`send ${queue}`, SpanKind.PRODUCER]);
  assert.deepEqual([handler.name, handler.kind], [`process ${queue}`, SpanKind.CONSUMER]);
  assert.deepEqual([first, handler, second].map((span) => span.parentSpanContext?.spanId),
    ["8".repeat(16), sent, handler.spanContext().spanId]);
  assert.deepEqual(handler.links.map(({ context }) => context.spanId), [sent]);
  const traceparent = FOREIGN.traceparent.replace("8".repeat(16), second.spanContext().spanId);
  assert.deepEqual((await drain(client, next))[0].properties, { ...FOREIGN, traceparent });
});

test("a reply belongs to the trace of its request", async (t) => {
  const [client, queue] = [await openTraced(t), newQueue()];
  const serving = client.consume(queue, (tx, request) => tx.reply(request, "yes"));
  const reply = await client.request(queue, "m");
  client.stop();
  await serving;
  const spans = exporter.getFinishedSpans();
  assert.deepEqual(spans.map(({ name }) => name).sort(), [`process ${queue}`, "send", `send ${queue}`]);
  for (const span of spans) assert.match(String(reply.properties.traceparent), new RegExp(span.spanContext().traceId));
});

test("a refused send and a failed handler are errors, and a bad context starts a new trace", async (t) => {
  const [client, queue] = [await openTraced(t), newQueue()];
  await assert.rejects(client.send("temp-queue:gone", "m"));
  await (await open(t)).send(queue, "m", { properties: { traceparent: `${FOREIGN.traceparent}-more` } });
  await client.consume(queue, () => {
    client.stop();
    throw new Reject("no");
  });
  const outcomes = exporter.getFinishedSpans().map((span) =>
    [span.status.code, span.attributes["error.type"], span.parentSpanContext]);
  assert.deepEqual(outcomes, ["RolledBack", "Reject"].map((type) => [SpanStatusCode.ERROR, type, undefined]));
});
