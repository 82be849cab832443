"""The option tracing, with OpenTelemetry's SDK."""

import asyncio
import sqlite3
import subprocess
import sys
import unittest
from contextlib import closing

import nodes
import oncemq
import oncemq.aio
import oncemq.sql
from oncemq._sections import decode
from opentelemetry import baggage, context, trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

WAIT = 120
FOREIGN = {"traceparent": f"00-{7:032x}-{8:016x}-01", "tracestate": "shop=north"}
exporter = InMemorySpanExporter()


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    trace.set_tracer_provider(provider)


def traceparent(span):
    return f"00-{span.context.trace_id:032x}-{span.context.span_id:016x}-{span.context.trace_flags:02x}"


class Spans(unittest.TestCase):
    def setUp(self):
        self.queue = self._testMethodName
        self.client = self.enterContext(oncemq.connect(cluster.urls, timeout=WAIT, tracing=True))
        exporter.clear()

    def take(self, queue):
        with self.client.transaction() as tx:
            return tx.receive(queue, timeout=WAIT)

    def check_forwarding(self):
        first, second, handler = exporter.get_finished_spans()
        self.assertEqual((first.name, first.kind), (f"send {self.queue}", trace.SpanKind.PRODUCER))
        self.assertEqual((handler.name, handler.kind), (f"process {self.queue}", trace.SpanKind.CONSUMER))
        self.assertEqual([span.parent.span_id for span in (first, handler)], [8, first.context.span_id])
        self.assertEqual([link.context.span_id for link in handler.links], [first.context.span_id])
        self.assertEqual(second.parent.span_id, handler.context.span_id)
        self.assertEqual(self.take(self.queue + ".next").properties, FOREIGN | {"traceparent": traceparent(second)})

    def test_trace_goes_through_a_handler_without_its_baggage(self):
        def forward(tx, message):
            token = context.attach(baggage.set_baggage("user", "alice"))
            tx.send(self.queue + ".next", message)
            context.detach(token)
            self.client.stop()

        self.client.send(self.queue, oncemq.Message("m", properties=FOREIGN))
        self.client.consume(self.queue, forward)
        self.check_forwarding()

    def test_trace_goes_through_an_async_handler(self):
        async def main():
            async def forward(tx, message):
                await asyncio.sleep(0)
                await tx.send(self.queue + ".next", message)
                client.stop()

            async with oncemq.aio.connect(cluster.urls, timeout=WAIT, tracing=True) as client:
                await client.send(self.queue, oncemq.Message("m", properties=FOREIGN))
                await client.consume(self.queue, forward)

        asyncio.run(main())
        self.check_forwarding()

    def test_refused_send_and_failed_handler_are_errors(self):
        def fail(tx, message):
            self.client.stop()
            raise oncemq.Reject("no")

        self.assertRaises(oncemq.RolledBack, self.client.send, "temp-queue:gone", "m")
        self.client.send(self.queue, oncemq.Message("m", properties={"traceparent": 7}))
        with self.assertLogs("oncemq"):
            self.client.consume(self.queue, fail)
        refused, _, failed = exporter.get_finished_spans()
        self.assertEqual((refused.name, refused.attributes["error.type"]), ("send", "RolledBack"))
        self.assertEqual((failed.status.is_ok, failed.attributes["error.type"]), (False, "Reject"))

    def test_outbox_stores_the_context_of_add(self):
        db = self.enterContext(closing(sqlite3.connect(":memory:")))
        outbox, message = oncemq.sql.Outbox(tracing=True), oncemq.Message("m")
        outbox.create_table(db)
        db.execute("BEGIN")
        outbox.add(db, self.queue, message)
        (span,), (row,) = exporter.get_finished_spans(), db.execute("SELECT message FROM oncemq_outbox").fetchone()
        self.assertEqual((decode(row).properties, message.properties), ({"traceparent": traceparent(span)}, {}))

    def test_client_without_the_option_needs_no_package(self):
        program = "import sys, oncemq, oncemq.sql; oncemq.connect(sys.argv[1]).send('plain', oncemq.json_message(1));"
        program += "assert not {'opentelemetry', 'pydantic'} & set(sys.modules)"
        subprocess.run([sys.executable, "-c", program, cluster.urls], check=True)
