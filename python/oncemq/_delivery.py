"""What a program has done with a received message.

The message itself is plain data. It has only a key, by which all of its copies in this process find one Delivery.
"""

import contextlib
import os
import weakref
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from ._identity import hash_name, name_of

_deliveries: weakref.WeakValueDictionary[str, "Delivery"] = weakref.WeakValueDictionary()  # by key


class Arrival(NamedTuple):
    """How a message has arrived. It carries this as a plain tuple."""

    key: str
    id: str
    """Its duplicate ID, or else its message ID."""
    message_id: str
    """It counts if the program removes the duplicate ID."""
    expired: bool
    """Whether it has expired in another queue, as in a retry queue."""
    deaths: str
    """The moves that it has made, only for comparing. A replay adds none."""


class Row:
    """A row of an outbox that has a received ID. Its transaction may have been rolled back."""

    def __init__(self, content: str, rows: list["Row"]) -> None:
        self.content = content
        self.stored: object = None
        """What the outbox needs to find that out."""
        self._rows = rows
        rows.append(self)

    def rivals(self) -> list["Row"]:
        """Return the rows with the same ID and address, and other content."""
        return [row for row in self._rows if row.content != self.content]

    def forget(self) -> None:
        """Note that the row will never be committed."""
        with contextlib.suppress(ValueError):
            self._rows.remove(self)


class Steps(Protocol):
    """What later sends need of a Work, which _lineage describes."""

    name: str
    steps: list[str]
    may_repeat: bool

    def keyed_by(self, id: str) -> "Steps":
        """Return a copy for the one message with that ID."""

    def note_send(self, id: str, own_id: bool, only_here: bool) -> str:
        """Count a send, and return the note with its lineage."""


class TransactionSends:
    """The sends of a transaction, as the messages that it consumes see them."""

    ended = False
    on_send: Callable[[], None] | None = None
    work: Steps | None = None  # that of an inbox's function that runs for one of those
    owed: frozenset[str] = frozenset()  # the hashes of the addresses whose lost sends the handler must make up for
    why_owed = ""  # the reason for rejecting its message otherwise

    def __init__(self) -> None:
        self.in_function: list[Delivery] = []  # those for which an inbox's function runs

    def add(self, address: str) -> None:
        """Note one more. A function's send is new work, and so makes up for no lost one."""
        for delivery in self.in_function:
            delivery.work_sent_to |= {hash_name(name_of(address))}
        if self.owed and not self.in_function:
            self.owed -= {hash_name(name_of(address))}
        if self.on_send:
            self.on_send()


class Delivery:
    """The state of one delivery, which lasts as long as any copy of its message."""

    consumed = False  # a transaction of this process has received it
    sections = b""  # as they were received, from the body on or earlier; unknown after pickling
    inbox_calls = 0
    likely_retries = 0  # those of inbox_calls that followed a failed one, with another connection
    retry_by: object = None  # the caller whose next call of an inbox would repeat the last
    random_key = ""  # that of the messages which are sent after record
    work_sent_to: frozenset[str] = frozenset()  # the hashes of the addresses of an inbox function's tx_sends
    working = ""  # while an inbox's function runs, the note of its inbox's row
    taken = False  # an inbox has handled or recorded it
    early_work: Steps | None = None  # for its sends before that
    recorded_work: Steps | None = None  # that of the last of recorded

    def __init__(self, arrival: Arrival, unfinished: bool) -> None:
        self.arrival = arrival
        self._unfinished = unfinished
        self.tx_sends = TransactionSends()  # shared with the transaction that consumes it
        self.recorded: list[str] = []  # the notes of the rows that record has added; a rollback may have removed them
        self.rows: dict[str, list[Row]] = {}  # by address
        self.sent: dict[str, list[str]] = {}  # by address, the hash of each part

    def may_have_tried(self, message: "Holder") -> bool:
        """Return whether the work for this copy may be done in part, although it does not count as redelivered."""
        assert message._uses
        was_pickled = message._uses[0] is not self.arrival.key  # any other copy shares the string itself
        return self._unfinished or was_pickled

    @contextlib.contextmanager
    def in_function(self, note: str, work: Steps | None) -> Iterator[None]:
        """Note that an inbox's function runs in the block, for the row with that note."""
        self.tx_sends.in_function.append(self)
        self.working = note
        self.tx_sends.work = work
        try:
            yield
        finally:
            self.working = ""
            self.tx_sends.work = None
            self.tx_sends.in_function.remove(self)


def new_key() -> str:
    """Return the key of a new Arrival."""
    return os.urandom(12).hex()


class Holder:
    """The base of Message, which keeps a Delivery alive where vars, asdict and pickle do not see it."""

    __slots__ = ("_delivery",)

    if TYPE_CHECKING:
        _uses: tuple[Any, ...] | None

    def __getstate__(self) -> object:
        state = super().__getstate__()
        if not isinstance(state, tuple):
            return state
        attributes, slots = state
        return attributes | {name: value for name, value in slots.items() if name != "_delivery"}

    def __setstate__(self, state: Any) -> None:
        for attributes in state if isinstance(state, tuple) else [state]:
            for name, value in attributes.items():
                object.__setattr__(self, name, value)
        if old := getattr(self._uses, "__dict__", None):  # pickled by v0.6.0
            arrive(self, Arrival(new_key(), str(self._uses), old["message_id"], old.get("expired", False), ""), True)
        delivery_of(self)


def arrive(message: Holder, arrival: Arrival, unfinished: bool) -> Delivery:
    """Give a message the state for its arrival."""
    delivery = _deliveries.setdefault(arrival.key, Delivery(arrival, unfinished))
    object.__setattr__(message, "_uses", tuple(arrival))
    object.__setattr__(message, "_delivery", delivery)
    return delivery


def delivery_of(message: Holder) -> Delivery | None:
    """Return the state of a received message or a copy of one. If that is gone, its work may have been tried."""
    if not isinstance(message._uses, tuple):
        return None
    return getattr(message, "_delivery", None) or arrive(message, Arrival(*message._uses), unfinished=True)
