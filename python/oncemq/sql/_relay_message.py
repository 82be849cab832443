"""What a relay changes in a message that it sends."""

from typing import Any

from .. import types
from .._sections import (
    _ANNOTATIONS,
    _BY_NAME,
    _DELAY,
    _DELIVERY_ANNOTATIONS,
    _HEADER,
    _PROPERTIES,
    _SECTION,
    check_target,
)
from .._values import Reader, Writer

_TTL = 2  # its place in the header
_EXPIRY = 8  # the place of absolute-expiry-time in the properties
_MARK = _SECTION % (_DELIVERY_ANNOTATIONS, Writer().value({types.symbol("x-opt-oncemq-outbox"): True}))


def prepared(sections: bytes, age_millis: int) -> tuple[str, bytes]:
    """Return a stored message's address, and its sections as they are to be sent. Raises ValueError for no address.

    They get the mark that makes a topic refuse the message while nothing would keep it. The body is not decoded.
    """
    reader = Reader(sections)
    head: dict[int, Any] = {}
    header_end = 0
    try:
        while _PROPERTIES not in head and (descriptor := reader.section()) is not None:
            kind = _BY_NAME.get(descriptor, descriptor)
            head[kind] = reader.fields() if kind in (_HEADER, _PROPERTIES) else reader.value()
            if kind == _HEADER and len(head) == 1:
                header_end = reader.position()
        if _PROPERTIES in head:
            check_target(head[_PROPERTIES][2])
            if age_millis > 0 and _times(head) != (None, None):
                return prepared(_aged(sections, age_millis), 0)
            return str(head[_PROPERTIES][2]), sections[:header_end] + _MARK + sections[header_end:]
    except Exception as error:
        raise ValueError(f"cannot read the message's address: {error}") from error
    raise ValueError("the message has no address")


def _times(head: dict[int, Any]) -> tuple[Any, Any]:
    """Return the TTL and the delay, or None for each."""
    header = head.get(_HEADER) or []
    return header[_TTL] if len(header) > _TTL else None, (head.get(_ANNOTATIONS) or {}).get(_DELAY)


def _aged(sections: bytes, millis: int) -> bytes:
    """Return a message that has an address as it is after that time. All that follows its properties stays as it is."""
    reader = Reader(sections)
    head: dict[int, Any] = {}
    while _PROPERTIES not in head:
        descriptor = reader.section()
        head[_BY_NAME.get(descriptor, descriptor)] = reader.value()
    ttl, delay = _times(head)
    if isinstance(delay, int):
        head[_ANNOTATIONS][_DELAY] = max(int(delay) - millis, 0)
    if ttl and ttl > millis:
        head[_HEADER][_TTL] = types.uint(ttl - millis)
    elif ttl:  # a TTL cannot say that no time is left
        head[_HEADER][_TTL] = None
        properties = head[_PROPERTIES]
        properties += [None] * (_EXPIRY + 1 - len(properties))
        properties[_EXPIRY] = types.timestamp(1)  # past by every clock
    return b"".join(_SECTION % (kind, Writer().value(value)) for kind, value in head.items()) + reader.rest()
