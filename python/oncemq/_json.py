"""Bodies that are JSON."""

import dataclasses
import enum
import functools
import json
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
    try:
        text = body if isinstance(body, str) else body.decode()
        text = text.removeprefix("\N{BYTE ORDER MARK}")
        value = json.loads(text, parse_constant=_refuse_constant)
    except (ValueError, RecursionError) as error:
        raise Reject(f"the body is not JSON: {error}") from error
    return value if kind is None else _validate(text, kind)


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a number")


def _validate(text: str, kind: Any) -> Any:
    import pydantic  # only programs that name a type need it

    try:
        return _adapter(kind).validate_json(text)
    except pydantic.ValidationError as error:
        # Pydantic's own text is too long for a dead letter.
        faults = "; ".join(".".join(map(str, each["loc"])) + ": " + each["msg"] for each in error.errors())
        raise Reject(f"the body does not fit {error.title}: {faults.removeprefix(': ')}") from error


@functools.lru_cache
def _adapter(kind: Any) -> Any:
    import pydantic

    return pydantic.TypeAdapter(kind)
