"""The AMQP types that Python lacks, for bodies and properties.

If python-qpid-proton is installed, each name here is Proton's object of that name, so a program may use either.
"""

import contextlib
import enum
import importlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

__all__ = [
    "UNDESCRIBED",
    "Array",
    "Data",
    "Described",
    "byte",
    "char",
    "decimal128",
    "decimal32",
    "decimal64",
    "float32",
    "int32",
    "short",
    "symbol",
    "timestamp",
    "ubyte",
    "uint",
    "ulong",
    "ushort",
]


class ubyte(int):
    """An unsigned integer of 8 bits."""


class ushort(int):
    """An unsigned integer of 16 bits."""


class uint(int):
    """An unsigned integer of 32 bits."""


class ulong(int):
    """An unsigned integer of 64 bits."""


class byte(int):
    """A signed integer of 8 bits."""


class short(int):
    """A signed integer of 16 bits."""


class int32(int):
    """A signed integer of 32 bits, such as Java's Integer."""


class timestamp(int):
    """A time in ms since 1970."""


class float32(float):
    """A floating-point number of 32 bits."""


class decimal32(int):
    """The bits of an IEEE 754 decimal32."""


class decimal64(int):
    """The bits of an IEEE 754 decimal64."""


class decimal128(bytes):
    """The 16 bytes of an IEEE 754 decimal128."""


class char(str):
    """One Unicode character."""


class symbol(str):
    """A name in ASCII."""


@dataclass
class Described:
    """A value with a descriptor, which is usually a symbol or a ulong."""

    descriptor: Any
    value: Any


class Data(enum.IntEnum):
    """The types of an array's elements."""

    NULL = 1
    BOOL = 2
    UBYTE = 3
    BYTE = 4
    USHORT = 5
    SHORT = 6
    UINT = 7
    INT = 8
    CHAR = 9
    ULONG = 10
    LONG = 11
    TIMESTAMP = 12
    FLOAT = 13
    DOUBLE = 14
    DECIMAL32 = 15
    DECIMAL64 = 16
    DECIMAL128 = 17
    UUID = 18
    BINARY = 19
    STRING = 20
    SYMBOL = 21
    DESCRIBED = 22
    ARRAY = 23
    LIST = 24
    MAP = 25


UNDESCRIBED: object = None
"""The descriptor of an array that has none."""


@dataclass(init=False)
class Array:
    """Values of one type, such as Array(UNDESCRIBED, Data.INT, 1, 2)."""

    descriptor: Any
    type: int
    elements: tuple[Any, ...]

    def __init__(self, descriptor: object, type: int, *elements: object) -> None:
        self.descriptor = descriptor
        self.type = type
        self.elements = elements

    def __iter__(self) -> Iterator[Any]:
        return iter(self.elements)


with contextlib.suppress(ImportError, AttributeError):  # unrelated packages are called proton too
    _proton = importlib.import_module("proton")
    globals().update({name: getattr(_proton, name) for name in __all__})
