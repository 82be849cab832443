"""What makes two messages the same. docs/reference/identity.md has the rule, and nothing here has any state."""

import hashlib
import re
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from ._errors import Reject

ONWARD = "#from-"
"""In an ID, this is followed by the hash of an address or a queue that a message came from."""

_PREFIX = re.compile(r"^(?:(?:queue|topic)://|/(?:queue|topic)/|jms\.(?:queue|topic)\.)")
_MAX_NOTES = 16


class Place(NamedTuple):
    """Where a received message comes from."""

    address: str
    """Where it was sent to, or empty if that is unknown."""
    first: str
    """Its first queue or subscription."""
    here: str
    """The one that it was received from."""
    position: int
    """Its position in the first."""
    expired: bool = False
    notes: str = ""

    def includes(self, address: str) -> bool:
        """Return whether the message was sent to the address, or has been in it."""
        return name_of(address) in map(name_of, (self.address, self.first, self.here))

    def may_be_back(self, id: str) -> bool:
        """Return whether the message may have been in its queue before, with another identity."""
        return self.expired or (ONWARD in id and _suffix_prefix(id, self.here) in self.notes)


class Sending(NamedTuple):
    """All that decides the identity of a received message which a program sends on."""

    id: str
    place: Place
    to: str
    working: str = ""
    """The note of the row of an inbox whose function runs."""
    recorded: Sequence[str] = ()
    """The notes of the rows in the program's own transactions."""
    checked: bool = False
    """Whether id is a duplicate ID, which the broker checks."""
    part: int = 0
    """The number of earlier messages with this ID and address in the same transaction."""
    loose: bool = False
    """Whether other content has gone there with this ID, outside that transaction."""
    outbox: bool = False
    kept: bool = False
    """Whether the program has passed the ID as its own."""


class Onward(NamedTuple):
    """How a received message goes on."""

    id: str
    """If it is empty, an outbox must give a new one, and after any other send an inbox must refuse the message."""
    notes: str = ""
    """They replace those of the message, unless they are empty."""


def decide(sending: Sending) -> Onward:
    """Return the identity at the next address. All languages share the examples in testdata/identity.json.

    Raises Reject for a loose part that the broker would skip: another attempt could begin with that part.
    """
    id, place, to = sending[:3]
    goes_back = place.includes(to)
    if sending.kept:
        return Onward(id, _notes_for_return(sending))
    if sending.outbox and (sending.working or sending.recorded or is_queue_of(place.here, to)):
        return Onward("")
    if sending.loose:
        if sending.outbox or (sending.checked and not goes_back):
            raise loose_part()
        return Onward("")
    suffixed = id + _suffix(id, place)
    if sending.working and (sending.part or not goes_back):
        # This is new work. It must get the same ID after any client has postponed the message, so neither the position
        # nor a retry queue counts. If two queues expire one ID into this one, the inbox refuses the second.
        own = suffixed.partition(_expiry_mark(place.here))[0]
        return Onward(digest(f"{own} {place.here} {sending.part}"))
    if sending.part:  # the position keeps apart the parts of a message that came back
        return Onward(digest(f"{id} {place.first} {place.position} {sending.part}"))
    if goes_back:
        return Onward(id, _notes_for_return(sending))
    return Onward(suffixed, with_notes(place.notes, [_suffix_prefix(suffixed, place.here)]))


def _notes_for_return(sending: Sending) -> str:
    """Return the notes of a message that may come back with the same ID."""
    suffix = _suffix_prefix(sending.id, sending.place.here) + _suffix(sending.id, sending.place)
    return with_notes(sending.place.notes, [*sending.recorded, *sending.working.split(), suffix])


def _suffix(id: str, place: Place) -> str:
    """Return what keeps an ID apart, at the next address, from those of the other sources of its queue."""
    sent_to, first, here, position, expired, notes = place
    suffix = ""
    prefix = _suffix_prefix(id, here)
    if not sent_to and is_wildcard(first):  # the message does not name its topic
        return ONWARD + hash_name(f"{first} {position}")
    if sent_to not in ("", name_of(first), name_of(here)):  # a wildcard or a route
        suffix = ONWARD + hash_name(sent_to)
    elif noted := [note for note in notes.split() if note.startswith(prefix)]:
        return noted[0].removeprefix(prefix)
    if here in (first, "DLQ." + first, sent_to):
        return suffix
    return suffix + (_expiry_mark(here) if expired else ONWARD) + hash_name(first)


def loose_part() -> Reject:
    """Return the error for a further part that is not committed together with the first."""
    return Reject(
        "another message with this received ID has gone to that address: give each part a duplicate_id of its own, "
        "or send all in one transaction of the broker, or through an outbox in an inbox's function"
    )


def is_queue_of(source: str, address: str) -> bool:
    """Return whether the source is the address, or its default dead-letter queue."""
    return name_of(source) in (name_of(address), "DLQ." + name_of(address))


@lru_cache
def name_of(address: str) -> str:
    """Return an address without its subscription, and without a prefix that states its kind."""
    return _PREFIX.sub("", address.partition("::")[0])


@lru_cache
def is_wildcard(address: str) -> bool:
    """Return whether the address stands for several topics."""
    return not {"*", "#"}.isdisjoint(name_of(address).split("."))


def digest(content: str | bytes, digits: int = 32) -> str:
    """Return the first digits of a SHA-256, in hexadecimal."""
    return hashlib.sha256(content.encode() if isinstance(content, str) else content).hexdigest()[:digits]


@lru_cache
def hash_name(name: str) -> str:
    """Return the short form of an address or a queue."""
    return digest(name, 12)


def row_note(*row: object) -> str:
    """Return the note that names a row of an inbox."""
    return "row:" + digest(" ".join(map(str, row)), 16)


def _expiry_mark(here: str) -> str:
    """Return the start of the suffix for a queue whose messages expire into this one."""
    return ONWARD + hash_name(here) + "-"


def _suffix_prefix(id: str, queue: str) -> str:
    """Return the start of the note of the suffix that an ID gets if it comes back to that queue, and goes on again."""
    return "from:" + digest(f"{id} {queue}", 16) + ":"


def with_notes(earlier: str, notes: list[str]) -> str:
    """Return the newest of both, each once."""
    kept = [note for note in earlier.split() if note not in notes]
    return " ".join([*kept, *dict.fromkeys(notes)][-_MAX_NOTES:])


def __getattr__(name: str) -> type:
    """Let pickle load the messages of v0.6.0, which name classes of this module. Message discards their objects."""
    if name not in ("Uses", "TransactionSends", "Row"):
        raise AttributeError(name)
    return type(name, (str,) if name == "Uses" else (), {})
