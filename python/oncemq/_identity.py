"""What makes two messages the same. docs/messaging/identity.md has the rule, and Go's package received follows it."""

import contextlib
import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any
from uuid import UUID

from ._errors import Reject
from ._message import Message, is_default_id

DUPLICATE_ID = "_AMQ_DUPL_ID"
ONWARD = "#from-"
"""In an ID, this is followed by the hash of an address or a queue that a message came from."""

_PREFIX = re.compile(r"^(?:(?:queue|topic)://|/(?:queue|topic)/|jms\.(?:queue|topic)\.)")
_MAX_NAME = 1024  # bytes of a name that a dead letter keeps
_MAX_NOTES = 16
_POSITIONS = 1 << 64  # an annotation has a position as a signed number, which is negative for a high priority

Encode = Callable[[str, Message], bytes]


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


class TransactionSends:
    """The sends of a transaction, as the messages that it consumes see them."""

    count = 0
    ended = False
    on_send: Callable[[], None] | None = None
    work: object = None  # the _lineage.Work of an inbox's function that runs for one of those

    def add(self) -> None:
        """Note one more."""
        self.count += 1
        if self.on_send:
            self.on_send()


class Uses(str):
    """The ID that a message came with, and what the program has done with it. JSON takes it for a string."""

    expired = False  # it has expired in another queue, as in a retry queue
    deaths = ""  # the moves that it has made, only for comparing; a replay adds none
    unfinished = False  # its work may be done in part, although it does not count as redelivered
    inbox_calls = 0
    likely_retries = 0  # those of inbox_calls that followed a failed one, with another connection
    retry_by: object = None  # the caller whose next call of an inbox would repeat the last
    random_key = ""  # that of the messages which are sent after record
    work_has_sent = False  # an inbox's function has sent in the transaction that consumes it
    working = ""  # while an inbox's function runs, the note of its inbox's row
    taken = False  # an inbox has handled or recorded it
    early_work: object = None  # the _lineage.Work for its sends before that
    recorded_work: object = None  # that of the last of recorded

    def __init__(self, id: str) -> None:
        self.message_id = id  # it counts if the program removes the duplicate ID
        self.tx_sends = TransactionSends()  # shared with the transaction that consumes it
        self.recorded: list[str] = []  # the notes of the rows that record has added; a rollback may have removed them
        self.rows: dict[str, list[Row]] = {}  # by address
        self.sent: dict[str, list[str]] = {}  # by address, the hash of each part

    def __deepcopy__(self, memo: object) -> "Uses":
        return self

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state, unfinished=True)  # a pickled message may have been loaded and tried before


@lru_cache
def name_of(address: str) -> str:
    """Return an address without its subscription, and without a prefix that states its kind."""
    return _PREFIX.sub("", address.partition("::")[0])


@lru_cache
def is_wildcard(address: str) -> bool:
    """Return whether the address stands for several topics."""
    return not {"*", "#"}.isdisjoint(name_of(address).split("."))


@lru_cache
def _queue_of(source: str) -> str:
    """Return one name for all spellings of a queue or a subscription. "q::q" is also a spelling of the queue q."""
    name, subscription = name_of(source), source.partition("::")[2]
    full = name if subscription in ("", name) else f"{name}::{subscription}"
    return full.encode()[:_MAX_NAME].decode(errors="ignore")


def locate(message: Message, annotations: Mapping[str, Any], key: bytes) -> None:
    """Note where a received message comes from. Its address must still be the sender's. key ends with its position."""
    id = _text(message.id)
    uses = message._uses = Uses(_duplicate_id(message) or id)
    uses.message_id = id
    here = address = first = _queue_of(message._source)
    position = int.from_bytes(key[8:])
    if annotations:
        uses.deaths = str(annotations.get("x-opt-oncemq-death", ""))
        mark = annotations.get("x-opt-oncemq-replay")
        uses.unfinished = isinstance(mark, dict) and "unfinished" in mark
        left = annotations.get("x-opt-ORIG-QUEUE")
        left_at = annotations.get("x-opt-ORIG-MESSAGE-ID")
        if isinstance(left, str) and isinstance(left_at, int):
            address = _route_source(annotations)  # leaving a queue has overwritten it
            uses.expired = _queue_of(left) != here and "x-opt-ACTUAL-EXPIRY" in annotations
            first, position = _original(_queue_of(left), left_at, annotations)
        else:
            first, position = _original(here, position, annotations)
            address = str(annotations.get("x-opt-ORIG-ADDRESS") or first)  # that of a route
    address = message.address or address
    message._place = ("" if is_wildcard(address) else name_of(address), first, here, position)


def _original(first: str, position: int, annotations: Mapping[str, Any]) -> tuple[str, int]:
    """Return a message's first queue and position. A replayed copy has those of its original.

    The mark names the copy's own place, so it means nothing on a message that a program has sent on.
    """
    position = int(position) % _POSITIONS
    match annotations.get("x-opt-oncemq-replay"):
        case {"queue": str(queue), "position": int(at), "first-queue": str(was_in), "first-position": int(was_at)}:
            if (_queue_of(queue), at % _POSITIONS) == (first, position):
                return _queue_of(was_in), was_at % _POSITIONS
    return first, position


def _route_source(annotations: Mapping[str, Any]) -> str:
    """Return the source of the route that brought a dead letter to its first queue, or an empty string."""
    match annotations.get("x-opt-oncemq-death"):
        case [{"routed-from": str(source)}, *_]:
            return source
    return ""


def is_direct(message: Message) -> bool:
    """Return whether a received message was sent to the queue that it was received from."""
    assert message._place
    address, first, here, _ = message._place
    return not is_subscribed(message) and first == here and address in (here, "")


def is_subscribed(message: Message) -> bool:
    """Return whether a message was received from a subscription."""
    source = message._source  # unlike its place, it also shows a subscription that is named like its topic
    return "::" in source or "topic" in source.removesuffix(name_of(source)) or is_wildcard(source)


def id_of(message: Message) -> str:
    """Return the duplicate ID, or else the message ID as text, or else an empty string."""
    return message.duplicate_id or _text(message.id)


def _text(id: object) -> str:
    if isinstance(id, str):
        return id
    match id:
        case int(number):
            return f"ulong:{number:d}"
        case UUID() as uuid:
            return f"uuid:{uuid.hex}"
        case bytes(raw) if raw:
            return f"binary:{raw.hex()}"
    return ""


def _duplicate_id(message: Message) -> str:
    """Return the ID that the broker checks. One that is no string is among the properties."""
    return message.duplicate_id or str(message.properties.get(DUPLICATE_ID, ""))


def inbox_id(message: Message) -> str:
    """Return the ID by which an inbox knows the message. It is empty for a part that has none of its own."""
    id = id_of(message)
    other = message._inbox_id or ""
    return other.removeprefix(id + " ") if other.startswith(id + " ") else id


def digest(content: str | bytes, digits: int = 32) -> str:
    """Return the first digits of a SHA-256, in hexadecimal."""
    return hashlib.sha256(content.encode() if isinstance(content, str) else content).hexdigest()[:digits]


def hash_name(name: str) -> str:
    """Return the short form of an address or a queue."""
    return digest(name, 12)


def row_note(*row: object) -> str:
    """Return the note that names a row of an inbox."""
    return "row:" + digest(" ".join(map(str, row)), 16)


@contextlib.contextmanager
def working(message: Message, note: str, work: object) -> Iterator[None]:
    """Note that an inbox's function runs in the block, for the row with that note."""
    uses = message._uses if isinstance(message._uses, Uses) else Uses("")
    sends = uses.tx_sends.count
    uses.working = note
    uses.tx_sends.work = work
    try:
        yield
    finally:
        uses.working = ""
        uses.tx_sends.work = None
        uses.work_has_sent |= uses.tx_sends.count > sends


def work_has_sent(message: Message) -> bool:
    """Return whether an inbox's function has sent in the transaction that consumes the message."""
    return isinstance(message._uses, Uses) and message._uses.work_has_sent


def note_recorded(message: Message, note: str, work: object) -> None:
    """Note that the row with that note is in a transaction of the program."""
    if isinstance(message._uses, Uses):
        message._uses.recorded.append(note)
        message._uses.recorded_work = work


def _uses_of(message: Message) -> Uses | None:
    """Return the uses of the message's ID, if it would be sent on under the one that it was received with."""
    uses = message._uses
    if not isinstance(uses, Uses):
        return None
    if id := _duplicate_id(message):
        return uses if id == uses else None
    kept = message.reply_to or not is_default_id(message.id)
    return uses if kept and inbox_id(message) and id_of(message) == uses.message_id else None


def _comes_from(address: str, message: Message) -> bool:
    """Return whether the message was sent to the address, or has been in it."""
    return message._place is not None and name_of(address) in map(name_of, message._place[:3])


def field_to(address: str, message: Message) -> str:
    """Return the field to. A routed message that goes back to its queue keeps it, or an inbox would take it for new."""
    if not _uses_of(message) or not message._place or not _comes_from(address, message):
        return address
    sent_to, first, here, _ = message._place
    return address if sent_to in ("", name_of(first), name_of(here), name_of(address)) else sent_to


def loose_part() -> Reject:
    """Return the error for a further part that is not committed together with the first."""
    return Reject(
        "another message with this received ID has gone to that address: give each part a duplicate_id of its own, "
        "or send all in one transaction of the broker, or through an outbox in an inbox's function"
    )


class Parts:
    """What one transaction sends of received messages.

    The parts of a message are numbered. So a repeat of the transaction has the same IDs, in whatever order it sends
    them.
    """

    def __init__(self, encode: Encode) -> None:
        self._encode = encode
        self._counts: dict[object, int] = {}
        self._added: list[tuple[list[str], int]] = []

    def add(self, address: str, message: Message) -> Message:
        """Return the message as it must be sent, so that neither the broker nor an inbox mistakes it for a repeat.

        Raises Reject for a further part that is not committed together with the first: another attempt could begin with
        another part, which would be skipped.
        """
        uses = _uses_of(message)
        if uses is None:
            return message
        checked = _duplicate_id(message)
        number = self._number(address, message, uses)
        if number is None and checked and not _comes_from(address, message):
            raise loose_part()
        if number is None:  # the broker stores it, so only an inbox has to refuse it
            return replace(message, _inbox_id=id_of(message) + " ")
        return _part(address, message, uses, number)

    def _number(self, address: str, message: Message, uses: Uses) -> int | None:
        """Return the part's number, or None if another transaction has given that to another part."""
        content = content_of(address, message, self._encode)
        sent = uses.sent.setdefault(name_of(address), [])
        key = (uses, message._place, name_of(address))
        number = self._counts.get(key, 0)
        if number == 0 and any(row.content != content for row in uses.rows.get(name_of(address), ())):
            return None
        if number >= len(sent):
            sent.append(content)
            self._added.append((sent, number))
        elif sent[number] != content:
            return None
        self._counts[key] = number + 1
        return number

    def undo(self) -> None:
        """Note that the transaction has failed, so that the next one is its repeat."""
        while self._added:
            sent, number = self._added.pop()
            del sent[number:]


def content_of(address: str, message: Message, encode: Encode) -> str:
    """Return a hash without what may differ in a repeat: a default ID, the time and the trace context."""
    properties = {key: each for key, each in message.properties.items() if key not in ("traceparent", "tracestate")}
    return digest(encode(address, replace(message, id=0, _created=0, properties=properties)))


def _part(address: str, message: Message, uses: Uses, number: int) -> Message:
    """Return the part with that number as it must be sent."""
    assert message._place
    _, first, here, position = message._place
    checked = _duplicate_id(message)
    id = checked or inbox_id(message)
    suffix = _suffix(id, message, uses)
    if uses.working and (number or not _comes_from(address, message)):
        # This is new work. It must get the same ID after any client has put the message off, so neither the position
        # nor a retry queue counts. If two queues expire one ID into this one, the inbox refuses the second.
        own = (id + suffix).partition(_expiry_mark(here))[0]
        onward = digest(f"{own} {here} {number}")
    elif number:  # the position keeps apart the parts of a message that came back
        onward = digest(f"{id} {first} {position} {number}")
    elif _comes_from(address, message):
        return with_same_id(message, id)
    else:
        onward = id + suffix
        message = _with_notes(message, [_suffix_prefix(onward, here)])
    if onward == id:
        return message
    if checked:
        return replace(message, duplicate_id=onward, _via=None)
    return replace(message, _inbox_id=f"{id_of(message)} {onward}")


def with_same_id(message: Message, id: str) -> Message:
    """If a received message keeps its ID by going on with that one, add what is needed in case it comes back."""
    uses = message._uses
    if not isinstance(uses, Uses) or not message._place or id != (_duplicate_id(message) or inbox_id(message)):
        return message
    note = _suffix_prefix(id, message._place[2]) + _suffix(id, message, uses)
    return _with_notes(message, [*uses.recorded, *uses.working.split(), note])


def _suffix(id: str, message: Message, uses: Uses) -> str:
    """Return what keeps an ID apart, at the next address, from those of the other sources of its queue."""
    assert message._place
    sent_to, first, here, position = message._place
    suffix = ""
    prefix = _suffix_prefix(id, here)
    if not sent_to and is_wildcard(first):  # the message does not name its topic
        return ONWARD + hash_name(f"{first} {position}")
    if sent_to not in ("", name_of(first), name_of(here)):  # a wildcard or a route
        suffix = ONWARD + hash_name(sent_to)
    elif noted := [note for note in message._inbox_notes.split() if note.startswith(prefix)]:
        return noted[0].removeprefix(prefix)
    if here in (first, "DLQ." + first, sent_to):
        return suffix
    return suffix + (_expiry_mark(here) if uses.expired else ONWARD) + hash_name(first)


def may_be_back(message: Message, id: str) -> bool:
    """Return whether a received message may have been in its queue before, with another identity."""
    assert message._place
    expired = isinstance(message._uses, Uses) and message._uses.expired
    return expired or ONWARD in id and _suffix_prefix(id, message._place[2]) in message._inbox_notes


def _expiry_mark(here: str) -> str:
    """Return the start of the suffix for a queue whose messages expire into this one."""
    return ONWARD + hash_name(here) + "-"


def _suffix_prefix(id: str, queue: str) -> str:
    """Return the start of the note of the suffix that an ID gets if it comes back to that queue, and goes on again."""
    return "from:" + digest(f"{id} {queue}", 16) + ":"


def _with_notes(message: Message, notes: list[str]) -> Message:
    earlier = [note for note in message._inbox_notes.split() if note not in notes]
    return replace(message, _inbox_notes=" ".join([*earlier, *dict.fromkeys(notes)][-_MAX_NOTES:]))


def _goes_back(address: str, message: Message) -> bool:
    return name_of(message._source) in (name_of(address), "DLQ." + name_of(address))


def for_outbox(
    address: str, message: Message, duplicate_id: str | None, encode: Encode, new_id: Callable[[str, Message], str]
) -> tuple[Message, Row | None]:
    """Return the message with the duplicate ID that it has in an outbox. Raises Reject as Parts.add does.

    If that ID depends on a received one, it also returns a Row. The caller must check its rivals, and forget it unless
    it is inserted.
    """
    uses = _uses_of(message)
    used_up = _goes_back(address, message) or uses is not None and (uses.working or uses.recorded)
    if duplicate_id:
        message = with_same_id(message, duplicate_id)
    if not message.duplicate_id or duplicate_id or used_up:
        # With the old ID's list of earlier addresses, the broker would also store a relay's repeats.
        return replace(message, duplicate_id=duplicate_id or new_id(address, message), _via=None), None
    if uses is None:
        return message, None
    content = content_of(address, message, encode)
    if uses.sent.get(name_of(address), [])[:1] not in ([], [content]):
        raise loose_part()
    return _part(address, message, uses, 0), Row(content, uses.rows.setdefault(name_of(address), []))
