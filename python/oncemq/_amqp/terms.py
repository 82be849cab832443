"""Encoded sources, targets and delivery states (AMQP 1.0, sections 3.4, 3.5 and 4.5)."""

import math
from collections.abc import Sequence

from .._errors import Failure
from .._values import NULL, Writer, string
from ..types import UNDESCRIBED, Array, Data, Described, symbol
from . import frames
from .engine import symbol_map
from .frames import TRUE, composite, name, uint

COORDINATOR = composite(frames.COORDINATOR)
TEMPORARY_QUEUE = composite(frames.SOURCE, NULL, NULL, NULL, NULL, TRUE)
ACCEPTED = composite(frames.ACCEPTED)
RELEASED = composite(frames.RELEASED)


def target(address: str) -> bytes:
    """Return the target for an address."""
    return composite(frames.TARGET, string(address))


def source(address: str, selector: str | None, durable: bool, mode: str, capabilities: Sequence[str]) -> bytes:
    """Return the source for an address. mode is its distribution-mode, or empty."""
    lifetime = (uint(2), name("never")) if durable else (NULL, NULL)
    copies = name(mode) if mode else NULL
    filters = {"selector": Described(symbol("apache.org:selector-filter:string"), selector)} if selector else {}
    wanted = Writer().value(Array(UNDESCRIBED, Data.SYMBOL, *capabilities)) if capabilities else NULL
    return composite(
        frames.SOURCE, string(address), *lifetime, NULL, NULL, NULL, copies, symbol_map(filters), NULL, NULL, wanted
    )


def in_transaction(handle: bytes, outcome: bytes = NULL) -> bytes:
    """Return the state of a delivery in the transaction with that encoded ID."""
    return composite(frames.TRANSACTIONAL_STATE, handle, outcome)


def returned(failure: Failure | None) -> bytes:
    """Return the outcome that puts a message back into its queue, or makes it a dead letter."""
    if failure is None:
        return RELEASED
    if failure.bypass:
        return composite(frames.MODIFIED, NULL, NULL, symbol_map({"x-opt-oncemq-bypass-caller": True}))
    text = failure.text.encode(errors="replace")[:1000].decode(errors="ignore")
    if failure.delay == 0:
        reason = symbol_map({"x-opt-oncemq-retry-reason": text})
        return composite(frames.MODIFIED, NULL, NULL, reason) if text else RELEASED
    if failure.delay is not None:
        notes: dict[str, object] = {"x-opt-delivery-delay": math.ceil(failure.delay * 1000)}
        if text:
            notes["x-opt-oncemq-last-error"] = text
        return composite(frames.MODIFIED, NULL, NULL, symbol_map(notes))
    if failure.final:
        return composite(frames.REJECTED, composite(frames.ERROR, name("oncemq:rejected"), string(text)))
    return composite(frames.MODIFIED, TRUE, NULL, symbol_map({"x-opt-oncemq-last-error": text}))
