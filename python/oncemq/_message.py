"""Messages."""

import functools
import os
from dataclasses import KW_ONLY, dataclass, field, fields
from datetime import datetime
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast, overload
from uuid import UUID

from . import _json
from ._delivery import Holder, delivery_of
from ._values import time_of, unix_millis

_DEFAULT_ID = "ID:py-"  # JMS shows an ID unchanged only if it starts with "ID:"

_Class = TypeVar("_Class", bound=type[Any])
_T = TypeVar("_T")

if TYPE_CHECKING:  # type checkers bring this module; Python's own TypeVar has a default only from 3.13
    import typing_extensions

    _Body = typing_extensions.TypeVar("_Body", default=Any)
else:
    _Body = TypeVar("_Body")


def _rebuildable(cls: _Class) -> _Class:
    """Make the constructor take all that asdict and vars return. With init=False, replace still resets those fields."""
    init = cls.__init__
    names = {each.name for each in fields(cls) if not each.init} | {"timestamp", "dead_letter", "__orig_class__"}

    @functools.wraps(init)
    def rebuild(self: Any, *arguments: object, **options: object) -> None:
        if not options:
            init(self, *arguments)
            return
        later = {name: options.pop(name) for name in names.intersection(options)}
        init(self, *arguments, **options)
        for name, value in later.items():
            setattr(self, name, value)
        delivery_of(self)  # a copy of a received message keeps its state alive too

    cls.__init__ = rebuild
    return cls


@dataclass(frozen=True)
class DeadLetter:
    """Why a message left its queue."""

    reason: str
    """Such as "max-failures", "rejected" or "expired"."""
    description: str
    """The consumer's last error, or empty."""
    queue: str
    failures: int
    time: datetime


@_rebuildable
@dataclass
class Message(Holder, Generic[_Body]):
    """A message. A str body is a JMS TextMessage, and a bytes body a BytesMessage.

    Any other body is an AMQP value, such as the dict of a MapMessage. Properties are str, int, float, bool, bytes,
    datetime, Decimal, UUID or None. A received message equals the one that was sent: a default ID, the timestamp, the
    address and dead_letter are not compared.

    An annotation such as Message[str] states the type of the body, and body_as checks it.
    """

    body: _Body = cast(Any, None)
    _: KW_ONLY
    properties: dict[str, Any] = field(default_factory=dict)
    duplicate_id: str | None = None
    """An address stores only the first message with this ID, and skips the others without an error.

    A received message that is sent back to an address that it has been in is stored each time. If one transaction
    makes several messages for one address from a received one, all but the first get a new duplicate ID. Without such a
    transaction, the second raises Reject.
    """
    id: str | bytes | int | UUID | None = None
    """If None, each send has a new random one. An inbox recognizes a message by it, unless it has a duplicate_id.

    A received message with such a default ID gets a new one too, except for a request or a dead letter that goes back.
    """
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
    """Seconds until the message is delivered; zero or less means now. It is None in a received message."""
    address: str | None = field(default=None, init=False, compare=False)
    """The topic or queue that the sender put into the message, or else the receiver's, unless that is a wildcard."""
    delivery_count: int = field(default=0, init=False)
    """The number of earlier deliveries that failed."""
    redelivered: bool = field(default=False, init=False)
    """Whether a consumer may have seen the message before."""
    user_id: str | None = field(default=None, init=False)
    """The sender's JMSXUserID. By default, the broker replaces a false name; see the policy setting stamp-sender."""
    _via: str | None = field(default=None, repr=False, compare=False)
    """The broker's list of the addresses that it has been in. As a field, it survives dataclasses.replace."""
    _source: str = field(default="", repr=False, compare=False)
    """The address that it was received from, with "::" and the name of its subscription if it has one."""
    _place: tuple[str, str, str, int] | None = field(default=None, repr=False, compare=False)
    """The address that it was sent to, or empty; its first queue; its last queue; and its position in the first."""
    _inbox_id: str | None = field(default=None, repr=False, compare=False)
    """Its ID, a space, and another ID for inboxes. Unlike a duplicate ID, that never makes the broker skip it."""
    _inbox_notes: str = field(default="", repr=False, compare=False)
    """What inboxes need to know if it comes back, as words that _identity makes."""
    _invented_id: str | None = field(default=None, repr=False, compare=False)
    """A duplicate ID that an outbox has given it. Our JMS factory keeps that out of copied headers."""
    _cause: str = field(default="", repr=False, compare=False)
    """Names the message whose handler adds this one to an outbox, for traces."""
    _uses: tuple[Any, ...] | None = field(default=None, repr=False, compare=False)
    """The fields of its _delivery.Arrival."""
    _unshown: tuple[Any, ...] | None = field(default=None, repr=False, compare=False)
    """A checksum, and the fields of its _unshown.Unshown."""
    # Times are kept as ms since 1970, because programs pass the result of dataclasses.asdict to json.dumps.
    _created: int | None = field(default=None, repr=False, compare=False)
    _death: tuple[str, str, str, int, int] | None = field(default=None, repr=False, compare=False)

    def body_as(self, kind: type[_T]) -> _T:
        """Return the body, or raise TypeError if it is not of that class, such as str, bytes or dict."""
        if not isinstance(self.body, kind):
            raise TypeError(f"the body is of type {type(self.body).__name__}, not {kind.__name__}")
        return self.body

    @overload
    def read_json(self, kind: type[_T]) -> _T: ...

    @overload
    def read_json(self, kind: object = None) -> Any: ...

    def read_json(self, kind: object = None) -> Any:
        """Parse a body of text or UTF-8 bytes, whatever its content type. It may begin with a byte order mark.

        kind is any type that Pydantic 2 validates, such as a dataclass, a model or list[int], and needs that package.
        A Decimal field gets all digits of a number. Without a type, a fraction is a Decimal if no float can hold it.
        Raises Reject, with the reason, if the body is not JSON or does not fit the type.
        """
        return _json.read(self.body, kind)

    @property
    def timestamp(self) -> datetime | None:
        """When the message was created, by its sender's clock. Unless you assign one, it is the time of the send.

        Only a datetime with a time zone is sent. Any other value, such as a float, stays with this object.
        """
        sent = None if self._created is None else time_of(self._created)
        return cast(datetime | None, vars(self).get("timestamp", sent))

    @timestamp.setter
    def timestamp(self, time: object) -> None:
        vars(self).pop("timestamp", None)
        if time is None:
            self._created = None
        elif isinstance(time, datetime) and time.utcoffset() is not None:
            self._created = unix_millis(time)
        else:
            vars(self)["timestamp"] = time

    @property
    def dead_letter(self) -> DeadLetter | None:
        """Set if the broker took the message out of another queue, and no operator has moved it since."""
        return cast(DeadLetter | None, vars(self).get("dead_letter", self._last_death()))

    @dead_letter.setter
    def dead_letter(self, value: object) -> None:
        vars(self)["dead_letter"] = value  # a program's own attribute of that name, which is not sent

    def _last_death(self) -> DeadLetter | None:
        if self._death and (time := time_of(self._death[-1])):
            return DeadLetter(*self._death[:-1], time)
        return None

    def __eq__(self, other: object) -> bool:
        return self._content() == other._content() if isinstance(other, Message) else NotImplemented

    def _content(self) -> dict[str, Any]:
        content = {each.name: getattr(self, each.name) for each in fields(self) if each.compare}
        if is_default_id(self.id):
            content["id"] = None
        return content


def json_message(value: object, **options: Any) -> Message[str]:
    """Return a message with the value as JSON text, the content type application/json, and other fields of Message.

    Besides what json.dumps takes, the value may contain dataclasses, Pydantic models and enums. A Decimal, UUID, date
    or time becomes a string. Raises TypeError for any other type, and ValueError for a float that is not finite.
    """
    options.setdefault("content_type", "application/json")
    return Message(_json.write(value), **options)


def as_message(message: Message | str | bytes) -> Message:
    """Return the message, or one with that body."""
    return message if isinstance(message, Message) else Message(message)


def new_id() -> str:
    """Return a random message ID."""
    return _DEFAULT_ID + os.urandom(16).hex()


def is_default_id(id: object) -> bool:
    """Return whether the ID is from new_id."""
    return isinstance(id, str) and id.startswith(_DEFAULT_ID)
