"""Bodies that are JSON."""

import contextlib
import dataclasses
import enum
import functools
import importlib.util
import json
import math
import re
import sys
import threading
from collections.abc import Iterator, Mapping
from datetime import date, time
from decimal import Decimal
from typing import Any, NoReturn
from uuid import UUID, uuid4

from ._errors import Reject

# json.dumps cannot write digits as they are, so they pass through it in a string that begins with this.
_DIGITS = uuid4().hex
_MARKED_DIGITS = re.compile(f'"{_DIGITS}([^"]+)"')


class _LongFraction(Decimal):
    """A number of JSON that a float would round. Unlike other decimals, it is written as a number again."""


def write(value: object) -> str:
    """Return the value as JSON text. Raises TypeError or ValueError for one that JSON cannot hold."""
    text = json.dumps(value, default=_plain, allow_nan=False, ensure_ascii=False, separators=(",", ":"))
    return _MARKED_DIGITS.sub(r"\1", text) if _DIGITS in text else text


def _plain(value: Any) -> object:
    if hasattr(value, "model_dump"):  # a model of Pydantic, which reads its fields by their aliases too
        return value.model_dump(mode="json", by_alias=True)
    if dataclasses.is_dataclass(value):
        return {each.name: getattr(value, each.name) for each in dataclasses.fields(value)}
    if isinstance(value, _LongFraction):
        return _DIGITS + str(value)
    if isinstance(value, Decimal | UUID):
        return str(value)
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, enum.Enum):
        return value.value
    raise TypeError(f"JSON cannot hold a value of type {type(value).__name__}")


def read(body: object, kind: Any) -> Any:
    """Do what Message.read_json describes."""
    if not isinstance(body, str | bytes):
        raise Reject("the body is not JSON: it is neither text nor bytes")
    words = _UNTYPED if kind is None else _schema_words(kind)
    are_floats = True
    try:
        text = body if isinstance(body, str) else body.decode()
        text = text.removeprefix("\N{BYTE ORDER MARK}")
        if "decimal" in words:
            value, are_floats = _FRACTIONS.decode(text, keeps_spelling=True)
        elif words.isdisjoint(_UNTYPED) or not _may_lose_digits(text):
            value = _FLOATS.decode(text)
        elif (value := _read_if_shortest(text)) is None:
            value, are_floats = _FRACTIONS.decode(text, keeps_spelling=False)
    except (ValueError, ArithmeticError, RecursionError) as error:
        raise Reject(f"the body is not JSON: {error}") from error
    return value if kind is None else _validate(text, kind, value, are_floats)


def prepare_reading(kind: Any) -> None:
    """Load and build now what the first read of that type would."""
    _pydantic_core()
    if kind is not None:
        _schema_words(kind)


def _may_lose_digits(text: str) -> bool:
    """A float holds any 15 digits, unless their exponent is extreme. A regular expression would be far slower."""
    shape = text.encode(errors="ignore").translate(_SHAPES, b"+-")
    return b"0000000000000000" in shape or b"0e000" in shape


def _read_if_shortest(text: str) -> object:
    """Return the value if writing it gives the text again, or None. Python prints floats 15 times as slowly."""
    if core := _pydantic_core():
        with contextlib.suppress(ValueError):
            value = core.from_json(text, allow_inf_nan=False)
            if core.to_json(value).translate(None, _SPACE) == text.encode().translate(None, _SPACE):
                return value
    return None


@functools.cache
def _pydantic_core() -> Any:
    core = importlib.util.find_spec("pydantic_core") and importlib.import_module("pydantic_core")
    return core if hasattr(core, "from_json") else None


class _Spelt(float):
    """A float that prints as its sender wrote it, such as 12.50. Pydantic makes a Decimal from that text."""

    __slots__ = ("text",)
    text: str

    def __str__(self) -> str:
        return self.text


class _Fractions(threading.local):
    """A decoder that loses no digits. Each thread keeps its own, because making one takes as long as a short body."""

    def __init__(self) -> None:
        self._decoder = json.JSONDecoder(parse_float=self._parse, parse_constant=_refuse_constant)

    def decode(self, text: str, keeps_spelling: bool) -> tuple[Any, bool]:
        """Return the value, and whether all its fractions are plain floats."""
        self._keeps_spelling, self._are_floats = keeps_spelling, True
        return self._decoder.decode(text), self._are_floats

    def _parse(self, text: str) -> float | Decimal:
        number = float(text)
        if repr(number) == text:
            return number
        if not _holds(number, text):
            self._are_floats = False
            return _LongFraction(text)
        if self._keeps_spelling:
            self._are_floats = False
            number = _Spelt(text)
            number.text = text
        return number


def _holds(number: float, text: str) -> bool:
    """Return whether the float has the text's value. Some languages write 0.1 with 17 digits, which counts too."""
    if len(text) <= sys.float_info.dig and sys.float_info.min < abs(number) < math.inf:
        return True
    full = f"{number:.17g}"
    return text == full or Decimal(text) in (Decimal(full), Decimal(repr(number)))


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a number")


_FLOATS = json.JSONDecoder(parse_constant=_refuse_constant)
_FRACTIONS = _Fractions()
_SPACE = b" \t\r\n"
_SHAPES = bytes.maketrans(b"123456789.E", b"0000000000e")
# With one of these in Pydantic's schema, the program may see a number that has no declared type.
_UNTYPED = frozenset({"any", "allow", "function-before", "function-plain", "function-wrap"})


def _validate(text: str, kind: Any, value: object, are_floats: bool) -> Any:
    validator = _adapter(kind).validator
    try:
        # Only the first call has Pydantic's rules for JSON, but it reads every fraction as a float.
        result = validator.validate_json(text)
        return result if are_floats else validator.validate_python(value, strict=False)
    except importlib.import_module("pydantic").ValidationError as error:
        # Pydantic's own text is too long for a dead letter.
        faults = "; ".join(".".join(map(str, each["loc"])) + ": " + each["msg"] for each in error.errors())
        raise Reject(f"the body does not fit {error.title}: {faults.removeprefix(': ')}") from error


@functools.lru_cache
def _adapter(kind: Any) -> Any:
    import pydantic  # only programs that name a type need it

    return pydantic.TypeAdapter(kind)


@functools.lru_cache
def _schema_words(kind: Any) -> frozenset[str]:
    return frozenset(_words(_adapter(kind).core_schema))


def _words(schema: object) -> Iterator[str]:
    if isinstance(schema, str):
        yield schema
    elif isinstance(schema, Mapping | list | tuple):
        for each in schema.values() if isinstance(schema, Mapping) else schema:
            yield from _words(each)
