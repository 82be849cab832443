"""Bodies that are JSON."""

import dataclasses
import enum
import functools
import json
import math
import sys
from collections.abc import Mapping
from datetime import date, time
from decimal import Decimal
from typing import Any, NoReturn
from uuid import UUID

from ._errors import Reject


def write(value: object) -> str:
    """Return the value as JSON text. Raises TypeError or ValueError for one that JSON cannot hold."""
    return json.dumps(value, default=_plain, allow_nan=False, ensure_ascii=False, separators=(",", ":"))


def _plain(value: Any) -> object:
    if hasattr(value, "model_dump"):  # a model of Pydantic, which reads its fields by their aliases too
        return value.model_dump(mode="json", by_alias=True)
    if dataclasses.is_dataclass(value):
        return {each.name: getattr(value, each.name) for each in dataclasses.fields(value)}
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
    fractions = _Fractions(keeps_spelling=kind is not None and _wants_decimals(kind))
    try:
        text = body if isinstance(body, str) else body.decode()
        text = text.removeprefix("\N{BYTE ORDER MARK}")
        value = json.loads(text, parse_float=fractions.parse, parse_constant=_refuse_constant)
    except (ValueError, ArithmeticError, RecursionError) as error:
        raise Reject(f"the body is not JSON: {error}") from error
    return value if kind is None else _validate(text, kind, value, fractions.are_floats)


class _Spelt(float):
    """A float that prints as its sender wrote it, such as 12.50. Pydantic makes a Decimal from that text."""

    text: str

    def __str__(self) -> str:
        return self.text


@dataclasses.dataclass
class _Fractions:
    """Parses the numbers of one body that are no plain integers."""

    keeps_spelling: bool
    are_floats: bool = True

    def parse(self, text: str) -> float | Decimal:
        number = float(text)
        if not _holds(number, text):
            self.are_floats = False
            return Decimal(text)
        if self.keeps_spelling and repr(number) != text:
            self.are_floats = False
            number = _Spelt(text)
            number.text = text
        return number


def _holds(number: float, text: str) -> bool:
    """Return whether the float has the text's value. Some languages write 0.1 with 17 digits, which counts too."""
    if len(text) <= sys.float_info.dig and sys.float_info.min < abs(number) < math.inf:
        return True
    return repr(number) == text or Decimal(text) in (Decimal(repr(number)), Decimal(f"{number:.17g}"))


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a number")


def _validate(text: str, kind: Any, value: object, are_floats: bool) -> Any:
    import pydantic  # only programs that name a type need it

    try:
        # Only the first call has Pydantic's rules for JSON, but it reads every fraction as a float.
        result = _adapter(kind).validate_json(text)
        return result if are_floats else _adapter(kind).validate_python(value, strict=False)
    except pydantic.ValidationError as error:
        # Pydantic's own text is too long for a dead letter.
        faults = "; ".join(".".join(map(str, each["loc"])) + ": " + each["msg"] for each in error.errors())
        raise Reject(f"the body does not fit {error.title}: {faults.removeprefix(': ')}") from error


@functools.lru_cache
def _adapter(kind: Any) -> Any:
    import pydantic

    return pydantic.TypeAdapter(kind)


@functools.lru_cache
def _wants_decimals(kind: Any) -> bool:
    return _has_decimal(_adapter(kind).core_schema)


def _has_decimal(schema: object) -> bool:
    if isinstance(schema, Mapping):
        return schema.get("type") == "decimal" or any(map(_has_decimal, schema.values()))
    return isinstance(schema, list | tuple) and any(map(_has_decimal, schema))
