"""The client, and its pool of sessions."""

import contextlib
import inspect
import os
import re
import ssl
import threading
from collections.abc import Sequence
from typing import Self

from ._connection import Source
from ._deadline import Deadline
from ._errors import Error
from ._message import Message
from ._session import Outcome, Session
from ._settings import Settings, read_settings
from ._transaction import Transaction
from ._worker import Handler, on_sigterm, work


def connect(
    urls: str | Sequence[str],
    *,
    user: str | None = None,
    password: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    tls: ssl.SSLContext | None = None,
    timeout: float = 30,
) -> "Client":
    """Connect to the first node of urls that answers, such as "amqps://mq1,mq2,mq3:5671".

    For amqps://, ca_file replaces the system's CA certificates; tls replaces all TLS settings, for example to log in
    with a client certificate. timeout is how many seconds this call, and each later commit, tries to reach a majority.

    Raises ValueError for a bad argument, Refused for a bad login or certificate, and Unavailable.
    """
    if not timeout > 0:
        raise ValueError(f"the timeout is {timeout} s: it must be positive")
    urls = urls if isinstance(urls, str) else ",".join(urls)
    return Client(read_settings(urls, user, password, ca_file, tls), timeout)


class Client:
    """A client of one cluster. Threads may share it: each call that runs at the same time gets its own connection."""

    def __init__(self, settings: Settings, timeout: float) -> None:
        """Use connect instead."""
        self._settings, self._timeout = settings, timeout
        self._stopping = False
        self._lock = threading.Lock()  # guards the fields below
        self._idle: list[Session] = []
        self._process = os.getpid()
        self._closed = False
        session = Session(settings)
        session.run(lambda connection: None, Deadline(timeout))
        self._release(session)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *details: object) -> None:
        self.close()

    def send(self, address: str, message: Message | str | bytes, *, duplicate_id: str | None = None) -> None:
        """Store one message, once, even across a failover. It is a transaction of its own, and raises as commit does.

        Give a duplicate_id if your program itself may repeat the send, for example after a restart.
        """
        with self.transaction() as tx:
            tx.send(address, message, duplicate_id=duplicate_id)

    def transaction(self) -> Transaction:
        """Begin a transaction. It has a connection to itself until it is committed or rolled back."""
        session = self._acquire()
        return Transaction(session, self._timeout, stopping=bool, release=lambda: self._release(session))

    def consume(
        self, address: str, handler: Handler, *, selector: str | None = None, subscription: str | None = None
    ) -> None:
        """Call handler(tx, message) for one message after the other, each in a transaction, until stop or SIGTERM.

        If the handler returns, the transaction is committed, unless the handler has ended it. If the handler raises,
        the message goes back with a failure counted; see RetryLater and Reject for the other choices. For a topic,
        subscription names a durable subscription that all its consumers share.

        It outlasts failovers and outages. It raises Refused for a bad login, address, selector or permission.
        """
        if not address:
            raise ValueError("the address is empty")
        with contextlib.suppress(ValueError):  # a built-in function may have no signature
            try:
                inspect.signature(handler).bind("tx", "message")
            except TypeError as error:  # it would fail every message, until all are dead letters
                raise TypeError(f"the handler must take the arguments (tx, message): {error}") from None
        session = self._acquire()
        with on_sigterm(self.stop):
            try:
                work(session, Source(address, selector, subscription), handler, self._timeout, lambda: self._stopping)
            finally:
                session.close()

    def resolve(self, id: str, timeout: float | None = None) -> Outcome:
        """Return the outcome of the transaction with the ID from an OutcomeUnknown, in any process of the same user.

        An undecided transaction is rolled back first, so the answer is final. Raises OutcomeUnknown if no majority
        answers within timeout seconds (by default, the client's), OutcomeExpired, and Refused.
        """
        if not re.fullmatch(r"[0-9a-fA-F]{32}/[1-9][0-9]*", id):
            raise ValueError(f"{id!r} is not a transaction ID: want 32 hex digits, a slash and a number")
        session = self._acquire()
        try:
            return session.resolve(id, Deadline(self._timeout if timeout is None else timeout))
        finally:
            self._release(session)

    def stop(self) -> None:
        """Make every call of consume return after its current message. A signal handler or any thread may call it."""
        self._stopping = True

    def close(self) -> None:
        """Stop, and close the connections. One that is in use closes when its call or transaction ends."""
        self.stop()
        with self._lock:
            self._forget_inherited()
            self._closed, idle, self._idle = True, self._idle, []
        for session in idle:
            session.close()

    def _acquire(self) -> Session:
        with self._lock:
            if self._closed:
                raise Error("the client is closed")
            self._forget_inherited()
            return self._idle.pop() if self._idle else Session(self._settings)

    def _release(self, session: Session) -> None:
        if session.connection:
            session.connection.unsubscribe()
        with self._lock:
            if not self._closed:
                self._idle.append(session)
                return
        session.close()

    def _forget_inherited(self) -> None:
        """After a fork, leave the connections and their tokens to the parent."""
        if self._process != os.getpid():
            self._process, self._idle = os.getpid(), []
