"""What an inbox's rows say about a message. docs/format describes them for all languages.

A message has two rows. Its ID row has the consumer's name and the ID, and is all that earlier releases know. It is
also the lock of that ID. Its place row, under another consumer, says where the message came from, and so tells apart
the messages that share an ID. While work is unfinished, the rows that the message has added hold a marker instead of a
time.
"""

from collections.abc import Sequence
from functools import lru_cache

from .._delivery import delivery_of
from .._errors import Reject
from .._identity import ONWARD, digest, hash_name, row_note
from .._lineage import Work, replay_of
from .._message import Message
from .._received import id_of, inbox_id, is_direct, place_of
from ._body_hash import body_hash
from ._classify import is_forbidden
from ._database import Database
from ._outbox_id import name_work
from ._rows import UNFINISHED, Key, Lock, Rows, now
from ._table import Table
from ._work_rows import WorkRows


@lru_cache
def consumer_keys(consumer: str) -> tuple[str, str]:
    """Return the values of the column consumer in ID rows and in place rows."""
    return _key(consumer), _key(consumer + "#places")


class Ledger:
    """The entries of the messages that share one transaction. No two may have the same ID.

    An error about one of several does not say which, so the caller must then try fewer.
    """

    def __init__(self, table: Table, consumer: str, messages: Sequence[Message], marks: bool) -> None:
        """marks says that the rows hold a marker until finish. Otherwise claim completes them."""
        self.rows = Rows(table, consumer_keys(consumer)[1], marks)
        self.entries = [Entry(self.rows, consumer, each) for each in messages]
        self.claimed: list[Entry] = []
        """Those that were not handled before."""
        works = [each.work for each in self.entries if each.work]
        senders = {step.partition(".")[0] for work in works for step in work.lineage}
        if len(works) > 1 and any(work.name in senders for work in works):  # the second's fate depends on that work
            raise Reject("a message cannot share a transaction with one that its work has sent")

    async def claim(self, database: Database) -> None:
        """Lock the IDs of the messages that were not handled before. Raises Reject if that is unknown for one."""
        claims = {each.id_row: await each.prepare(database) for each in self.entries}
        added = await self.rows.claim(database, claims)
        for entry in self.entries:
            # A row that several messages need is new only for the first.
            own = added.intersection([entry.id_row, *claims[entry.id_row]]) if entry.id_row in added else set()
            added -= own
            if await entry.claim(database, own):
                self.claimed.append(entry)
        if len(self.claimed) < len(self.entries):
            await self.rows.confirm_repeat(database)

    async def has_marker(self, database: Database) -> bool:
        """Return whether the transaction of the claim is still open, or was committed."""
        return await self.rows.has_marker(database, self.claimed[0].own_row)

    async def finish(self, database: Database, may_have_committed: bool) -> bool:
        """Replace the marker. It disappears with its transaction, so True proves that none of the work is lost."""
        closing = {key: at for each in self.claimed for key, at in each.closing_rows(may_have_committed).items()}
        return await self.rows.finish(database, self.claimed[0].own_row, closing)

    async def block(self, database: Database) -> None:
        """Leave a marker, so that no inbox tries the messages again."""
        for each in self.claimed:
            await self.rows.add(database, dict.fromkeys([each.id_row, each.own_row], self.rows.marker))


class Entry:
    """The rows of one message. Raises Reject if it has no ID."""

    def __init__(self, rows: Rows, consumer: str, message: Message) -> None:
        self.id = _id_of(message)
        self.message = message
        self.work_name = name_work(rows.table.name, consumer, self.id, message)
        self.delivery = delivery_of(message)
        self.work: Work | None = None
        """It is set if the message was received."""
        self.obsolete = False
        """Whether the work that sent the message was done again without sending it. It must then only be recorded."""
        self._replay = replay_of(message)
        ids, self._places = consumer_keys(consumer)
        self.id_row = (ids, _key(self.id))
        self._body = body_hash(self.delivery.sections) if self.delivery and self.delivery.sections else ""
        self.own_row = self._place_row() if message._place else self.id_row
        """The row whose marker counts. A message that was not received has no place."""
        self._rows = rows
        self._added: set[Key] = set()
        self._came_back = False
        self._work_rows: WorkRows | None = None
        if delivery := self.delivery:
            self.work = Work(message, consumer, delivery.inbox_calls - delivery.likely_retries, rows.marks)
            self.work.steps[:0] = delivery.early_work.steps if delivery.early_work else []
            self._work_rows = WorkRows(rows, self.work, self.id, self._added)

    def _place_row(self) -> Key:
        """Without an address, it has no hash of the body. It then stands only for the message at its position."""
        place = self._place()
        return self._places, ".".join([digest(self.id), *place]) + (f"-{self._body}" if place[0] and self._body else "")

    async def prepare(self, database: Database) -> dict[Key, int]:
        """Read what must be known before the claim, and return the rows that come with the ID row."""
        await self._check_return(database, self.id)
        if self._replay and self.message._place:
            self._came_back = await self._rows.has(database, self._back_row())
        return self._further_rows()

    async def claim(self, database: Database, added: set[Key]) -> bool:
        """Go on after the insert of those rows, which has added some. Return False for a repeat."""
        rows = self._rows
        if not added:
            # A repeat needs no exclusive lock, for which MySQL's waiting inserts would deadlock.
            if await self._was_handled(database, Lock.LATEST) or not await self._take(database):
                return False
            added = await rows.add(database, self._further_rows())
        self._added |= added
        try:
            if self._came_back:
                raise self._in_doubt()
            if self.own_row not in added:  # clean has deleted only the ID row
                await self._was_handled(database, Lock.LATEST)
                await rows.update(database, self.own_row, rows.marker)
            if self._work_rows:
                self.obsolete = not await self._work_rows.open(database)
            if self._work_rows and not rows.marks:
                await rows.add(database, self._work_rows.at_finish())
        except Reject:
            if not rows.marks:  # the caller may commit the rest of its batch
                await rows.withdraw(database, self._added)
            raise
        return True

    def _further_rows(self) -> dict[Key, int]:
        """Return the rows that come with the ID row."""
        if not self.message._place:
            return {}
        further = {self.own_row: self._rows.marker}
        if place_of(self.message).may_be_back(self.id):
            further[self._back_row()] = now()
        return further | (self._work_rows.at_claim() if self._work_rows else {})

    def _back_row(self) -> Key:
        """Return the row which says that the ID has come back through a retry queue. A replay must not follow that."""
        return self._places, "back." + digest(f"{self.id.partition(ONWARD)[0]} {place_of(self.message).here}")

    async def add_step(self, database: Database, step: str) -> None:
        """Record that one more message of the recorded work counts."""
        assert self._work_rows
        await self._rows.add(database, self._work_rows.counting([step]))

    async def _take(self, database: Database) -> bool:
        """Claim the ID row of another message. This needs the right to update, also in a caller's transaction."""
        try:
            if await self._was_handled(database, Lock.EXCLUSIVE):
                return False
            await self._rows.update(database, self.id_row, now())
        except Exception as error:
            if not is_forbidden(error):
                raise
            raise Reject(
                f"the ID {self.id!r} was used before, by another message: "
                f"GRANT SELECT, UPDATE ON {self._rows.table.name} to the inbox's user, and retry"
            ) from error
        return True

    async def _was_handled(self, database: Database, lock: Lock) -> bool:
        at = await self._rows.read(database, self.id_row, lock)
        if self.message._place and (places := await self._rows.below(database, digest(self.id))):
            for place in places:
                self._check_sent_back(self._places, place)
            return await self._is_among(database, places)
        if at >= UNFINISHED:
            raise self.in_part(at)
        self._check_sent_back(*self.id_row, at)
        return not self.message._place or self._accept_bare_id()

    def note(self) -> str:
        """Return the note that names the message's own row."""
        return row_note(*self.own_row)

    def _check_sent_back(self, *row: object) -> None:
        """Reject a message that was sent back after that row was added. The row may stand for no work."""
        if row_note(*row) in self.message._inbox_notes.split():
            raise Reject(
                f"the ID {self.id!r} was recorded and committed by the handler that sent the message back: if its work "
                "is not done, send it again with a new ID; to postpone a message, roll back or use an outbox"
            )

    async def _check_return(self, database: Database, id: str) -> None:
        """Reject a message that was handled here, and that a program has sent back with a suffix on its ID."""
        earlier, found, suffix = id.rpartition(ONWARD)
        if not found or not self.message._place:
            return
        _, first, here, _ = self._place()
        source = suffix.rpartition("-")[2]
        for place in await self._rows.below(database, digest(earlier)):
            _, address, other_first, other_here, _ = place.split(".")
            came_from_there = other_first == source or (address == source and first != here)
            if other_here == here and came_from_there:
                raise self._in_doubt()
        await self._check_return(database, earlier)

    async def _is_among(self, database: Database, places: dict[str, int]) -> bool:
        verdicts = {id: self._is_same(id.partition("-")[0]) for id in places}
        times = [places[id] for id in places if verdicts[id]]
        if times and max(times) >= UNFINISHED:
            raise self.in_part(max(times))
        bodies = {id.partition("-")[2] for id in places if verdicts[id]}
        if bodies & {"", self._body} or (bodies and not self._body):
            return True
        if (bodies or None in verdicts.values()) and not await self._rows.read(database, self._new_row()):
            raise self._used_id()
        return False

    def _new_row(self) -> Key:
        """Return the row by which an operator says that this very message is no repeat."""
        place = place_of(self.message)
        return self._places, "new." + digest(f"{self.id} {place.first} {place.position}", 16)

    def _used_id(self) -> Reject:
        """The step comes first, because a dead letter keeps only the start of its reason."""
        consumer, id = (each.replace("'", "''") for each in self._new_row())
        return Reject(
            f"its ID was handled before: if it is no repeat, INSERT INTO {self._rows.table.name} "
            f"(consumer, id, handled_at) VALUES ('{consumer}', '{id}', {now()}), and retry; the ID is {self.id!r}"
        )

    def _in_doubt(self) -> Reject:
        return Reject(
            f"the ID {self.id!r} was handled, perhaps for another address: "
            "if this message is no repeat, send it again with a new ID; senders should set the field to"
        )

    def _is_same(self, place: str) -> bool | None:
        """Return whether the id of a place row is that of this message, or None if that is unknown."""
        address, first, here, position = self._place()
        _, other, *queues, at = place.split(".")
        if first not in queues:
            # A program may have sent the other on to a retry queue, from which it has come back.
            return None if here == queues[-1] else False
        return other == address if other and address else at == position or None

    def _accept_bare_id(self) -> bool:
        """Decide for an ID row without places, which says nothing about where its message came from."""
        if is_direct(self.message):
            return True
        raise Reject(
            f"an earlier release recorded the ID {self.id!r}, perhaps for another address or subscription: "
            "if this message is no repeat, send it again with a new ID"
        )

    def closing_rows(self, may_have_committed: bool) -> dict[Key, int]:
        """Return the rows that come with the end of its work."""
        closing = self._work_rows.at_finish(may_have_committed) if self._work_rows else {}
        if self.delivery and self.delivery.work_sent_to:
            places, sent = self._sent_row()
            closing[places, sent] = now()
            for address in self.delivery.work_sent_to:
                closing[places, f"{sent}.{address}"] = now()
        return closing

    async def lost_sends(self, database: Database) -> set[str] | None:
        """Return None unless the work for a repeated message has sent in a transaction of the broker that then failed.

        Otherwise return the hashes of the addresses, or an empty set if they are unknown.
        """
        if self.delivery and self.delivery.work_sent_to:
            return None
        places, sent = self._sent_row()
        if not await self._rows.read(database, (places, sent)):
            return None
        return {id.removeprefix(sent + ".") for id in await self._rows.below(database, sent)}

    def _sent_row(self) -> Key:
        _, first, _, position = self.message._place or ("", "", "", 0)
        copy = f" {self._replay}" if self._replay else ""  # it does not show that its original was rolled back
        return self._places, "sent." + digest(f"{self.id} {first} {position}{copy}")

    def in_part(self, marker: int | None = None) -> Reject:
        """Return the error for a message whose marker was committed, by default that of this attempt."""
        return Reject(
            "the work may be committed in part, because it committed or rolled back by itself: repair it, "
            f"DELETE FROM {self._rows.table.name} WHERE handled_at = {marker or self._rows.marker}, and retry"
        )

    def _place(self) -> list[str]:
        assert self.message._place
        *names, position = self.message._place
        return [*(hash_name(str(name)) if name else "" for name in names), f"{position:x}"]


def _id_of(message: Message) -> str:
    if not id_of(message):
        raise Reject("the message has neither a duplicate ID nor an ID: its sender must set one")
    if not inbox_id(message):
        raise Reject(
            "the message shares its ID with other parts of a received message: "
            "its sender must send all parts in one transaction, or give each an ID of its own"
        )
    return inbox_id(message)


def _key(text: str) -> str:
    """Return the text if a key column can hold it, and otherwise its hash."""
    raw = text.encode()
    if len(raw) > 255 or b"\0" in raw or raw.startswith(b"sha256:"):
        return "sha256:" + digest(text, 64)
    return text
