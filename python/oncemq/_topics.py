"""The subscriptions of transactions that receive from a topic without naming one.

A plain subscription would end with each transaction, and miss what is published before the next. So transactions read
a shared one, which a receiver without credit keeps in existence.

If that ends, the next receive fails once, because messages may have been missed.
"""

import logging
import os
import time
import uuid
import weakref
from collections import deque
from dataclasses import dataclass, replace

from ._amqp.links import Receiver
from ._connection import Connection
from ._deadline import Deadline
from ._errors import FORCED, RolledBack
from ._pool import BorrowedSession, Job, Pool
from ._session import Session
from ._source import Source
from ._transaction_state import TransactionState

_UNUSED = 60.0  # seconds after which a subscription with a backlog ends, because that would fill the topic
_MOST = 200
_REMEMBERED_SELECTORS = 10_000  # of those that were used once; an older one counts as new
_ADVICE = "to miss no message, read a durable one as topic://TOPIC::NAME"


@dataclass
class _Subscription:
    source: Source
    connection: Connection
    link: Receiver
    reader: weakref.ref[TransactionState]
    used: float  # by time.monotonic
    is_continued: bool = False  # a second transaction has read it, or one that it replaces

    def is_one_off(self) -> bool:
        """Return whether its selector may be that of a single request. Such subscriptions would pile up."""
        return bool(self.source.selector) and not self.is_continued

    def open_reader(self) -> TransactionState | None:
        reader = self.reader()
        return reader if reader and not reader.ended() else None


class Topics:
    """The subscriptions of one client."""

    def __init__(self, pool: Pool, timeout: float) -> None:
        self._pool = pool
        self._timeout = timeout
        self._keepers: dict[int, _Keeper] = {}  # by process ID

    def has(self, topic: Source) -> bool:
        """Return whether the source is known to be a topic."""
        keeper = self._keepers.get(os.getpid())
        return keeper is not None and topic in keeper.subscriptions

    async def source_for(self, topic: Source, reader: TransactionState) -> tuple[Source, RolledBack | None]:
        """Return what the transaction must read in place of the topic. Raises Refused and Unavailable.

        If messages may have been missed, it also returns the error with which the transaction must end. It does so
        until forget_gap is called.
        """
        if self._pool.closed():
            return topic, None
        keeper = self._keepers.get(os.getpid()) or self._keepers.setdefault(os.getpid(), _Keeper(self._pool))
        timeout = self._timeout
        source = await keeper.borrowed.run(lambda job: keeper.lend(job, topic, reader, job.deadline(timeout)))
        return source, keeper.gaps.get(topic)

    def forget_gap(self, topic: Source) -> None:
        """Note that a transaction has ended with the error of source_for."""
        self._keepers[os.getpid()].gaps.pop(topic, None)


class _Keeper:
    """The session with the receivers that have no credit. Only its routine may call the methods."""

    def __init__(self, pool: Pool) -> None:
        self.borrowed = BorrowedSession(pool, finished=pool.closed)
        self.subscriptions: dict[Source, _Subscription] = {}
        self.gaps: dict[Source, RolledBack] = {}  # the ends that no transaction has reported yet
        self._one_offs: deque[tuple[Source, RolledBack]] = deque()  # the gaps of selectors that were used once

    async def lend(self, job: Job, topic: Source, reader: TransactionState, deadline: Deadline) -> Source:
        session = job.session
        session.when_idle = self._end_unused

        async def find_or_add(connection: Connection) -> _Subscription:
            connection.check()
            if (known := self.subscriptions.get(topic)) and known.connection is connection:
                await connection.await_probe(known.link, deadline)
                known.used = time.monotonic()
            self._end_unused(session)
            if topic not in self.subscriptions:
                source = replace(topic, transient=f"oncemq-python-{uuid.uuid4()}")
                link = await connection.attach_receiver(source, deadline, request=0)
                self.subscriptions[topic] = _Subscription(source, connection, link, weakref.ref(reader), 0)
            return self.subscriptions[topic]

        subscription = await session.run(find_or_add, deadline)
        if subscription.open_reader() not in (None, reader):  # transactions that overlap each get every message
            return topic
        subscription.is_continued |= subscription.reader() is not reader or topic in self.gaps
        subscription.reader = weakref.ref(reader)
        subscription.used = time.monotonic()
        return subscription.source

    def _end_unused(self, session: Session) -> None:
        for topic, each in sorted(self.subscriptions.items(), key=lambda item: item[1].used):
            is_unused = time.monotonic() > each.used + _UNUSED
            if each.link.ended or each.connection is not session.connection:
                self._end(session, topic, "its link was lost")
            elif each.open_reader():
                each.used = time.monotonic()
            elif each.link.arrived or (is_unused and each.is_one_off()) or len(self.subscriptions) > _MOST:
                self._end(session, topic, "no transaction has read it lately")
            elif is_unused:
                each.used = time.monotonic()
                each.connection.probe(each.link)

    def _end(self, session: Session, topic: Source, why: str) -> None:
        ended = self.subscriptions.pop(topic)
        ended.connection.detach(ended.link)
        text = f"the subscription to {topic.address!r} has ended, because {why}: {_ADVICE}"
        self.gaps[topic] = gap = RolledBack(text, FORCED)
        if ended.is_one_off():
            self._one_offs.append((topic, gap))
        if len(self._one_offs) > _REMEMBERED_SELECTORS:
            oldest, its_gap = self._one_offs.popleft()
            if self.gaps.get(oldest) is its_gap:
                self.gaps.pop(oldest, None)
        session.log(logging.WARNING, text)
