"""What the programs of driver.py use beside their database: tracers, error reports, a cache and a task queue."""

import contextlib
import dataclasses
import pickle
import sys
import tempfile
from copy import deepcopy
from importlib import import_module
from typing import Any

from libraries import set_up_django
from oncemq import Message


def instrument(tracer: str) -> None:
    """Install the tracer "otel" or "sentry" for the whole process. Neither sends anything."""
    if tracer == "otel":
        provider = import_module("opentelemetry.sdk.trace").TracerProvider()
        for name in ("SQLite3", "Psycopg", "Psycopg2", "AsyncPG", "PyMySQL"):
            module = import_module("opentelemetry.instrumentation." + name.lower())
            getattr(module, name + "Instrumentor")().instrument(tracer_provider=provider, skip_dep_check=True)
    if tracer == "sentry":
        set_up_django()
        import_module("sentry_sdk").init(transport=_transport([]), traces_sample_rate=1, release="test")


def _transport(envelopes: list[object]) -> object:
    class Collector(import_module("sentry_sdk.transport").Transport):
        def capture_envelope(self, envelope: object) -> None:
            envelopes.append(envelope)

    return Collector()


def span() -> contextlib.AbstractContextManager[object]:
    """Return the block around one message, without which Sentry traces no statement."""
    if sys.argv[1] == "sentry":
        return import_module("sentry_sdk").start_span(name="payment")
    return contextlib.nullcontext()


def report(db: Any, message: Message) -> None:
    """Report an error to Sentry, which reads the variables of every frame."""
    sentry = import_module("sentry_sdk")
    envelopes: list[object] = []
    client = sentry.Client(
        transport=_transport(envelopes), default_integrations=False, attach_stacktrace=True, release="test"
    )
    client.capture_event({"message": "the carrier is slow", "extra": {"db": db, "message": message}})
    client.close()
    assert envelopes


def cache(db: Any, message: Message) -> None:
    """Use DiskCache, which commits and rolls back in a SQLite database of its own."""
    with tempfile.TemporaryDirectory() as folder, import_module("diskcache").Cache(folder) as stored:
        stored["last"] = message
        with contextlib.suppress(KeyError), stored.transact():
            del stored["last"]
            del stored["missing"]
        assert stored["last"].body == message.body


def enqueue(db: Any, message: Message) -> None:
    """Pass the message to a task of Huey, which stores it in a SQLite database of its own."""
    with tempfile.TemporaryDirectory() as folder:
        huey = import_module("huey").SqliteHuey(filename=folder + "/tasks")
        huey.task()(_read_body)(message)
        assert huey.execute(huey.dequeue()) == message.body
        huey.storage.close()


def _read_body(message: Message) -> object:
    return message.body


def copy(db: Any, message: Message) -> None:
    """Treat the message as plain data."""
    assert deepcopy(message) == message
    assert pickle.loads(pickle.dumps(message)) == message
    assert dataclasses.asdict(message)["body"] == message.body
