"""What a relay changes in a message that it sends."""

from typing import Any

from .. import types
from .._sections import _ANNOTATIONS, _BY_NAME, _DELAY, _DELIVERY_ANNOTATIONS, _HEADER, _PROPERTIES, _SECTION
from .._values import Reader, Writer

_TTL = 2  # its place in the header
_EXPIRY = 8  # the place of absolute-expiry-time in the properties
_MARK = _SECTION % (_DELIVERY_ANNOTATIONS, Writer().value({types.symbol("x-opt-oncemq-outbox"): True}))


def marked(sections: bytes) -> bytes:
    """Return a message that has an address with the mark that makes a topic refuse it while nothing would keep it."""
    reader = Reader(sections)
    descriptor = reader.section()
    if _BY_NAME.get(descriptor, descriptor) != _HEADER:
        return _MARK + sections
    reader.value()
    rest = reader.rest()
    return sections[: len(sections) - len(rest)] + _MARK + rest


def aged(sections: bytes, millis: int) -> bytes:
    """Return a message that has an address as it is after that time. All that follows its properties stays as it is."""
    reader = Reader(sections)
    head: dict[int, Any] = {}
    while _PROPERTIES not in head:
        descriptor = reader.section()
        head[_BY_NAME.get(descriptor, descriptor)] = reader.value()
    header = head.get(_HEADER) or []
    ttl = header[_TTL] if len(header) > _TTL else None
    delay = (head.get(_ANNOTATIONS) or {}).get(_DELAY)
    if millis <= 0 or not (ttl or isinstance(delay, int)):
        return sections
    if isinstance(delay, int):
        head[_ANNOTATIONS][_DELAY] = max(int(delay) - millis, 0)
    if ttl and ttl > millis:
        header[_TTL] = types.uint(ttl - millis)
    elif ttl:  # a TTL cannot say that no time is left
        header[_TTL] = None
        properties = head[_PROPERTIES]
        properties += [None] * (_EXPIRY + 1 - len(properties))
        properties[_EXPIRY] = types.timestamp(1)  # past by every clock
    return b"".join(_SECTION % (kind, Writer().value(value)) for kind, value in head.items()) + reader.rest()
