"""The rows of an inbox. Go's oncesql reads and writes the same.

A message has two rows. Its ID row has the consumer's name and the ID, and is all that earlier releases know. It is
also the lock of that ID. Its place row, under another consumer, says where the message came from, and so tells apart
the messages that share an ID. While work is unfinished, the rows that the message has added hold a marker instead of a
time.
"""

import enum
import secrets
import time

from .._errors import Reject
from .._handler import Fatal
from .._identity import ONWARD, Uses, digest, hash_name, id_of, inbox_id, is_direct, may_be_back, row_note
from .._lineage import Work, replay_of
from .._message import Message
from ._classify import is_forbidden
from ._database import Database, Dialect
from ._outbox_id import name_work
from ._table import Table
from ._work_rows import UNFINISHED, WorkRows

_ROW = " WHERE consumer = ? AND id = ?"
_INSERT = "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES (?, ?, ?) {if_new}"
_UPDATE = "UPDATE {table} SET handled_at = ?" + _ROW
# MariaDB needs a lock to read what was committed after its snapshot.
_SHARED = {Dialect.POSTGRES: "", Dialect.MARIADB: " LOCK IN SHARE MODE", Dialect.SQLITE: ""}
_EXCLUSIVE = {Dialect.POSTGRES: " FOR UPDATE", Dialect.MARIADB: " FOR UPDATE", Dialect.SQLITE: ""}


class Flag(enum.StrEnum):
    """A row beside the place rows that says why this very message must not come again."""

    SENT = "sent"
    """Is committed with work that has sent in the broker's transaction. If the message comes again, that has failed."""
    ROUTINE = "routine"
    """Is committed before work that calls a risky routine, and renamed once its result is known."""


def consumer_keys(consumer: str) -> tuple[str, str]:
    """Return the values of the column consumer in ID rows and in place rows."""
    return _key(consumer), _key(consumer + "#places")


class Entry:
    """The rows of one message. Raises Reject if it has no ID."""

    def __init__(self, table: Table, consumer: str, message: Message) -> None:
        self.id = _id_of(message)
        self.work_name = name_work(table.name, consumer, self.id, message)
        self.work: Work | None = None
        """That of the latest claim, if the message was received."""
        self.obsolete = False
        """Whether the work that sent the message was done again without sending it. It must then only be recorded."""
        self._inbox = consumer
        uses = message._uses
        self._call = uses.inbox_calls - uses.likely_retries if isinstance(uses, Uses) else 0
        self._replay = replay_of(message)
        self._table = table
        self._message = message
        self._consumer, self._places = consumer_keys(consumer)
        self._row = (self._consumer, _key(self.id))
        # The row whose marker counts. A message that was not received has no place.
        self._own = (self._places, ".".join([digest(self.id), *self._place()])) if message._place else self._row
        self._marker = UNFINISHED + secrets.randbits(62)

    async def claim(self, database: Database, finished: bool = False) -> bool:
        """Lock the ID and return True, unless the message was handled before. Raises Reject if that is unknown."""
        await self._begin_work(database, watched=not finished)
        await self._check_return(database, self.id)
        value = _now() if finished else self._marker
        changed = (await self._table.run(database, _INSERT, *self._row, value)).changed
        if changed not in (0, 1):  # as in psycopg's pipeline mode
            raise Fatal("the database connection does not report how many rows a statement has changed")
        # A repeat needs no exclusive lock, for which MariaDB's waiting inserts would deadlock.
        shared = _SHARED[database.dialect]
        if not changed and (await self._was_handled(database, shared) or not await self._take(database)):
            return False
        await self._check_order(database)
        if self._own != self._row and not (await self._table.run(database, _INSERT, *self._own, value)).changed:
            await self._was_handled(database, "")  # clean has deleted only the ID row
            await self._table.run(database, _UPDATE, value, *self._own)
        if self.work and self.work.is_replayed and not finished:
            await self._rows(database).open(self.work, self._marker)
        return True

    def _rows(self, database: Database) -> WorkRows:
        return WorkRows(database, self._table, self._places)

    async def _begin_work(self, database: Database, watched: bool) -> None:
        uses = self._message._uses
        if not isinstance(uses, Uses) or not self._message._place:
            return
        self.work = Work(self._message, self._inbox, self._call, watched)
        if isinstance(uses.early_work, Work):
            self.work.steps[:0] = uses.early_work.steps
        self.obsolete = await self._rows(database).follow_lineage(self.work, self.id)

    async def close_work(self, database: Database, may_have_committed: bool = False) -> None:
        """Record which messages of the work count. Raises Reject if the inbox has handled another."""
        if self.work and self.work.may_repeat:
            await self._rows(database).close(self.work)
        if self.work and self.work.lineage and may_have_committed:
            await self._rows(database).add("early." + self.work.root)

    async def add_step(self, database: Database, step: str) -> None:
        """Record that one more message of the closed work counts."""
        await self._rows(database).add("work." + step, 1)  # so that clean deletes it last

    def note_taken(self) -> None:
        """Note that the program can no longer put the message off instead of handling it."""
        if isinstance(self._message._uses, Uses):
            self._message._uses.taken = True

    async def _check_order(self, database: Database) -> None:
        """Reject a replayed message whose ID has already come back through a retry queue."""
        if not self._message._place:
            return
        row = "back." + digest(f"{self.id.partition(ONWARD)[0]} {self._message._place[2]}")
        if self._replay and await self._rows(database).has(row):
            raise self._in_doubt()
        if may_be_back(self._message, self.id):
            await self._rows(database).add(row)

    async def _take(self, database: Database) -> bool:
        """Claim the ID row of another message. Only this needs the right to update in a caller's transaction."""
        try:
            if await self._was_handled(database, _EXCLUSIVE[database.dialect]):
                return False
            await self._table.run(database, _UPDATE, _now(), *self._row)
        except Exception as error:
            if not is_forbidden(error):
                raise
            raise Reject(
                f"the ID {self.id!r} was used before, by another message: "
                f"GRANT SELECT, UPDATE ON {self._table.name} to the inbox's user, and retry"
            ) from error
        return True

    async def _was_handled(self, database: Database, lock: str) -> bool:
        rows = (await self._table.run(database, "SELECT handled_at FROM {table}" + _ROW + lock, *self._row)).rows
        if self._message._place and (places := await self._places_with(database, self.id)):
            for place in places:
                self._check_sent_back(self._places, place)
            return self._is_among(places)
        if rows and rows[0][0] >= UNFINISHED:
            raise self.in_part(rows[0][0])
        if rows:
            self._check_sent_back(*self._row, rows[0][0])
        return not self._message._place or self._accept_bare_id()

    def pin(self, schema: str) -> None:
        """Keep to the table in that database of MariaDB, even after USE."""
        self._table = self._table.pinned_to(schema)

    def note(self) -> str:
        """Return the note that names the message's own row."""
        return row_note(*self._own)

    def _check_sent_back(self, *row: object) -> None:
        """Reject a message that was sent back after that row was added. The row may stand for no work."""
        if row_note(*row) in self._message._inbox_notes.split():
            raise Reject(
                f"the ID {self.id!r} was recorded and committed by the handler that sent the message back: if its work "
                "is not done, send it again with a new ID; to put a message off, roll back or use an outbox"
            )

    async def _places_with(self, database: Database, id: str) -> dict[str, int]:
        query = "SELECT id, handled_at FROM {table} WHERE consumer = ? AND id > ? AND id < ?"
        query += _SHARED[database.dialect]
        found = await self._table.run(database, query, self._places, digest(id) + ".", digest(id) + "/")
        return {place if isinstance(place, str) else bytes(place).decode(): at for place, at in found.rows}

    async def _check_return(self, database: Database, id: str) -> None:
        """Reject a message that was handled here, and that a program has sent back with a suffix on its ID."""
        earlier, found, suffix = id.rpartition(ONWARD)
        if not found or not self._message._place:
            return
        _, first, here, _ = self._place()
        source = suffix.rpartition("-")[2]
        for place in await self._places_with(database, earlier):
            _, address, other_first, other_here, _ = place.split(".")
            if other_here == here and (other_first == source or address == source and first != here):
                raise self._in_doubt()
        await self._check_return(database, earlier)

    def _is_among(self, places: dict[str, int]) -> bool:
        verdicts = {id: self._is_same(id) for id in places}
        times = [places[id] for id in places if verdicts[id]]
        if times and max(times) >= UNFINISHED:
            raise self.in_part(max(times))
        if not times and None in verdicts.values():
            raise self._in_doubt()
        return bool(times)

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

    async def finish(self, database: Database) -> bool:
        """Replace the marker. It disappears with its transaction, so True proves that none of the work is lost."""
        now = _now()
        update = _UPDATE + " AND handled_at = ?"
        if self._own != self._row:
            await self._table.run(database, update, now, *self._row, self._marker)
        return (await self._table.run(database, update, now, *self._own, self._marker)).changed == 1

    def marker_query(self, dialect: Dialect, writes: bool) -> tuple[str, tuple[object, ...]]:
        """Return a statement that reads or writes a row if the marker is there, and its arguments."""
        if writes:
            update = f"UPDATE {self._table.sql} SET handled_at = handled_at{_ROW} AND handled_at = ?"
            return update, (*self._own, self._marker)
        lock = _SHARED[dialect]  # or MariaDB would take the work's snapshot now
        return f"SELECT 1 FROM {self._table.sql}{_ROW} AND handled_at = ?{lock}", (*self._own, self._marker)

    async def block(self, database: Database) -> None:
        """Leave a marker, so that no inbox tries the message again."""
        for row in (self._row, self._own):
            await self._table.run(database, _INSERT, *row, self._marker)

    async def set_flag(self, database: Database, flag: Flag) -> bool:
        """Return whether the flag was set already."""
        return not (await self._table.run(database, _INSERT, *self._flag(flag), _now())).changed

    async def has_flag(self, database: Database, flag: Flag) -> bool:
        """Return whether the flag is set."""
        query = "SELECT 1 FROM {table}" + _ROW + _SHARED[database.dialect]
        return bool((await self._table.run(database, query, *self._flag(flag))).rows)

    async def clear_flag(self, database: Database, flag: Flag) -> None:
        """Rename the flag, because only clean has the right to delete."""
        await self._table.run(database, "UPDATE {table} SET id = ?" + _ROW, f"ended.{self._marker}", *self._flag(flag))

    def _flag(self, flag: Flag) -> tuple[str, str]:
        _, first, _, position = self._message._place or ("", "", "", 0)
        # A replayed copy does not show that its original was rolled back.
        copy = f" {self._replay}" if flag is Flag.SENT and self._replay else ""
        return self._places, f"{flag}." + digest(f"{self.id} {first} {position}{copy}")

    def in_part(self, marker: int | None = None) -> Reject:
        """Return the error for a message whose marker was committed, by default that of this attempt."""
        return Reject(
            "the work may be committed in part, because it committed or rolled back by itself: repair it, "
            f"DELETE FROM {self._table.name} WHERE handled_at = {marker or self._marker}, and retry"
        )

    def _place(self) -> list[str]:
        assert self._message._place
        *names, position = self._message._place
        return [*(hash_name(str(name)) if name else "" for name in names), f"{position:x}"]


def _now() -> int:
    return time.time_ns() // 1_000_000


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
