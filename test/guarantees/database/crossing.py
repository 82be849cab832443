"""The Python service of crossing_test.go."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from decimal import Decimal
from functools import partial

import oncemq
import oncemq.sql
import psycopg
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter


@dataclass
class Order:
    id: int
    least: int
    huge: int
    total: Decimal
    rate: float
    notes: list[str]


NOTES = ["Grüße 梨 груши إجاص 🍐", '"<&>\\\n\u2028']
ORDER = Order(2**53 + 1, -(2**63), 2**70, Decimal("12345678901234567.80"), 19.99, NOTES)

exporter, provider = InMemorySpanExporter(), TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(exporter))
trace.set_tracer_provider(provider)
connect = partial(psycopg.connect, sys.argv[2])
inbox, outbox = oncemq.sql.Inbox("payments"), oncemq.sql.Outbox(tracing=True)
with connect() as db:
    inbox.create_table(db)
    outbox.create_table(db)


def write(tx, message):
    tx.send(message.body, oncemq.json_message(ORDER, subject="python"))
    with connect() as db:
        outbox.add(db, message.body, oncemq.json_message(ORDER, subject="python's outbox"))


def read(tx, message):
    is_same = repr(message.read_json(Order)) == repr(ORDER)  # unlike ==, this sees a Decimal's trailing zero
    tx.send("verdicts", f"{message.subject} to python: {json.dumps(is_same)}")


def pay(db, message):
    outbox.add(db, "topic://paid", oncemq.json_message(message.read_json(Order)))


with oncemq.connect(sys.argv[1], tracing=True, silence=120) as client, ThreadPoolExecutor(4) as threads:
    running = [
        threads.submit(outbox.relay, client, connect),
        threads.submit(client.consume, "write.python", write),
        threads.submit(client.consume, "json.python", read),
        threads.submit(client.consume, "payments", inbox.handler(connect, pay)),
    ]
    sys.stdin.read()
    client.stop()
    for each in running:
        each.result()

for span in exporter.get_finished_spans():
    line = {
        "service": "python",
        "name": span.name,
        "trace": f"{span.context.trace_id:032x}",
        "id": f"{span.context.span_id:016x}",
        "parent": f"{span.parent.span_id:016x}" if span.parent else "",
        "links": [f"{link.context.span_id:016x}" for link in span.links],
    }
    print(json.dumps(line))
