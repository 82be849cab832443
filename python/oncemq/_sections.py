"""The conversion of messages to and from AMQP sections (AMQP 1.0, section 3.2). Any thread may call it."""

import math
import re
import time
from datetime import datetime
from decimal import Decimal
from functools import lru_cache
from typing import Any
from uuid import UUID

from ._identity import is_wildcard, name_of
from ._message import Message, is_default_id, new_id
from ._received import DUPLICATE_ID, id_of, inbox_id, locate
from ._unshown import Unshown, keep_unshown, unshown_of
from ._values import NULL, Reader, Writer, binary, fields, string
from .types import symbol

_VIA = symbol("x-opt-oncemq-via")
_INBOX_ID = symbol("x-opt-oncemq-inbox-id")
_INBOX_NOTES = symbol("x-opt-oncemq-inbox-notes")
_CAUSE = symbol("x-opt-oncemq-cause")
_INVENTED_ID = symbol("x-opt-oncemq-invented-id")
_DELAY = symbol("x-opt-delivery-delay")
_DECIMALS = symbol("x-opt-oncemq-decimals")
_DATETIMES = symbol("x-opt-oncemq-datetimes")
_MAX_SIZE = 64 << 20
MAX_TTL = (2**32 - 1) / 1000
_PROPERTY_TYPES = (str, int, float, bytes, UUID, datetime, Decimal, type(None))

_HEADER = 0x70
_DELIVERY_ANNOTATIONS = 0x71
_ANNOTATIONS = 0x72
_PROPERTIES = 0x73
_APPLICATION_PROPERTIES = 0x74
_DATA = 0x75
_SEQUENCE = 0x76
_VALUE = 0x77
_BY_NAME = {
    "amqp:header:list": _HEADER,
    "amqp:message-annotations:map": _ANNOTATIONS,
    "amqp:properties:list": _PROPERTIES,
    "amqp:application-properties:map": _APPLICATION_PROPERTIES,
    "amqp:data:binary": _DATA,
    "amqp:amqp-sequence:list": _SEQUENCE,
    "amqp:amqp-value:*": _VALUE,
}
_SECTION = b"\0\x53%c%b"
_USUAL_HEADER = _SECTION % (_HEADER, b"\xc0\x02\x01\x41")  # durable
_ABSENT = [None] * 13
# The start of a first delivery whose only fields are a default ID, the address and the time. A pattern is much faster
# than a Reader.
_USUAL_START = re.compile(
    rb"\0\x53\x70\xc0\x05\x04\x41\x40\x40\x41"
    rb"\0\x53\x73\xd0\0\0\0(.)\0\0\0\x0a\xa1\x26(.{38})\x40\xa1(.)([^\x40]+)\x40{6}\x83(.{8})",
    re.DOTALL,
)
_USUAL_FIELDS = 62  # the bytes of that list without the address
# Where the content begins in a section with short or long bytes or text.
_BODY_STARTS = {b"\0\x53\x75\xa0": 5, b"\0\x53\x75\xb0": 8, b"\0\x53\x77\xa1": 5, b"\0\x53\x77\xb1": 8}


def encode(address: str, message: Message, duplicate_id: str | None = None) -> bytes:
    """Return the message's sections. Raises TypeError or ValueError for a field that cannot be sent."""
    check_target(address)
    writer = Writer()
    unshown = unshown_of(message)
    properties = _properties(address, message, unshown, writer)
    application = _application_properties(message, duplicate_id, writer)
    body = _body(message.body, unshown.is_sequence, writer)
    return _joined(_header(message), _annotations(message, unshown, writer), properties, application, body)


def encode_body(address: str, body: str | bytes) -> bytes:
    """Do what encode does for a message that has only a body, in a fraction of the time. Call check_target first."""
    before_id, before_time = _envelope(address)
    created = (time.time_ns() // 1_000_000).to_bytes(8)
    content = _SECTION % ((_VALUE, string(body)) if isinstance(body, str) else (_DATA, binary(body)))
    return _joined(before_id, new_id().encode(), before_time, created, content)


@lru_cache
def _envelope(address: str) -> tuple[bytes, bytes]:
    """Return the bytes of such a message before its ID, and those between its ID and its time."""
    id = new_id()
    before, _, after = encode(address, Message(id=id)).partition(id.encode())
    return before, after[:-8]


def _joined(*parts: bytes) -> bytes:
    sections = b"".join(parts)
    if len(sections) > _MAX_SIZE:
        raise ValueError(f"the message is too large: it has {len(sections):,} bytes, and the limit is 64 MiB")
    return sections


def check_target(address: object) -> None:
    """Raise ValueError unless an application may send to the address."""
    if not isinstance(address, str) or not address or "\0" in address or address.startswith("$oncemq."):
        raise ValueError(f"the address {address!r} is not the name of a queue or topic")


def _header(message: Message) -> bytes:
    if message.priority == 4 and message.ttl is None:
        return _USUAL_HEADER
    if not 0 <= message.priority <= 9:
        raise ValueError(f"the priority is {message.priority}: want 0 to 9")
    ttl = NULL
    if message.ttl is not None:
        if not 0.001 <= _seconds(message.ttl) <= MAX_TTL:
            raise ValueError(f"the ttl is {message.ttl} s: want 1 ms to 49 days, or None")
        ttl = b"\x70" + round(message.ttl * 1000).to_bytes(4)
    priority = NULL if message.priority == 4 else b"\x50%c" % message.priority
    return _SECTION % (_HEADER, fields(b"\x41", priority, ttl))


def _seconds(value: object) -> float:
    if not isinstance(value, int | float):
        raise TypeError("ttl and delay must be numbers of seconds")
    return value


def _annotations(message: Message, unshown: Unshown, writer: Writer) -> bytes:
    annotations = unshown.annotations()
    if message._via:
        annotations[_VIA] = message._via
    if message._inbox_id and inbox_id(message) != id_of(message):
        annotations[_INBOX_ID] = message._inbox_id
    if message._inbox_notes:
        annotations[_INBOX_NOTES] = message._inbox_notes
    if message._cause:
        annotations[_CAUSE] = message._cause
    if message._invented_id:
        annotations[_INVENTED_ID] = message._invented_id
    if message.delay is not None and not math.isfinite(_seconds(message.delay)):
        raise ValueError(f"the delay is {message.delay} s: it must be finite")
    if message.delay and message.delay > 0:
        annotations[_DELAY] = round(message.delay * 1000)
    if writer.decimals:
        annotations[_DECIMALS] = True
    if writer.datetimes:
        annotations[_DATETIMES] = True
    return _SECTION % (_ANNOTATIONS, writer.value(annotations)) if annotations else b""


def _properties(address: str, message: Message, unshown: Unshown, writer: Writer) -> bytes:
    for text in (message.subject, message.reply_to, message.content_type, message.group_id):
        if text is not None and not isinstance(text, str):
            raise TypeError(f"subject, reply_to, content_type and group_id must be text, not {type(text).__name__}")
    created = time.time_ns() // 1_000_000 if message._created is None else message._created
    values = [
        string(new_id()) if _needs_id(address, message) else _id(message.id, writer),
        NULL,  # user-id
        string(address),
        string(message.subject),
        string(message.reply_to),
        NULL if message.correlation_id is None else _id(message.correlation_id, writer),
        writer.value(symbol(str.__str__(message.content_type))) if message.content_type else NULL,
        writer.value(symbol(unshown.content_encoding)) if unshown.content_encoding else NULL,
        NULL,  # absolute-expiry-time
        b"\x83" + created.to_bytes(8, signed=True),
    ]
    if message.group_id is not None or unshown.group_sequence or unshown.reply_to_group_id:
        values.append(string(message.group_id))
        values.append(b"\x70" + unshown.group_sequence.to_bytes(4) if unshown.group_sequence else b"\x43")
    if unshown.reply_to_group_id:
        values.append(string(unshown.reply_to_group_id))
    return _SECTION % (_PROPERTIES, fields(*values))


def _needs_id(address: str, message: Message) -> bool:
    """If the copies or parts of a received message shared its default ID, an inbox would handle only the first."""
    if not message._source or not is_default_id(message.id):
        return message.id is None
    if message.reply_to:  # its sender may recognize the reply by the ID
        return False
    death = message._last_death()
    return not death or name_of(death.queue) != name_of(address)  # its queue's inbox may have handled it


def _id(value: object, writer: Writer) -> bytes:
    if isinstance(value, str):
        return string(value)
    if isinstance(value, int) and 0 <= value < 2**64:
        return b"\x80" + value.to_bytes(8)
    if isinstance(value, bytes | UUID):
        return writer.value(value)
    raise TypeError("id and correlation_id must be text, bytes, an unsigned int of 64 bits or a UUID")


def _application_properties(message: Message, duplicate_id: str | None, writer: Writer) -> bytes:
    properties = dict(message.properties)
    for name, value in properties.items():
        if not isinstance(name, str) or isinstance(name, symbol):
            raise TypeError(f"the name of the property {name!r} is not text")
        if not isinstance(value, _PROPERTY_TYPES):
            raise TypeError(
                f"the property {name!r} is a {type(value).__name__}: want text, a number, bytes, a datetime or a UUID"
            )
    if (duplicate_id := message.duplicate_id if duplicate_id is None else duplicate_id) is not None:
        properties[DUPLICATE_ID] = duplicate_id
    return _SECTION % (_APPLICATION_PROPERTIES, writer.value(properties)) if properties else b""


def _body(body: object, is_sequence: bool, writer: Writer) -> bytes:
    if isinstance(body, (bytes, bytearray, memoryview)):
        return _SECTION % (_DATA, binary(bytes(body)))
    return b"" if body is None else _SECTION % (_SEQUENCE if is_sequence else _VALUE, writer.value(body))


def command(body: bytes, annotations: dict[symbol, str] | None = None) -> bytes:
    """Return the sections of a message for the broker itself, with an encoded value as its body."""
    before = _SECTION % (_ANNOTATIONS, Writer().value(annotations)) if annotations else b""
    return before + _SECTION % (_VALUE, body)


def question(reply_to: str, properties: dict[str, Any]) -> bytes:
    """Return the sections of a request to $oncemq.outcome."""
    envelope = _SECTION % (_PROPERTIES, fields(NULL, NULL, NULL, NULL, string(reply_to)))
    return envelope + _SECTION % (_APPLICATION_PROPERTIES, Writer().value(properties))


def decode(sections: bytes, source: str = "", datetimes: bool = False, key: bytes = b"") -> Message:
    """Return the message that the sections hold. It was received from source, and has the key there.

    Timestamps in the body and the properties become datetimes if datetimes is set, or if they were sent as such.
    """
    message = Message()
    message._source = source
    rest = _read_usual_start(message, sections)
    annotations = {} if _read_lone_body(message, rest) else _read_sections(message, rest, datetimes)
    if key:
        locate(message, annotations, key).sections = rest
    if message.address is None and not is_wildcard(source):
        message.address = name_of(source) or None
    return message


def _read_sections(message: Message, sections: bytes, datetimes: bool) -> dict[str, Any]:
    """Fill the message in, and return its annotations."""
    reader = Reader(sections)
    parts: list[Any] = []
    properties = _ABSENT
    annotations: dict[str, Any] = {}
    while (descriptor := reader.section()) is not None:
        kind = _BY_NAME.get(descriptor, descriptor)
        reader.datetimes = datetimes and kind not in (_ANNOTATIONS, _PROPERTIES)
        value: Any = reader.fields() if kind in (_HEADER, _PROPERTIES) else reader.value()
        if kind == _HEADER:
            _read_header(message, value + _ABSENT)
        elif kind == _PROPERTIES:
            properties = value + _ABSENT
            _read_properties(message, properties)
        elif kind in (_DATA, _SEQUENCE):
            parts.append(value)
        elif kind == _VALUE:
            message.body = value
        elif kind == _APPLICATION_PROPERTIES and value:
            message.properties = value
        elif kind == _ANNOTATIONS and value:
            annotations = value
            _read_annotations(message, value)
            reader.decimals = value.get(_DECIMALS) is True
            datetimes |= value.get(_DATETIMES) is True
    if parts:
        message.body = b"".join(parts) if isinstance(parts[0], bytes) else [item for part in parts for item in part]
    if isinstance(message.properties.get(DUPLICATE_ID), str):
        message.duplicate_id = message.properties.pop(DUPLICATE_ID)
    keep_unshown(message, properties, annotations, is_sequence=bool(parts) and isinstance(message.body, list))
    return annotations


def _read_usual_start(message: Message, sections: bytes) -> bytes:
    """Return the sections that are left to read."""
    if usual := _USUAL_START.match(sections):
        size, id, length, to, created = usual.groups()
        if len(to) == length[0] == size[0] - _USUAL_FIELDS:
            message.redelivered = False  # vars shows these three only if they are assigned
            message.delivery_count = 0
            message.user_id = None
            message.id = id.decode()
            message.address = name_of(to.decode())
            message._created = int.from_bytes(created, signed=True)
            return sections[usual.end() :]
    message.redelivered = True  # unless its header says otherwise
    return sections


def _read_lone_body(message: Message, sections: bytes) -> bool:
    """Read the sections if they are only a body of bytes or text, and return whether they are."""
    start = _BODY_STARTS.get(sections[:4])
    if not start or start + int.from_bytes(sections[4:start]) != len(sections):
        return False
    message.body = sections[start:] if sections[2] == _DATA else sections[start:].decode()
    return True


def _read_header(message: Message, header: list[Any]) -> None:
    _, priority, ttl, first_acquirer, delivery_count = header[:5]
    if priority is not None:
        message.priority = min(int(priority), 9)  # as a queue treats it
    message.ttl = ttl / 1000 if ttl else None
    message.delivery_count = int(delivery_count or 0)
    message.redelivered = message.delivery_count > 0 or not first_acquirer


def _read_properties(message: Message, values: list[Any]) -> None:
    id, user_id, to, subject, reply_to, correlation_id, content_type, _, _, created, group_id = values[:11]
    message.id = int(id) if isinstance(id, int) else id
    message.user_id = user_id.decode(errors="replace") if user_id else None
    message.address = name_of(to) if to else None
    message.subject = subject
    message.reply_to = reply_to
    message.correlation_id = int(correlation_id) if isinstance(correlation_id, int) else correlation_id
    message.content_type = str(content_type) if content_type else None
    message._created = int(created) if isinstance(created, int) else None
    message.group_id = group_id


def _read_annotations(message: Message, annotations: dict[str, Any]) -> None:
    if isinstance(via := annotations.get(_VIA), str):
        message._via = via
    if isinstance(other := annotations.get(_INBOX_ID), str):
        message._inbox_id = other
    if isinstance(notes := annotations.get(_INBOX_NOTES), str):
        message._inbox_notes = notes
    if isinstance(invented := annotations.get(_INVENTED_ID), str):
        message._invented_id = invented
    match annotations.get("x-opt-oncemq-death"):
        case [*_, {"reason": str(reason), "queue": str(queue), "time": int(at)} as last] if reason != "moved":
            text = str(last.get("description", "")).removeprefix("oncemq:rejected: ")
            message._death = (str(reason), text, queue, int(last.get("failures", 0)), int(at))


def expires_in(sections: bytes) -> float:
    """Return the seconds that a message had left when the node delivered it, or infinity."""
    if b"x-opt-oncemq-expires-in" in sections:
        reader = Reader(sections)
        while reader.section() in (_HEADER, _DELIVERY_ANNOTATIONS):
            match reader.value():
                case {"x-opt-oncemq-expires-in": int(millis)}:
                    return millis / 1000
    return math.inf
