"""Spans for OpenTelemetry. Only the option tracing imports this module, so its API is no dependency."""

import contextlib
import copy
from collections.abc import Iterator
from functools import partial
from typing import Any

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from ._identity import name_of
from ._message import Message, as_message
from ._sections import check_target
from ._tracing import Bind, Resume, Sendable, Tracing

_W3C = TraceContextTextMapPropagator()  # the global propagator would also send baggage
_TRACER = trace.get_tracer("oncemq")  # it follows a provider that is set later


class OpenTelemetry(Tracing):
    """Follows the semantic conventions for messaging. docs/operations/monitoring.md describes the spans."""

    @contextlib.contextmanager
    def sending(self, address: str, message: Sendable) -> Iterator[Sendable]:
        check_target(address)
        traced = copy.copy(as_message(message))
        with _using(_start("send", address, traced)):
            context: dict[str, str] = {}
            _W3C.inject(context)
            if context:
                own = {name: value for name, value in traced.properties.items() if name not in _W3C.fields}
                traced.properties = own | context
            yield traced

    def processing(self, address: str, subscription: str | None, bind: Bind, awaited: bool) -> Bind:
        source = f"{address}::{subscription}" if subscription else address

        def call(tx: Any, message: Message) -> Any:
            with _using(_start("process", source, message)):
                return bind(tx, message)()

        async def call_async(tx: Any, message: Message) -> Any:
            with _using(_start("process", source, message)):
                return await bind(tx, message)()

        return lambda tx, message: partial(call_async if awaited else call, tx, message)

    @contextlib.contextmanager
    def processing_all(self, source: str, messages: list[Message]) -> Iterator[Resume]:
        spans = [_start("process", source, each) for each in messages]
        resume = partial(trace.use_span, record_exception=False, set_status_on_exception=False)
        outer = trace.get_current_span()
        with contextlib.ExitStack() as ends:
            for span in spans:
                ends.enter_context(_using(span))
            with resume(outer):
                yield lambda index: resume(spans[index])


def _start(operation: str, address: str, message: Message) -> trace.Span:
    fields = {name: value for name in _W3C.fields if isinstance(value := message.properties.get(name), str)}
    carried = trace.get_current_span(_W3C.extract(fields, Context())).get_span_context()
    current = trace.get_current_span().get_span_context()
    is_send = operation == "send"
    continues = carried.is_valid and not (is_send and current.is_valid)
    parent = trace.set_span_in_context(trace.NonRecordingSpan(carried)) if continues else None
    links = [trace.Link(each) for each in ([carried, current] if continues else [carried]) if each.is_valid]
    attributes = _attributes(operation, address, message)
    name = operation if "messaging.destination.temporary" in attributes else f"{operation} {name_of(address)}"
    kind = trace.SpanKind.PRODUCER if is_send else trace.SpanKind.CONSUMER
    return _TRACER.start_span(name, parent, kind, attributes, links)


@contextlib.contextmanager
def _using(span: trace.Span) -> Iterator[None]:
    """Make the span the current one, and end it after the block."""
    with trace.use_span(span, end_on_exit=True):
        try:
            yield
        except Exception as error:
            span.set_attribute("error.type", type(error).__qualname__)
            raise


def _attributes(operation: str, address: str, message: Message) -> dict[str, str | bool]:
    attributes = {
        "system": "oncemq",
        "operation.name": operation,
        "operation.type": operation,
        "destination.name": name_of(address),
        "destination.subscription.name": address.partition("::")[2],
        "destination.temporary": name_of(address).startswith(("temp-queue:", "temp-topic:")),
        "message.id": operation == "process" and message.id,  # a send chooses it later
        "message.conversation_id": message.correlation_id,
    }
    return {f"messaging.{name}": value for name, value in attributes.items() if value and isinstance(value, str | bool)}
