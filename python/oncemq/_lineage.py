"""The chain of work that has led to a message. Go's package received finds the same values.

A database restore undoes work, but not the messages that it has sent. If such a message comes back to the inbox, as
when it was postponed, it must count only if the work sends it again. So it carries its lineage in a note, which
docs/reference/amqp-extensions.md describes.
"""

import copy
import re
import secrets
import time
from dataclasses import replace

from ._delivery import Steps, TransactionSends, delivery_of
from ._identity import ONWARD, digest, hash_name, name_of, with_notes
from ._message import _DEFAULT_ID, Message, new_id
from ._received import inbox_id, is_subscribed
from ._sections import _needs_id

_PREFIX = "work:"
_MAX_STEPS = 31  # v0.6.0 also writes 32, and rejects such a message if it lacks the rows of its steps
_DIGITS = 16
_NEW_WORK = re.compile("#replay-[0-9a-f]{12}")
_FORM = re.compile(r"(\w*):(\w+):(own|new):(\d{1,18}):((?:\w{16}[#\w-]{0,20}\.\w{16},){1,32})", re.ASCII)


class Work:
    """One attempt to handle a received message. inbox is None before any inbox has taken it."""

    has_inboxes = False
    """Whether this process has made an inbox. Otherwise its sends need no lineage."""

    def __init__(self, message: Message, inbox: str | None, call: int, watched: bool = True) -> None:
        """Unless the inbox watches the transaction until its end, all messages of the work share a random key."""
        delivery = delivery_of(message)
        assert message._place and delivery
        address, first, here, _ = message._place
        if delivery.arrival.expired:  # a retry queue does not count
            address = first = here
        self._id = inbox_id(message)
        mark = "".join(_NEW_WORK.findall(self._id)[:1])
        self._inbox = "" if inbox is None else hash_name(inbox)
        self._queue = hash_name(here)
        self._watched = watched
        self.cause = f"{digest(self._id, _DIGITS)} {here}"
        """Names the message in those that the work adds to an outbox."""
        self.name = digest(f"{_NEW_WORK.sub('', self._id)} {address} {first} {call}", _DIGITS) + mark
        """Is equal in all attempts, also for a replayed copy."""
        self.is_first_record = not watched and not delivery.random_key
        if self.is_first_record:
            delivery.random_key = secrets.token_hex(_DIGITS // 2)
        self.steps = [] if watched else [f"{self.name}.{delivery.random_key}"]
        """Has the name, a dot and a key for each message that the work has sent."""
        self.lineage: list[str] = []
        """The steps that led to the message, oldest first. It is empty unless they were in this inbox or queue."""
        self.sent = 0  # the time of the last, in ms since 1970
        self.own_id = False  # the program chose the message's ID or an earlier one, so other work could send it too
        self.is_cut = False  # steps after the first may be missing
        self._read_lineage(message._inbox_notes)
        self.root = self.lineage[0].partition(".")[0] if self.lineage else self.name
        self._shares_name = delivery.likely_retries > 0  # perhaps with the work in another database
        self.is_replayed = bool(replay_of(message))
        self.may_repeat = bool(self.is_replayed or message.redelivered or delivery.arrival.expired or self.lineage)
        """Whether a restore may have undone an earlier attempt."""

    def _read_lineage(self, notes: str) -> None:
        start = _start(self._id)
        note = next((each for each in notes.split() if each.startswith(start)), "")
        if not (found := _FORM.fullmatch(note.removeprefix(start) + ",")):
            return
        inbox, queue, kind, sent, steps = found.groups()
        if queue != self._queue and not (inbox and inbox == self._inbox):
            return
        self.lineage = [_shift_mark(step, _mark_of(self._id)) for step in steps.split(",")[:-1]]
        self.sent = int(sent)
        self.own_id = kind == "own"
        self.is_cut = len(self.lineage) >= _MAX_STEPS

    def keyed_by(self, id: str) -> "Work":
        """Return a copy of unwatched work for one message, with the key of its ID in place of the random one."""
        keyed = copy.copy(self)
        keyed.steps = [f"{self.name}.{digest(id, _DIGITS)}"]
        return keyed

    def note_send(self, id: str, own_id: bool, only_here: bool) -> str:
        """Count a send with that ID. Return the note with its lineage, or an empty string if it has no new ID."""
        if id in ("", self._id):
            return ""
        if self._watched:
            self.steps.append(f"{self.name}.{digest(id, _DIGITS)}")
        steps = [*self.lineage, self.steps[-1]]
        del steps[1 : 1 + max(0, len(steps) - _MAX_STEPS)]
        steps = [_shift_mark(step, -_mark_of(id)) for step in steps]
        kind = "own" if own_id or self.own_id or self._shares_name else "new"
        inbox = "" if only_here else self._inbox
        return f"{_start(id)}{inbox}:{self._queue}:{kind}:{time.time_ns() // 1_000_000}:{','.join(steps)}"


def sent_by(work: Steps, message: Message, id: str, own_id: bool, only_here: bool = False) -> Message:
    """Note that the work sends the message with that ID, and return it with its lineage."""
    note = work.note_send(id, own_id, only_here)
    if not note:
        return message
    others = [each for each in message._inbox_notes.split() if not each.startswith(_PREFIX)]
    return replace(message, _inbox_notes=with_notes("", [*others, note]))


def replay_of(message: Message) -> str:
    """Return the name of the replay that the message claims to come from, or an empty string."""
    name = message.properties.get("oncemq_replay")
    return name if isinstance(name, str) else ""


def _mark_of(text: str) -> int:
    """Return the sum of what replays as new work have added to an ID or a step."""
    found = _NEW_WORK.search(text)
    return int(found[0][-12:], 16) if found else 0


def _shift_mark(step: str, by: int) -> str:
    """Add to a step's mark. In a note it is relative to the message's, because a replay adds the same to both."""
    mark = (_mark_of(step) + by) % (1 << 48)
    return step[:_DIGITS] + (f"#replay-{mark:012x}" if mark else "") + step[step.index(".") :]


def _start(id: str) -> str:
    """Tie a note to an ID, so that a copy with a new ID is free of it."""
    return f"{_PREFIX}{hash_name(_NEW_WORK.sub('', id.partition(ONWARD)[0]))}:"


def in_transaction(
    tx: TransactionSends, address: str, message: Message, duplicate_id: str | None, own_id: bool
) -> Message:
    """Return a message as a transaction sends it. own_id is false if its ID is derived from a received one."""
    needs_id = not (duplicate_id or message.duplicate_id) and _needs_id(address, message)
    if tx.work:
        if needs_id:
            message = replace(message, id=new_id(), _source="")
        return sent_by(tx.work, message, duplicate_id or inbox_id(message), own_id and not needs_id)
    delivery = delivery_of(message)
    if delivery and delivery.tx_sends.work and (needs_id or not own_id):
        # The message outlives a failed attempt. So it is never skipped, and only its queue may refuse it.
        if needs_id:
            message = replace(message, id=new_id(), _source="")
        return sent_by(delivery.tx_sends.work, message, inbox_id(message), own_id=True, only_here=True)
    if not needs_id or not delivery or delivery.tx_sends is not tx or delivery.taken:
        return message
    if message.id != delivery.arrival.id:
        return message
    if is_subscribed(message):  # other subscribers would derive the same IDs
        return message
    # It may be postponed instead of being handled. Unlike any other ID, a default one does not stay to show that.
    if not delivery.early_work:
        delivery.early_work = Work(message, None, 1)
    early = delivery.early_work
    id = _DEFAULT_ID + digest(f"{early.name} {name_of(message._source)} {name_of(address)} {len(early.steps)}")
    return sent_by(early, replace(message, id=id, _source=""), id, False)
