"""AMQP values as bytes (AMQP 1.0, part 1).

Neither Go nor JMS can read AMQP's decimals, so a Decimal is a string. It has the 32-bit form although it is short,
which means nothing to other clients, and lets a Reader restore it.
"""

import contextlib
import struct
from collections.abc import Callable, Collection
from datetime import UTC, datetime, timedelta
from decimal import Decimal, InvalidOperation
from typing import Any
from uuid import UUID

from . import types
from .types import Array, Data, Described

NULL = b"\x40"
MALFORMED = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError, struct.error)
"""What reading invalid input can raise."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)
_MAX_DEPTH = 32  # the broker's limit
_MAX_EMPTY_ELEMENTS = 1 << 20  # in arrays, whose elements may take no bytes
_SHORT = 255
_LIST_HEAD = struct.Struct(">BII")

_TIMESTAMP = 0x83
_BINARY = 0xB0
_STRING = 0xB1
_SYMBOL = 0xB3
_LIST = 0xD0
_MAP = 0xD1
_ARRAY = 0xF0
_SIZED = {_BINARY, _STRING, _SYMBOL, _LIST, _MAP, _ARRAY}
_WIDE = 0x10  # the bit of those codes that gives sizes 32 bits instead of 8


def time_of(millis: int) -> datetime | None:
    """Return the time for ms since 1970, or None if it is outside the years 1 to 9999."""
    try:
        return _EPOCH + millis * _MILLISECOND
    except OverflowError:
        return None


# The type's number in an Array, its class, and the struct format of each of its codes, with the widest first.
_FIXED: list[tuple[int, type, dict[int, str]]] = [
    (Data.BOOL, bool, {0x56: "?"}),
    (Data.UBYTE, types.ubyte, {0x50: "B"}),
    (Data.USHORT, types.ushort, {0x60: "H"}),
    (Data.UINT, types.uint, {0x70: "I", 0x52: "B"}),
    (Data.ULONG, types.ulong, {0x80: "Q", 0x53: "B"}),
    (Data.BYTE, types.byte, {0x51: "b"}),
    (Data.SHORT, types.short, {0x61: "h"}),
    (Data.INT, types.int32, {0x71: "i", 0x54: "b"}),
    (Data.LONG, int, {0x81: "q", 0x55: "b"}),
    (Data.FLOAT, types.float32, {0x72: "f"}),
    (Data.DOUBLE, float, {0x82: "d"}),
    (Data.DECIMAL32, types.decimal32, {0x74: "I"}),
    (Data.DECIMAL64, types.decimal64, {0x84: "Q"}),
    (Data.DECIMAL128, types.decimal128, {0x94: "16s"}),
    (Data.CHAR, types.char, {0x73: "I"}),
    (Data.TIMESTAMP, types.timestamp, {_TIMESTAMP: "q"}),
    (Data.UUID, UUID, {0x98: "16s"}),
]
_CONVERSIONS: dict[type, Callable[[Any], Any]] = {
    types.char: lambda number: types.char(chr(number)),
    UUID: lambda raw: UUID(bytes=raw),
}
_LAYOUTS = {
    code: (struct.Struct(">" + layout), _CONVERSIONS.get(kind, kind))
    for _, kind, codes in _FIXED
    for code, layout in codes.items()
}
_CONSTANTS = {0x40: None, 0x41: True, 0x42: False, 0x43: types.uint(0), 0x44: types.ulong(0)}
_EMPTY_LIST = 0x45

_CODE_OF_CLASS: dict[type, int] = {kind: next(iter(codes)) for _, kind, codes in _FIXED} | {
    type(None): 0x40,
    Described: 0,
    datetime: _TIMESTAMP,
    bytes: _BINARY,
    bytearray: _BINARY,
    memoryview: _BINARY,
    str: _STRING,
    Decimal: _STRING,
    types.symbol: _SYMBOL,
    list: _LIST,
    tuple: _LIST,
    dict: _MAP,
    Array: _ARRAY,
}
_CODE_OF_TYPE: dict[int, int] = {number: next(iter(codes)) for number, _, codes in _FIXED} | {
    Data.NULL: 0x40,
    Data.BINARY: _BINARY,
    Data.STRING: _STRING,
    Data.SYMBOL: _SYMBOL,
    Data.LIST: _LIST,
    Data.MAP: _MAP,
    Data.ARRAY: _ARRAY,
}
_TYPE_OF_CODE: dict[int, int] = (
    {code: number for number, code in _CODE_OF_TYPE.items()}
    | {code & ~_WIDE: number for number, code in _CODE_OF_TYPE.items() if code >= _BINARY}
    | {code: number for number, _, codes in _FIXED for code in codes}
    | {0x41: Data.BOOL, 0x42: Data.BOOL, 0x43: Data.UINT, 0x44: Data.ULONG, _EMPTY_LIST: Data.LIST}
)


def binary(raw: bytes, code: int = _BINARY) -> bytes:
    """Return bytes as a binary, or as another type of variable width."""
    if len(raw) <= _SHORT:
        return b"%c%c%b" % (code & ~_WIDE, len(raw), raw)
    return struct.pack(">BI", code, len(raw)) + raw


def string(text: str | None) -> bytes:
    """Return text as a string. Raises TypeError for other values."""
    return NULL if text is None else binary(str.encode(text), _STRING)


def fields(*encoded: bytes) -> bytes:
    """Return a list of values that are already encoded."""
    content = b"".join(encoded)
    return _LIST_HEAD.pack(_LIST, len(content) + 4, len(encoded)) + content


def _counted(items: Collection[bytes], prefix: bytes = b"") -> bytes:
    content = prefix + b"".join(items)
    return struct.pack(">II", len(content) + 4, len(items)) + content


class Writer:
    """Encodes the values of one message."""

    decimals = False
    """Whether there was a Decimal."""
    datetimes = False
    """Whether there was a datetime."""

    def value(self, value: Any, depth: int = 0) -> bytes:
        """Raises TypeError or ValueError for a value that AMQP cannot carry."""
        kind = type(value)
        if kind is str:
            return binary(value.encode(), _STRING)
        if kind is int and -128 <= value < 128:
            return struct.pack("Bb", 0x55, value)
        if kind is bool:
            return b"\x41" if value else b"\x42"
        code = _CODE_OF_CLASS.get(kind) or _code_of_base(kind)
        if _BINARY <= code <= _SYMBOL and not isinstance(value, Decimal):
            return binary(self._raw(code, value), code)
        return b"%c%b" % (code, self._content(code, value, depth + 1))

    def _content(self, code: int, value: Any, depth: int) -> bytes:
        if code in _LAYOUTS:
            self.datetimes |= isinstance(value, datetime)
            return _fixed(code, value)
        if code in _CONSTANTS:
            return b""
        if _BINARY <= code <= _SYMBOL:
            raw = self._raw(code, value)
            return len(raw).to_bytes(4) + raw
        if depth > _MAX_DEPTH:
            raise ValueError(f"the message has a value that is nested more than {_MAX_DEPTH} levels deep")
        if code == _LIST:
            return _counted([self.value(item, depth) for item in value])
        if code == _MAP:
            return _counted([self.value(item, depth) for pair in value.items() for item in pair])
        if code == _ARRAY:
            element = _CODE_OF_TYPE[value.type]
            descriptor = b"" if value.descriptor is types.UNDESCRIBED else b"\0" + self.value(value.descriptor, depth)
            items = [self._content(element, item, depth + 1) for item in value.elements]
            return _counted(items, descriptor + element.to_bytes())
        return self.value(value.descriptor, depth) + self.value(value.value, depth)

    def _raw(self, code: int, value: Any) -> bytes:
        if isinstance(value, Decimal):
            if not value.is_finite() or len(str(value)) > _SHORT:
                raise ValueError(f"a Decimal must be finite, and have at most {_SHORT} characters")
            self.decimals = True
            value = str(value)
        return bytes(value) if code == _BINARY else str.encode(value, "ascii" if code == _SYMBOL else "utf-8")


def _code_of_base(kind: type) -> int:
    for base in kind.__mro__:
        if base in _CODE_OF_CLASS:
            return _CODE_OF_CLASS[base]
    raise TypeError(f"the message has a value of type {kind.__name__}, which AMQP cannot carry")


def _fixed(code: int, value: Any) -> bytes:
    if isinstance(value, datetime):
        value = unix_millis(value)
    elif isinstance(value, UUID):
        value = value.bytes
    elif isinstance(value, str):
        value = ord(value)
    layout = _LAYOUTS[code][0]
    try:
        return layout.pack(value)
    except (struct.error, OverflowError):
        raise TypeError(f"the message has a number that AMQP cannot carry in {8 * layout.size} bits") from None


def unix_millis(time: datetime) -> int:
    """Return the ms since 1970, rounded down. Raises ValueError for a naive time."""
    if time.utcoffset() is None:
        raise ValueError(f"the datetime {time} has no time zone: give it one, such as datetime.UTC")
    return (time - _EPOCH) // _MILLISECOND


class Reader:
    """Decodes one value after the other. Invalid input raises one of MALFORMED."""

    def __init__(self, data: bytes, empty_elements: int = _MAX_EMPTY_ELEMENTS) -> None:
        self.decimals = False
        """Whether the data is from a Writer that met a Decimal."""
        self.datetimes = False
        """Whether a timestamp becomes a datetime, rather than an integer."""
        self._data = data
        self._at = 0
        self._elements_left = len(data) + empty_elements

    def section(self) -> Any:
        """Read up to the value of a described value, and return its descriptor, or None at the end of the data."""
        data = self._data
        at = self._at
        if at == len(data):
            return None
        if data[at]:
            raise ValueError("it is not an AMQP message")
        if data[at + 1] == 0x53:
            self._at = at + 3
            return data[at + 2]
        self._at = at + 1
        return self.value()

    def position(self) -> int:
        """Return the number of bytes that have been read."""
        return self._at

    def rest(self) -> bytes:
        """Return what has not been read."""
        return self._data[self._at :]

    def fields(self) -> list[Any]:
        """Return the next value, which must be a list. Its unsigned numbers and times may be plain integers.

        Each message has three such lists, so the usual types are read here without a call.
        """
        data = self._data
        at = self._at
        if data[at] == 0xC0:
            end = at + 2 + data[at + 1]
            count = data[at + 2]
            at += 3
        elif data[at] == _LIST:
            _, size, count = _LIST_HEAD.unpack_from(data, at)
            end = at + 5 + size
            at += 9
        elif self.value() == []:
            return []
        else:
            raise ValueError("a list is missing")
        items: list[Any] = []
        for _ in range(count):
            code = data[at]
            if code in _CONSTANTS:
                items.append(_CONSTANTS[code])
                at += 1
            elif code in (0xA0, 0xA1):  # a short binary or string
                start = at + 2
                at = start + data[at + 1]
                items.append(data[start:at] if code == 0xA0 else data[start:at].decode())
            elif code in (0x52, 0x70, _TIMESTAMP):
                layout = _LAYOUTS[code][0]
                items += layout.unpack_from(data, at + 1)
                at += 1 + layout.size
            else:
                self._at = at
                items.append(self.value())
                at = self._at
        if not at == end <= len(data):
            raise ValueError("a list does not have its stated size")
        self._at = at
        return items

    def value(self) -> Any:
        """Return the next value."""
        code = self._data[self._at]
        self._at += 1
        if code in _CONSTANTS:
            return _CONSTANTS[code]
        content = self._content(code)
        if code == _STRING and self.decimals and len(content) <= _SHORT and content.isascii():
            with contextlib.suppress(InvalidOperation):
                return Decimal(content)
        return content

    def _content(self, code: int) -> Any:
        data = self._data
        at = self._at
        if code in _LAYOUTS:
            layout, convert = _LAYOUTS[code]
            (number,) = layout.unpack_from(data, at)
            self._at = at + layout.size
            if code == _TIMESTAMP and self.datetimes:
                return time_of(number) or convert(number)
            return convert(number)
        wide = code | _WIDE
        if wide not in _SIZED:
            return self._without_size(code)
        start = at + 4 if code == wide else at + 1
        end = start + (int.from_bytes(data[at:start]) if code == wide else data[at])
        if end > len(data):
            raise ValueError("a value is cut off")
        if wide >= _LIST:
            self._at = start + (start - at)  # the count is as wide as the size
            return self._compound(wide, int.from_bytes(data[start : self._at]), end)
        self._at = end
        if wide == _BINARY:
            return data[start:end]
        text = data[start:end].decode()
        return text if wide == _STRING else types.symbol(text)

    def _without_size(self, code: int) -> Any:
        if code == 0:
            return Described(self.value(), self.value())
        if code not in _TYPE_OF_CODE:
            raise ValueError(f"{code:#x} is not an AMQP type")
        return [] if code == _EMPTY_LIST else _CONSTANTS[code]

    def _compound(self, code: int, count: int, end: int) -> Any:
        items: Any
        if code == _LIST:
            items = [self.value() for _ in range(count)]
        elif code == _ARRAY:
            items = self._array(count)
        elif count % 2:
            raise ValueError("a map has a key without a value")
        else:
            items = {self.value(): self.value() for _ in range(count // 2)}
        if self._at != end:
            raise ValueError("a list, map or array does not have its stated size")
        return items

    def _array(self, count: int) -> Array:
        self._elements_left -= count
        if self._elements_left < 0:
            raise ValueError("its arrays have too many elements")
        descriptor: Any = types.UNDESCRIBED
        if self._data[self._at] == 0:
            self._at += 1
            descriptor = self.value()
        element = self._data[self._at]
        self._at += 1
        return Array(descriptor, _TYPE_OF_CODE[element], *[self._content(element) for _ in range(count)])
