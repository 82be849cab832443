"""Transactions."""

import time
from collections.abc import Callable
from types import TracebackType
from typing import Self

from proton import Delivery, ProtonException

from ._connection import Connection, Send, Source
from ._deadline import Deadline
from ._errors import FORCED, ConnectionLost, Error, OutcomeUnknown, Refused, Reject, RolledBack, Unavailable
from ._message import Message, decode, encode
from ._session import Outcome, Session, log

_GRACE = 3.0  # seconds that a commit may still wait once its worker is stopping
_DELIVERIES_LOST = "the connection was lost, and the received messages went back to their queues"


class Transaction:
    """Sends and receives that take effect together, or not at all. One thread may use it at a time.

    As a context manager, it commits unless the block raises. The client keeps the work until the commit, so the
    broker's transaction time-outs do not limit how long the block or a handler may take.
    """

    def __init__(
        self, session: Session, timeout: float, stopping: Callable[[], bool], release: Callable[[], None]
    ) -> None:
        """Use Client.transaction instead."""
        self.id: str | None = None
        """The ID for Client.resolve. It is None until a commit has been sent."""
        self._session, self._timeout, self._stopping, self._release = session, timeout, stopping, release
        self._sends: list[Send] = []
        self._deliveries: list[Delivery] = []
        self._holder: Connection | None = None  # the connection that the deliveries belong to
        self._next: Source | None = None  # a worker's source, whose next message the commit requests
        self._result: Outcome | Error | None = None  # None while the transaction is open

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        if self._result is None and error:
            self._abort(error)
        elif self._result is None:
            self.commit()

    def send(self, address: str, message: Message | str | bytes, *, duplicate_id: str | None = None) -> None:
        """Add a message for a queue or topic. If the broker refuses it, the commit raises RolledBack."""
        self._require_open()
        self._sends.append((address, encode(address, message, duplicate_id)))

    def receive(self, address: str, *, timeout: float | None = None, selector: str | None = None) -> Message | None:
        """Return a queue's next message, which the commit consumes, or None if none arrives within timeout seconds.

        With a timeout of 0, it returns a message that is already there.
        Raises Refused, Unavailable, and RolledBack if messages that were received before are lost in a failover.
        """
        return self._receive(Source(address, selector), Deadline(timeout))

    def _receive(self, source: Source, deadline: Deadline) -> Message | None:
        self._require_open()
        while True:
            connection = self._session.subscribe(source, Deadline(self._timeout, self._stopping), not self._holder)
            if self._holder not in (None, connection):
                self._end(lost := _rolled_back(_DELIVERIES_LOST))
                raise lost
            try:
                if not (received := connection.receive(source, deadline)):
                    return None
                delivery, sections = received
                message = decode(sections)
            except ConnectionLost as error:
                self._session.drop(error)
            except (ProtonException, ValueError, TypeError) as error:
                log.error("a message of %r is unreadable, and becomes a dead letter: %s", source.address, error)
                connection.give_back(delivery, Reject(f"the Python client cannot decode it: {error}"))
            else:
                self._holder = connection
                self._deliveries.append(delivery)
                return message

    def commit(self, timeout: float | None = None) -> None:
        """Return once a majority of the nodes have the transaction on disk, or raise RolledBack.

        If the commit was sent and no majority answers within timeout seconds (by default, the client's), it raises
        OutcomeUnknown. Calling it again then asks for the outcome; it never commits twice.
        """
        began = time.monotonic()
        deadline = Deadline(
            self._timeout if timeout is None else timeout,
            lambda: self._stopping() and time.monotonic() > began + _GRACE,
        )
        try:
            if self._result is None:
                self._commit(deadline)
            elif isinstance(self._result, OutcomeUnknown):
                self._resolve(deadline)
        except BaseException as error:
            self._session.close()  # after KeyboardInterrupt, say, the connection is in the middle of an exchange
            self._end(self._result or RolledBack(f"the commit was interrupted by {error!r}", FORCED))
            raise
        self._end(self._result or Outcome.COMMITTED)
        if isinstance(self._result, Error):
            raise self._result
        if self._result is Outcome.ROLLED_BACK:
            raise RolledBack("the transaction was rolled back by the application")

    def _commit(self, deadline: Deadline) -> None:
        """Set the result."""

        def stage(connection: Connection) -> tuple[Connection, str, bytes]:
            if self._holder not in (None, connection):
                raise _rolled_back(_DELIVERIES_LOST)
            connection.check()
            id = self._session.next_id(connection, deadline)
            return connection, id, connection.stage(id, self._sends, self._deliveries, deadline)

        while self._sends or self._deliveries:
            try:
                connection, self.id, handle = self._session.run(stage, deadline)
            except (RolledBack, Refused, Unavailable) as error:
                self._result = error if isinstance(error, RolledBack) else _rolled_back(error, error.condition)
                self._give_back(self._result)
                return
            self._result = OutcomeUnknown(f"the commit of transaction {self.id} was interrupted", self.id)
            try:
                connection.commit(handle, deadline, self._next)
                self._result = Outcome.COMMITTED
            except RolledBack as error:
                if error.condition == "oncemq:transaction:decided":
                    self._session.retire_token()  # the broker does not know it, as after a restore
                self._result = error
            except (ConnectionLost, TimeoutError) as error:
                self._session.drop(error)
                self._resolve(deadline)
                if isinstance(self._result, RolledBack) and not self._deliveries and not deadline.passed():
                    self._result = None
                    continue  # sends alone can be repeated, under a new ID
            return

    def _resolve(self, deadline: Deadline) -> None:
        """Ask for the outcome of the commit that was sent, and set the result."""
        assert self.id
        try:
            outcome = self._session.resolve(self.id, deadline)
        except OutcomeUnknown as error:
            self._result = error
        except Refused as error:
            self._result = OutcomeUnknown(f"the outcome of transaction {self.id} is unknown: {error}", self.id)
        else:
            self._result = outcome if outcome is Outcome.COMMITTED else _rolled_back("the connection was lost")

    def rollback(self) -> None:
        """Discard the sends, and return the received messages, with a failure counted for each.

        After an unknown outcome it asks the broker, and raises OutcomeUnknown again if that fails. It raises Error if
        the transaction is committed.
        """
        if self._result is None:
            self._abort(Error("rolled back by the application"))
        try:
            self.commit()  # only reports the result
        except RolledBack:
            return
        raise Error(f"transaction {self.id} is committed, and cannot be rolled back")

    def _abort(self, cause: BaseException) -> None:
        self._give_back(cause)
        self._end(Outcome.ROLLED_BACK)

    def _give_back(self, cause: BaseException) -> None:
        if self._holder and self._holder is self._session.connection:
            for delivery in self._deliveries:
                self._holder.give_back(delivery, cause)

    def _end(self, result: Outcome | Error) -> None:
        self._result, self._sends, self._deliveries, self._holder = result, [], [], None
        if isinstance(result, OutcomeUnknown):
            self._session.retire_token()
            self._session.close()  # the application may never come back to this transaction
        else:
            release, self._release = self._release, lambda: None
            release()

    def _require_open(self) -> None:
        if self._result is not None:
            raise Error("the transaction has ended: start another")


def _rolled_back(why: object, condition: str = "") -> RolledBack:
    return RolledBack(f"the transaction is rolled back: {why}", condition or FORCED)
