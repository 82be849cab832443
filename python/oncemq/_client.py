"""The client."""

import os
import re
import ssl
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Self, TypeVar

from ._connection import Source
from ._handler import Handler, check_handler
from ._message import Message
from ._pool import Call, Lease, Pool
from ._session import Outcome
from ._settings import Settings, read_settings
from ._sigterm import StopOnSigterm
from ._transaction import Transaction
from ._work import Work
from ._worker import Worker

_T = TypeVar("_T")


def connect(
    urls: str | Sequence[str],
    *,
    user: str | None = None,
    password: str | None = None,
    plain: bool = False,
    token: Callable[[], str] | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    tls: ssl.SSLContext | None = None,
    allow_cleartext: bool = False,
    timeout: float = 30,
) -> "Client":
    """Connect to the first node of urls that answers, such as "amqps://mq1,mq2,mq3:5671".

    plain sends the password itself instead of using SCRAM, as a directory account needs. token returns an OpenID
    Connect access token, in place of a user and password. It is called for each login and before a token expires, on
    any thread, so it should cache its token. If it raises, its previous token is used.

    For amqps://, ca_file replaces the system's CA certificates; tls replaces all TLS settings, for example to log in
    with a client certificate. timeout is how many seconds this call, and each later commit, tries to reach a majority.
    allow_cleartext sends the password without TLS to a node that has this client in its setting cleartext-networks.

    Raises ValueError for a bad argument, Refused for a bad login or certificate, and Unavailable.
    """
    if not timeout > 0:
        raise ValueError(f"the timeout is {timeout} s: it must be positive")
    urls = urls if isinstance(urls, str) else ",".join(urls)
    settings = read_settings(urls, user, password, ca_file, tls, token, plain)
    return Client(replace(settings, allow_cleartext=allow_cleartext), timeout)


class Client:
    """A client of one cluster. Threads may share it: each call that runs at the same time gets its own connection."""

    def __init__(self, settings: Settings, timeout: float) -> None:
        """Use connect instead."""
        self._timeout = timeout
        self._stopping = False
        self._pool = Pool(settings, self)
        try:
            self._run(lambda call: call.session.run(lambda connection: None, call.deadline(timeout)))
        except BaseException:
            self.close()
            raise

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
        work = Work(self._timeout)
        return Transaction(Lease(self._pool, finished=work.decided), work)

    def consume(
        self, address: str, handler: Handler, *, selector: str | None = None, subscription: str | None = None
    ) -> None:
        """Call handler(tx, message) for one message after the other, each in a transaction, until stop or SIGTERM.

        If the handler returns, the transaction is committed, unless the handler has ended it. If the handler raises,
        the message goes back with a failure counted; see RetryLater and Reject for the other choices. For a topic,
        subscription names a durable subscription that all its consumers share.

        It outlasts failovers and outages. It raises Refused for a bad login, address, selector or permission, and
        TypeError for a handler that cannot run, such as an async function or a generator. An exception from a signal
        handler ends it, unless that is an Exception and arrives while the handler runs.
        """
        source = Source(address, selector, subscription)
        check_handler(handler)
        sigterm = StopOnSigterm(self.stop)
        lease = Lease(self._pool, reuse=False)
        try:
            sigterm.install()
            Worker(lease, source, handler, self._timeout, lambda: self._stopping).run()
            lease.end()
            sigterm.remove()
        except BaseException:  # unlike finally, this also covers an interruption of the clean-up
            sigterm.remove()
            lease.end()
            raise

    def resolve(self, id: str, timeout: float | None = None) -> Outcome:
        """Return the outcome of the transaction with the ID from an OutcomeUnknown, in any process of the same user.

        An undecided transaction is rolled back first, so the answer is final. Raises OutcomeUnknown if no majority
        answers within timeout seconds (by default, the client's), OutcomeExpired, and Refused.
        """
        if not re.fullmatch(r"[0-9a-fA-F]{32}/[1-9][0-9]*", id):
            raise ValueError(f"{id!r} is not a transaction ID: want 32 hex digits, a slash and a number")
        seconds = self._timeout if timeout is None else timeout
        return self._run(lambda call: call.session.resolve(id, call.deadline(seconds)))

    def stop(self) -> None:
        """Make every call of consume return after its current message, and every later one at once.

        A signal handler or any thread may call it.
        """
        self._stopping = True

    def close(self) -> None:
        """Stop, and close the connections. One that is in use closes when its call or transaction ends."""
        self.stop()
        self._pool.close()

    def _run(self, job: Callable[[Call], _T]) -> _T:
        lease = Lease(self._pool)
        try:
            return lease.run(job)
        finally:
            lease.end()
