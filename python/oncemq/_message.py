"""Messages, and their conversion to and from AMQP."""

from dataclasses import KW_ONLY, dataclass, field
from typing import Any
from uuid import UUID

import proton

_DUPLICATE_ID = "_AMQ_DUPL_ID"
_SAME_IN_PROTON = ("id", "correlation_id", "reply_to", "subject", "content_type", "group_id", "priority", "ttl")
_VIA = proton.symbol("x-opt-oncemq-via")
_MAX_SIZE = 64 << 20
_BODY_PARTS = (0x75, 0x76, "amqp:data:binary", "amqp:amqp-sequence:list")
_MAX_TTL = (2**32 - 1) / 1000


@dataclass
class Message:
    """A message. A str body is a JMS TextMessage, and a bytes body a BytesMessage.

    Any other body is an AMQP value, such as the dict of a MapMessage. Properties are str, int, float, bool, bytes,
    UUID or None.
    """

    body: Any = None
    _: KW_ONLY
    properties: dict[str, Any] = field(default_factory=dict)
    duplicate_id: str | None = None
    """An address stores only the first message with this ID, and skips the others without an error.

    A received message that is sent back to an address that it has been in is stored each time.
    """
    id: str | bytes | int | UUID | None = None
    correlation_id: str | bytes | int | UUID | None = None
    reply_to: str | None = None
    subject: str | None = None
    content_type: str | None = None
    group_id: str | None = None
    priority: int = 4
    """From 0 to 9. Higher priorities are delivered first."""
    ttl: float | None = None
    """Seconds until the message expires."""
    delay: float | None = None
    """Seconds until the message is delivered. It is None in a received message."""
    delivery_count: int = field(default=0, init=False)
    """The number of earlier deliveries that failed."""
    redelivered: bool = field(default=False, init=False)
    """Whether a consumer may have seen the message before."""
    user_id: str | None = field(default=None, init=False)
    """The sender's JMSXUserID. It is only a claim, unless the address has the policy setting stamp-sender."""
    _via: str | None = field(default=None, repr=False, compare=False)
    """The broker's list of the addresses that it has been in. As a field, it survives dataclasses.replace."""


def encode(address: str, message: Message | str | bytes, duplicate_id: str | None) -> bytes:
    """Return the message's AMQP sections. Raises TypeError or ValueError for a field that cannot be sent."""
    if not isinstance(message, Message):
        message = Message(message)
    _check(address, message)
    properties = dict(message.properties)
    if (duplicate_id := message.duplicate_id if duplicate_id is None else duplicate_id) is not None:
        properties[_DUPLICATE_ID] = duplicate_id
    binary = isinstance(message.body, bytes | bytearray | memoryview)
    out: Any = proton.Message(bytes(message.body) if binary else message.body)
    out.address, out.durable, out.inferred, out.properties = address, True, binary, properties or None
    annotations: dict[str, str | int] = {}
    if message._via:
        annotations[_VIA] = message._via
    if message.delay:
        annotations[proton.symbol("x-opt-delivery-delay")] = round(message.delay * 1000)
    out.annotations = annotations or None
    try:
        for name in _SAME_IN_PROTON:
            if (value := getattr(message, name)) is not None:
                setattr(out, name, value)
        sections = bytes(out.encode())
    except (KeyError, OverflowError, proton.ProtonException) as error:
        raise TypeError(f"the message has a value that AMQP cannot carry: {error}") from error
    if len(sections) > _MAX_SIZE:
        raise ValueError(f"the message has {len(sections):,} bytes, and the limit is 64 MiB")
    return sections


def _check(address: str, message: Message) -> None:
    if not isinstance(address, str) or not address or "\0" in address or address.startswith("$oncemq."):
        raise ValueError(f"the address {address!r} is not the name of a queue or topic")
    if not all(isinstance(each, int | float | None) for each in (message.ttl, message.delay)):
        raise TypeError("ttl and delay must be numbers of seconds")
    if not 0 <= message.priority <= 9:
        raise ValueError(f"the priority is {message.priority}: want 0 to 9")
    if message.ttl is not None and not 0.001 <= message.ttl <= _MAX_TTL:
        raise ValueError(f"the ttl is {message.ttl} s: want 1 ms to 49 days, or None")
    if message.delay is not None and message.delay < 0:
        raise ValueError(f"the delay is {message.delay} s: it must not be negative")
    if not all(isinstance(each, str | bytes | int | UUID | None) for each in (message.id, message.correlation_id)):
        raise TypeError("id and correlation_id must be text, bytes, an int or a UUID")
    for name, value in message.properties.items():
        if not isinstance(value, str | int | float | bytes | UUID | None):
            raise TypeError(f"the property {name!r} is a {type(value).__name__}: want text, a number, bytes or a UUID")


def decode(sections: bytes) -> Message:
    """Return the message that the AMQP sections hold."""
    source = proton.Message()
    source.decode(sections)
    in_parts = source.inferred and source.body is not None
    message = Message(_join_body(sections) if in_parts else _own(source.body))
    message.properties = _own(source.properties or {})
    for name in _SAME_IN_PROTON:
        setattr(message, name, _own(getattr(source, name)))
    if isinstance(message.properties.get(_DUPLICATE_ID), str):
        message.duplicate_id = message.properties.pop(_DUPLICATE_ID)
    if source.annotations and isinstance(via := source.annotations.get(_VIA), str):
        message._via = via
    # Proton reports a missing content type as the text "None".
    message.content_type = None if source.content_type in ("None", "") else str(source.content_type)
    message.user_id = bytes(source.user_id or b"").decode(errors="replace") or None
    message.ttl = source.ttl or None
    message.delivery_count = source.delivery_count
    message.redelivered = source.delivery_count > 0 or not source.first_acquirer
    return message


def _join_body(sections: bytes) -> bytes | list[Any]:
    """Return a body of data or sequence sections. If there are several, Proton's Message keeps only the last."""
    parts: list[Any] = []
    rest: Any = memoryview(sections)
    while rest:
        data = proton.Data()
        rest = rest[data.decode(rest) :]
        data.rewind()
        data.next()
        section: Any = data.get_object()
        if section.descriptor in _BODY_PARTS:
            parts.append(_own(section.value))
    return b"".join(parts) if isinstance(parts[0], bytes) else [item for part in parts for item in part]


def _own(value: Any) -> Any:
    """Copy binary values, which Proton returns as views of memory that it frees with its message."""
    if isinstance(value, memoryview):
        return bytes(value)
    if isinstance(value, dict):
        return {_own(key): _own(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_own(item) for item in value]
    if isinstance(value, proton.Described):
        return proton.Described(_own(value.descriptor), _own(value.value))
    if isinstance(value, proton.Array):
        return proton.Array(value.descriptor, value.type, *map(_own, value.elements))
    return value
