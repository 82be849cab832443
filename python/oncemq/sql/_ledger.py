"""What an inbox's rows say about a message. docs/format describes them for all languages.

A message has two rows. Its ID row has the consumer's name and the ID, and is all that earlier releases know. It is
also the lock of that ID. Its place row, under another consumer, says where the message came from, and so tells apart
the messages that share an ID. While work is unfinished, the rows that the message has added hold a marker instead of a
time.
"""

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


def consumer_keys(consumer: str) -> tuple[str, str]:
    """Return the values of the column consumer in ID rows and in place rows."""
    return _key(consumer), _key(consumer + "#places")


class Entry:
    """The rows of one message. Raises Reject if it has no ID."""

    def __init__(self, table: Table, consumer: str, message: Message, marks: bool) -> None:
        """marks says that the rows hold a marker until finish. Otherwise claim completes them."""
        self.table = table
        self.id = _id_of(message)
        self.work_name = name_work(table.name, consumer, self.id, message)
        self.delivery = delivery_of(message)
        self.work: Work | None = None
        """It is set if the message was received."""
        self.obsolete = False
        """Whether the work that sent the message was done again without sending it. It must then only be recorded."""
        self._replay = replay_of(message)
        self._message = message
        ids, self._places = consumer_keys(consumer)
        self._row = (ids, _key(self.id))
        self._body = body_hash(self.delivery.sections) if self.delivery and self.delivery.sections else ""
        # The row whose marker counts. A message that was not received has no place.
        self._own = self._place_row() if message._place else self._row
        self._rows = Rows(table, self._places, marks)
        self._work_rows: WorkRows | None = None
        if delivery := self.delivery:
            self.work = Work(message, consumer, delivery.inbox_calls - delivery.likely_retries, marks)
            self.work.steps[:0] = delivery.early_work.steps if delivery.early_work else []
            self._work_rows = WorkRows(self._rows, self.work, self.id)

    def _place_row(self) -> Key:
        """Without an address, it has no hash of the body. It then stands only for the message at its position."""
        place = self._place()
        return self._places, ".".join([digest(self.id), *place]) + (f"-{self._body}" if place[0] and self._body else "")

    async def claim(self, database: Database) -> bool:
        """Lock the ID and return True, unless the message was handled before. Raises Reject if that is unknown."""
        rows = self._rows
        await self._check_return(database, self.id)
        came_back = bool(self._replay and self._message._place) and await rows.has(database, self._back_row())
        further = self._further_rows()
        if not await rows.claim(database, self._row, further):
            # A repeat needs no exclusive lock, for which MySQL's waiting inserts would deadlock.
            if await self._was_handled(database, Lock.LATEST) or not await self._take(database):
                await rows.confirm_repeat(database)
                return False
            await rows.add(database, further)
        try:
            if came_back:
                raise self._in_doubt()
            if self._own not in rows.added:  # clean has deleted only the ID row
                await self._was_handled(database, Lock.LATEST)
                await rows.update(database, self._own, rows.marker)
            if self._work_rows:
                self.obsolete = not await self._work_rows.open(database)
            if self._work_rows and not rows.marks:
                await rows.add(database, self._work_rows.at_finish())
        except Reject:
            if not rows.marks:  # the caller may commit the rest of its batch
                await rows.withdraw(database, rows.added)
            raise
        return True

    def _further_rows(self) -> dict[Key, int]:
        """Return the rows that come with the ID row."""
        if not self._message._place:
            return {}
        further = {self._own: self._rows.marker}
        if place_of(self._message).may_be_back(self.id):
            further[self._back_row()] = now()
        return further | (self._work_rows.at_claim() if self._work_rows else {})

    def _back_row(self) -> Key:
        """Return the row which says that the ID has come back through a retry queue. A replay must not follow that."""
        return self._places, "back." + digest(f"{self.id.partition(ONWARD)[0]} {place_of(self._message).here}")

    async def add_step(self, database: Database, step: str) -> None:
        """Record that one more message of the recorded work counts."""
        assert self._work_rows
        await self._rows.add(database, self._work_rows.counting([step]))

    async def _take(self, database: Database) -> bool:
        """Claim the ID row of another message. This needs the right to update, also in a caller's transaction."""
        try:
            if await self._was_handled(database, Lock.EXCLUSIVE):
                return False
            await self._rows.update(database, self._row, now())
        except Exception as error:
            if not is_forbidden(error):
                raise
            raise Reject(
                f"the ID {self.id!r} was used before, by another message: "
                f"GRANT SELECT, UPDATE ON {self._rows.table.name} to the inbox's user, and retry"
            ) from error
        return True

    async def _was_handled(self, database: Database, lock: Lock) -> bool:
        at = await self._rows.read(database, self._row, lock)
        if self._message._place and (places := await self._rows.below(database, digest(self.id))):
            for place in places:
                self._check_sent_back(self._places, place)
            return await self._is_among(database, places)
        if at >= UNFINISHED:
            raise self.in_part(at)
        self._check_sent_back(*self._row, at)
        return not self._message._place or self._accept_bare_id()

    def note(self) -> str:
        """Return the note that names the message's own row."""
        return row_note(*self._own)

    def _check_sent_back(self, *row: object) -> None:
        """Reject a message that was sent back after that row was added. The row may stand for no work."""
        if row_note(*row) in self._message._inbox_notes.split():
            raise Reject(
                f"the ID {self.id!r} was recorded and committed by the handler that sent the message back: if its work "
                "is not done, send it again with a new ID; to postpone a message, roll back or use an outbox"
            )

    async def _check_return(self, database: Database, id: str) -> None:
        """Reject a message that was handled here, and that a program has sent back with a suffix on its ID."""
        earlier, found, suffix = id.rpartition(ONWARD)
        if not found or not self._message._place:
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
        place = place_of(self._message)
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
        if is_direct(self._message):
            return True
        raise Reject(
            f"an earlier release recorded the ID {self.id!r}, perhaps for another address or subscription: "
            "if this message is no repeat, send it again with a new ID"
        )

    async def has_marker(self, database: Database) -> bool:
        """Return whether the transaction of the claim is still open, or was committed."""
        return await self._rows.has_marker(database, self._own)

    async def finish(self, database: Database, may_have_committed: bool) -> bool:
        """Replace the marker. It disappears with its transaction, so True proves that none of the work is lost."""
        closing = self._work_rows.at_finish(may_have_committed) if self._work_rows else {}
        if self.delivery and self.delivery.work_sent_to:
            places, sent = self._sent_row()
            closing[places, sent] = now()
            for address in self.delivery.work_sent_to:
                closing[places, f"{sent}.{address}"] = now()
        return await self._rows.finish(database, self._own, closing)

    async def block(self, database: Database) -> None:
        """Leave a marker, so that no inbox tries the message again."""
        await self._rows.add(database, dict.fromkeys([self._row, self._own], self._rows.marker))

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
        _, first, _, position = self._message._place or ("", "", "", 0)
        copy = f" {self._replay}" if self._replay else ""  # it does not show that its original was rolled back
        return self._places, "sent." + digest(f"{self.id} {first} {position}{copy}")

    def in_part(self, marker: int | None = None) -> Reject:
        """Return the error for a message whose marker was committed, by default that of this attempt."""
        return Reject(
            "the work may be committed in part, because it committed or rolled back by itself: repair it, "
            f"DELETE FROM {self._rows.table.name} WHERE handled_at = {marker or self._rows.marker}, and retry"
        )

    def _place(self) -> list[str]:
        assert self._message._place
        *names, position = self._message._place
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
