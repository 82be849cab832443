"""The package's exceptions, and what an exception means for a received message."""

import math
from datetime import timedelta
from typing import NamedTuple, TypeVar

UNAUTHORIZED = "amqp:unauthorized-access"
FULL = "amqp:resource-limit-exceeded"
FORCED = "amqp:connection:forced"
NOT_FOUND = "amqp:not-found"
GONE = {NOT_FOUND, "amqp:resource-deleted"}
HELD_BACK = "oncemq:held-back"
"""The client's own condition for a send that would not wait for a full address."""
ENVIRONMENTAL = {
    UNAUTHORIZED,
    FULL,
    FORCED,
    *GONE,
    "amqp:resource-locked",
    "amqp:link:detach-forced",
    "amqp:internal-error",
    "amqp:illegal-state",
}
"""The conditions that come from the state of the broker or the user's permissions, rather than from a message."""

_LONGEST_DELAY = 366 * 24 * 3600  # seconds

_E = TypeVar("_E", bound=BaseException)


class Error(Exception):
    """The base of this package's exceptions. condition is the AMQP error condition of the cause, or empty."""

    _address = ""  # the target of a send, if the broker refuses it for another reason than lack of space
    _full_address = ""  # the target of a send, if it is full and the node says so in a field

    def __init__(self, description: str = "", condition: str = "") -> None:
        super().__init__(description)
        self.condition = condition


class Refused(Error):
    """The login or a request was refused. Another node would refuse it too."""


class EmptyAddress(Refused, ValueError):
    """A receiver has no address. Programs catch this as either of its bases."""


class Unavailable(Error):
    """No node with a majority behind it answered in time."""


class RolledBack(Error):
    """The transaction had no effect and never will. The messages that it received are delivered again."""


class OutcomeUnknown(Error):
    """The commit may or may not have taken effect. Commit again, or pass id to Client.resolve in any process."""

    def __init__(self, description: str = "", id: str = "") -> None:
        super().__init__(description)
        self.id = id


class OutcomeExpired(OutcomeUnknown):
    """The broker has no record of the transaction any more, so asking again does not help."""


class TransactionEnded(Error):
    """The call did nothing, because its transaction had ended, or belongs to the parent of this forked process."""


class NoReply(Error):
    """The request was stored and may have been handled, but its time ran out or its connection was lost."""


class RetryLater(Error):
    """Raised by a handler if the error is not the message's fault. No failure is counted, and consume backs off."""


class RetryAfter(RetryLater):
    """Raised by a handler to make its message wait in the broker. No failure is counted, and the worker goes on.

    delay is in seconds or a timedelta, and is cut to 366 days. If it is not positive, this acts like RetryLater. Any
    other type raises TypeError, and NaN raises ValueError. Later messages overtake the message, except those of its
    group. Below feature level 9, the worker holds the message for that time.
    """

    def __init__(self, delay: float | timedelta, description: str = "") -> None:
        seconds = delay.total_seconds() if isinstance(delay, timedelta) else delay
        if not isinstance(seconds, int | float):
            raise TypeError(f"the delay of RetryAfter is {delay!r}: want seconds as a number, or a timedelta")
        if isinstance(seconds, float) and math.isnan(seconds):
            raise ValueError("the delay of RetryAfter is not a number")
        self.delay: float = max(0, min(seconds, _LONGEST_DELAY))
        super().__init__(description or f"retry after {self.delay:g} s")

    def __reduce__(self) -> tuple[object, ...]:
        return type(self), (self.delay, str(self)), self.__dict__


class Reject(Error):
    """Raised by a handler to make the message a dead letter at once."""


class IsTopic(Error):
    """A source that had to be a queue is a topic. Applications never see it."""


class ConnectionLost(Exception):
    """The connection is unusable, and another node may do better. Applications never see it."""


class Overdue(ConnectionLost):
    """A deadline passed. A late answer would be taken for the next one, so the connection is usually given up."""


class TooManyConnections(ConnectionLost):
    """The user or the node is at its limit."""


class Misconfigured(ConnectionLost):
    """The scheme, the port, a certificate or the node's version is wrong."""


class Failure(NamedTuple):
    """An error that counts against a message. A final one makes it a dead letter at once."""

    text: str
    final: bool = False
    refused: str = ""
    """An address that was refused. If messages have asked for a reply there, the failure counts only for them."""
    only_requests: bool = False
    """Whether it counts for no other message in any case."""
    bypass: bool = False
    """Whether it counts for no message, but asks the broker for the requests of other callers."""
    delay: float | None = None
    """If set, it counts for no message, but asks the broker to wait for that many seconds. 0 leaves the time open."""

    @staticmethod
    def of(error: BaseException) -> "Failure | None":
        """Return the failure that error stands for, or None if the messages simply go back."""
        refused = refused_address(error)
        if is_blameless(error):
            if not refused and (retry := retry_of(error)):
                return Failure(str(retry), delay=named_delay(retry))
            return Failure(repr(error), refused=refused, only_requests=True) if refused else None
        while isinstance(error, ExceptionGroup) and len(error.exceptions) == 1:
            error = error.exceptions[0]
        final = isinstance(error, Reject)
        try:
            text = str(error) if final else repr(error)
        except (AttributeError, LookupError, TypeError, ValueError):  # the application's __repr__ is faulty
            text = type(error).__name__
        return Failure(text, final, refused)


def retry_of(error: BaseException) -> RetryLater | None:
    """Return the RetryLater that error stands for. Among several, it is the one with the longest delay."""
    if isinstance(error, ExceptionGroup):
        return max(filter(None, map(retry_of, error.exceptions)), key=named_delay, default=None)
    return error if isinstance(error, RetryLater) else None


def named_delay(error: BaseException) -> float:
    """Return the seconds that error has from RetryAfter, or 0."""
    retry = retry_of(error)
    return retry.delay if isinstance(retry, RetryAfter) else 0


def refused_address(error: BaseException) -> str:
    """Return the forbidden, missing or invalid address that has made a send fail, or an empty string."""
    if isinstance(error, ExceptionGroup):
        return refused_address(error.exceptions[0])
    return error._address if isinstance(error, Error) else ""


def is_blameless(error: BaseException) -> bool:
    """Return whether the error comes from the state of the broker or the process, rather than from a message.

    By default its causes do not matter: an application that raises another exception has made its own choice.
    """
    if not isinstance(error, Exception):
        return True
    if isinstance(error, ExceptionGroup):  # as from an asyncio.TaskGroup
        return all(map(is_blameless, error.exceptions))
    if isinstance(error, RetryLater | Unavailable | OutcomeUnknown | NoReply):
        return True
    if not isinstance(error, Error) or isinstance(error, Reject):
        return False
    return error.condition in ENVIRONMENTAL and not is_temporary_gone(error)


def is_temporary_gone(error: Error) -> bool:
    """Return whether the broker has refused a temporary address that no longer exists. It never comes back."""
    address = str(error).partition('"')[2]  # the broker quotes it
    return error.condition == NOT_FOUND and address.startswith(("temp-queue:", "temp-topic:"))


def is_lasting(error: Refused) -> bool:
    """Return whether an address would be refused again until an operator acts."""
    return error.condition in (UNAUTHORIZED, NOT_FOUND) or error.condition not in ENVIRONMENTAL


def without_frames(error: _E) -> _E:
    """Strip error of its traceback and causes. Their frames would keep a transaction from becoming garbage."""
    error.__cause__ = None
    error.__context__ = None
    return error.with_traceback(None)
