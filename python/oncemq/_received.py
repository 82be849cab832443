"""The IDs of a received message, and where it comes from."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Any
from uuid import UUID

from ._delivery import Arrival, Delivery, arrive, delivery_of, new_key
from ._identity import Place, is_wildcard, name_of
from ._message import Message

DUPLICATE_ID = "_AMQ_DUPL_ID"

_MAX_NAME = 1024  # bytes of a name that a dead letter keeps
_POSITIONS = 1 << 64  # an annotation has a position as a signed number, which is negative for a high priority


@lru_cache
def _queue_of(source: str) -> str:
    """Return one name for all spellings of a queue or a subscription. "q::q" is also a spelling of the queue q."""
    name, subscription = name_of(source), source.partition("::")[2]
    full = name if subscription in ("", name) else f"{name}::{subscription}"
    return full.encode()[:_MAX_NAME].decode(errors="ignore")


def locate(message: Message, annotations: Mapping[str, Any], key: bytes) -> Delivery:
    """Note where a received message comes from. Its address must still be the sender's. key ends with its position."""
    deaths = ""
    unfinished = expired = False
    here = address = first = _queue_of(message._source)
    position = int.from_bytes(key[8:])
    if annotations:
        deaths = str(annotations.get("x-opt-oncemq-death", ""))
        mark = annotations.get("x-opt-oncemq-replay")
        unfinished = isinstance(mark, dict) and "unfinished" in mark
        left = annotations.get("x-opt-ORIG-QUEUE")
        left_at = annotations.get("x-opt-ORIG-MESSAGE-ID")
        if isinstance(left, str) and isinstance(left_at, int):
            address = _route_source(annotations)  # leaving a queue has overwritten it
            expired = _queue_of(left) != here and "x-opt-ACTUAL-EXPIRY" in annotations
            first, position = _original(_queue_of(left), left_at, annotations)
        else:
            first, position = _original(here, position, annotations)
            address = str(annotations.get("x-opt-ORIG-ADDRESS") or first)  # that of a route
    address = message.address or address
    message._place = ("" if is_wildcard(address) else name_of(address), first, here, position)
    id = _text(message.id)
    return arrive(message, Arrival(new_key(), checked_id(message) or id, id, expired, deaths), unfinished)


def place_of(message: Message) -> Place:
    """Return the place of a received message."""
    assert message._place
    delivery = delivery_of(message)
    return Place(*message._place, bool(delivery and delivery.arrival.expired), message._inbox_notes)


def _original(first: str, position: int, annotations: Mapping[str, Any]) -> tuple[str, int]:
    """Return a message's first queue and position. A replayed copy has those of its original.

    The mark names the copy's own place, so it means nothing on a message that a program has sent on.
    """
    position = int(position) % _POSITIONS
    match annotations.get("x-opt-oncemq-replay"):
        case {"queue": str(queue), "position": int(at), "first-queue": str(was_in), "first-position": int(was_at)}:
            if (_queue_of(queue), at % _POSITIONS) == (first, position):
                return _queue_of(was_in), was_at % _POSITIONS
    return first, position


def _route_source(annotations: Mapping[str, Any]) -> str:
    """Return the source of the route that brought a dead letter to its first queue, or an empty string."""
    match annotations.get("x-opt-oncemq-death"):
        case [{"routed-from": str(source)}, *_]:
            return source
    return ""


def is_direct(message: Message) -> bool:
    """Return whether a received message was sent to the queue that it was received from."""
    assert message._place
    address, first, here, _ = message._place
    return not is_subscribed(message) and first == here and address in (here, "")


def is_subscribed(message: Message) -> bool:
    """Return whether a message was received from a subscription."""
    source = message._source  # unlike its place, it also shows a subscription that is named like its topic
    return "::" in source or "topic" in source.removesuffix(name_of(source)) or is_wildcard(source)


def id_of(message: Message) -> str:
    """Return the duplicate ID, or else the message ID as text, or else an empty string."""
    return message.duplicate_id or _text(message.id)


def _text(id: object) -> str:
    if isinstance(id, str):
        return id
    match id:
        case int(number):
            return f"ulong:{number:d}"
        case UUID() as uuid:
            return f"uuid:{uuid.hex}"
        case bytes(raw) if raw:
            return f"binary:{raw.hex()}"
    return ""


def checked_id(message: Message) -> str:
    """Return the ID that the broker checks. One that is no string is among the properties."""
    return message.duplicate_id or str(message.properties.get(DUPLICATE_ID, ""))


def inbox_id(message: Message) -> str:
    """Return the ID by which an inbox knows the message. It is empty for a part that has none of its own."""
    id = id_of(message)
    other = message._inbox_id or ""
    return other.removeprefix(id + " ") if other.startswith(id + " ") else id
