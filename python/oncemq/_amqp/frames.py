"""Frames as bytes (AMQP 1.0, sections 2.3 and 2.7)."""

import re
import struct
from collections.abc import Iterator
from typing import Any, NamedTuple, TypeVar

from .._errors import ConnectionLost
from .._values import MALFORMED, NULL, Reader, binary, fields
from ..types import Described

_T = TypeVar("_T")

AMQP_HEADER = b"AMQP\0\1\0\0"
SASL_HEADER = b"AMQP\3\1\0\0"
HEARTBEAT = b"\0\0\0\x08\x02\0\0\0"
MAX_FRAME = 1 << 16
"""The most bytes of a frame that this client reads, or of a transfer that it writes."""

OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = range(0x10, 0x19)
ERROR = 0x1D
ACCEPTED, REJECTED, RELEASED, MODIFIED, SOURCE, TARGET = range(0x24, 0x2A)
COORDINATOR, DECLARE, DISCHARGE, DECLARED, TRANSACTIONAL_STATE = range(0x30, 0x35)
SASL_MECHANISMS, SASL_INIT, SASL_CHALLENGE, SASL_RESPONSE, SASL_OUTCOME = range(0x40, 0x45)

TRUE = b"\x41"
FALSE = b"\x42"

_ABSENT = [None] * 14  # an attach has the most fields
_HEAD = struct.Struct(">IBBH")
_HEAD_AND_LIST = struct.Struct(">IBBHHBBII")
_UINT = struct.Struct(">BI")
_TRANSFER = struct.Struct(">I8sIIBIBIHI")
_TRANSFER_LIST = b"\2\0\0\0\0\x53\x14\xd0"  # what lies between the sizes of the frame and of its list

# Nearly all frames of a node have one of two forms, which a pattern reads much faster than a Reader.
_NUMBER = rb"(\x43|\x52.|\x70....)"
_TAG = rb"\xa0(\x15.{21})"  # with its length
_WHOLE_MESSAGE = re.compile(rb"\0\x53\x14\xc0.\x05%b%b%b\x43\x42" % (_NUMBER, _NUMBER, _TAG), re.DOTALL)
_SUCCESS = re.compile(
    rb"\0\x53\x15\xc0.\x05\x41%b\x40\x41\0\x53(?:\x24\x45|\x33\xc0\x1b\x01\xa0\x18(.{24}))" % _NUMBER, re.DOTALL
)
_ACCEPTED = Described(ACCEPTED, [])

Frame = tuple[int, list[Any], bytes]
"""A performative's code, its fields with None for the absent ones, and the payload."""


class ProtocolError(ConnectionLost):
    """The peer's bytes break the rules of AMQP."""


class Condition(NamedTuple):
    """An AMQP error. cause is the condition that made the node roll a transaction back, if it names one."""

    name: str
    description: str
    cause: str = ""
    full_address: str = ""
    """The address of a send that it was too full for."""


def uint(number: int) -> bytes:
    """Encode a number modulo 2³², as AMQP's counters wrap around."""
    return _UINT.pack(0x70, number & 0xFFFFFFFF)


def distance(later: int, earlier: int) -> int:
    """Return the difference of two such counters, which may be negative (RFC 1982)."""
    return ((later - earlier + 0x80000000) & 0xFFFFFFFF) - 0x80000000


def name(text: str) -> bytes:
    """Encode a symbol."""
    return binary(text.encode("ascii"), 0xB3)


def composite(code: int, *encoded: bytes) -> bytes:
    """Return a described list of fields that are already encoded."""
    return b"\0\x53%c%b" % (code, fields(*encoded))


def frame(code: int, *encoded: bytes) -> bytes:
    """Return a frame for channel 0."""
    content = b"".join(encoded)
    size = _HEAD_AND_LIST.size + len(content)
    head = _HEAD_AND_LIST.pack(size, 2, code >= SASL_MECHANISMS, 0, 0x53, code, 0xD0, len(content) + 4, len(encoded))
    return head + content


def transfer(handle: int, id: int, flags: bytes, state: bytes, payload: bytes) -> bytes:
    """Return a transfer whose tag is its ID. flags are the encoded fields settled and more."""
    size = 24 + len(state)  # of the list
    head = _TRANSFER.pack(16 + size + len(payload), _TRANSFER_LIST, size, 8, 0x70, handle, 0x70, id, 0xA004, id)
    return b"".join((head, b"\x43", flags, NULL, state, payload))


def expect(value: object, kind: type[_T], default: _T | None = None) -> _T:
    """Return a field, or the default if it is absent. Raises ProtocolError if that is not of the kind."""
    if value is None:
        value = default
    if not isinstance(value, kind):
        raise ProtocolError(f"a frame has {type(value).__name__} in place of {kind.__name__}")
    return value


def unpack(value: object) -> tuple[int, list[Any]]:
    """Return the code and the fields of a decoded composite. Raises ProtocolError."""
    if isinstance(value, Described) and isinstance(value.descriptor, int) and isinstance(value.value, list):
        return value.descriptor, value.value + _ABSENT
    raise ProtocolError(f"a frame has {type(value).__name__} in place of a composite")


def condition(error: object, default: Condition) -> Condition:
    """Return a decoded error, or the default if it is absent. Raises ProtocolError."""
    if error is None:
        return default
    symbol, description, info = unpack(error)[1][:3]
    info = expect(info, dict, {})
    cause = str(info.get("cause", ""))
    full_address = str(info.get("oncemq:full", ""))
    return Condition(str(expect(symbol, str)), expect(description, str, symbol), cause, full_address)


class FrameReader:
    """Splits a stream into frames. Between calls it keeps less than MAX_FRAME bytes."""

    def __init__(self) -> None:
        self.header = SASL_HEADER
        """The protocol header that must come next, or no bytes. It may be set between two frames."""
        self._rest = b""

    def read(self, received: bytes) -> Iterator[Frame]:
        """Yield the frames that these bytes complete, except heartbeats. Raises ProtocolError."""
        data = self._rest + received
        at = 0
        end = len(data)
        while end - at >= _HEAD.size:
            if self.header:
                if not data.startswith(self.header, at):
                    raise ProtocolError(f"it does not speak AMQP 1.0 with SASL: it sent {data[at : at + 8]!r}")
                at += len(self.header)
                self.header = b""
                continue
            size, words, kind, _ = _HEAD.unpack_from(data, at)
            if not _HEAD.size <= 4 * words <= size <= MAX_FRAME:
                raise ProtocolError(f"a frame has {size:,} bytes, and its header {4 * words}")
            if at + size > end:
                break
            if size > 4 * words:
                yield _decode(kind, data[at + 4 * words : at + size])
            at += size
        self._rest = data[at:]


def _decode(kind: int, body: bytes) -> Frame:
    usual = _WHOLE_MESSAGE.match(body) or _SUCCESS.match(body)
    if not usual or kind or (end := usual.end()) != 5 + body[4]:
        return _decode_any(kind, body)
    number = int.from_bytes(usual[1][1:])
    if body[2] == TRANSFER:
        return TRANSFER, [number, int.from_bytes(usual[2][1:]), usual[3][1:], 0, False, *_ABSENT], body[end:]
    state = Described(DECLARED, [usual[2]]) if usual[2] else _ACCEPTED
    return DISPOSITION, [True, number, None, True, state, *_ABSENT], body[end:]


def _decode_any(kind: int, body: bytes) -> Frame:
    reader = Reader(body, empty_elements=0)
    try:
        code = reader.section()
        values = reader.fields()
    except MALFORMED as error:
        raise ProtocolError(f"a frame is malformed: {error}") from None
    if not isinstance(code, int) or kind != (code >= SASL_MECHANISMS):
        raise ProtocolError(f"a frame of type {kind} has the wrong descriptor")
    return code, values + _ABSENT, reader.rest()
