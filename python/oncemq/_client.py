"""The blocking interface. The rules are in ClientCore and TransactionCore."""

import contextvars
import os
import ssl
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from types import TracebackType
from typing import Self, cast

from ._browser import Browser
from ._core import ClientCore, WorkerGroup
from ._deadline import POLL
from ._driver import ThreadDriver
from ._handler import check_handler
from ._message import Message
from ._request import request
from ._session import Outcome
from ._settings import Settings, read_settings, read_tracing
from ._sigterm import StopOnSigterm
from ._source import Source
from ._transaction import TransactionCore
from ._waiting import Blocking, block

Handler = Callable[["Transaction", Message], object]


def connect(
    urls: str | Sequence[str],
    *,
    user: str | None = None,
    password: str | None = None,
    plain: bool | None = None,
    token: Callable[[], str] | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    tls: ssl.SSLContext | None = None,
    allow_cleartext: bool = False,
    timeout: float = 30,
    datetimes: bool = False,
    name: str | None = None,
    heartbeat: float | None = None,
    silence: float | None = None,
    tracing: bool = False,
    ignore_server_list: bool = False,
) -> "Client":
    """Connect to the first node of urls that answers, such as "amqps://mq1,mq2,mq3:5671".

    After a failure, the client also tries the nodes that the cluster has announced. Set ignore_server_list if it
    reaches the nodes through a tunnel, proxy or load balancer.

    The password itself is sent if the node takes it and the connection is private; otherwise SCRAM proves it.
    plain=False prefers SCRAM, which a directory account cannot use, and plain=True never uses it.

    token returns an OpenID Connect access token, in place of a user and password. It is called for each login and
    before a token expires, on any thread, so it should cache its token. If it raises, its previous token is used.

    For amqps://, ca_file replaces the system's CA certificates; tls replaces all TLS settings, for example to log in
    with a client certificate. timeout is how many seconds this call, and each later commit, tries to reach a majority.
    allow_cleartext sends the password without TLS to a node that has this client in its setting cleartext-networks.
    datetimes turns the timestamps in other clients' bodies and properties into datetimes, instead of ms since 1970.

    Operators see name in the list of connections; it need not be unique, and defaults to the script's. heartbeat is the
    most seconds for which a connection sends nothing. The client sends more often if the node demands that.

    silence is the seconds for which a node may send nothing, while the client waits for it, before the client tries
    another. It is 3 by default, and at least 1. Each step of a login may take 3 s even if silence is shorter.

    tracing makes an OpenTelemetry span of each send and each call of a handler, and sends the span's context with the
    message. It needs the package opentelemetry-api.

    Raises ValueError for a bad argument, Refused for a bad login or certificate, and Unavailable.
    """
    settings = read_settings(
        urls, user, password, ca_file, tls, token, plain, allow_cleartext, datetimes, name, heartbeat, silence
    )
    return Client(replace(settings, tracing=read_tracing(tracing), ignore_server_list=ignore_server_list), timeout)


class Client:
    """A client of one cluster. Threads may share it: each call that runs at the same time gets its own connection."""

    def __init__(self, settings: Settings, timeout: float) -> None:
        """Use connect instead."""
        self._core = ClientCore(settings, timeout, Blocking())
        try:
            block(self._core.connect)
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
        with self._core.pool.settings.tracing.sending(address, message) as traced, self.transaction() as tx:
            tx._core.send_without_span(address, traced, duplicate_id)

    def request(self, address: str, message: Message | str | bytes, *, timeout: float | None = None) -> Message:
        """Store a request once, and return its reply. Wait for timeout seconds in all, by default the client's.

        The request gets its own id, correlation_id and reply_to. Unless it has a ttl, it expires with the timeout.
        Raises NoReply if it was stored; Refused, Unavailable or RolledBack if it was not; and OutcomeUnknown.
        """
        return block(request, self._core, address, message, timeout)

    def browse(self, address: str, *, selector: str | None = None) -> Iterator[Message]:
        """Yield the waiting messages of a queue in order, each once, and consume none.

        It has a connection to itself until it ends or is garbage. Raises Refused and Unavailable.
        """
        browser = Browser(self._core, address, selector)
        while page := block(browser.next_page):
            yield from page

    def transaction(self) -> "Transaction":
        """Begin a transaction. It has a connection to itself until it is committed or rolled back."""
        return Transaction(self._core.begin())

    def consume(
        self,
        address: str,
        handler: Handler,
        *,
        selector: str | None = None,
        subscription: str | None = None,
        durable: bool = True,
        concurrency: int = 1,
        prefetch: int = 1,
        on_subscribed: Callable[[], object] | None = None,
    ) -> None:
        """Call handler(tx, message) for one message after the other, each in a transaction, until stop or SIGTERM.

        If the handler returns, the transaction is committed, unless the handler has ended it. If the handler raises,
        the message goes back with a failure counted; see RetryLater and Reject for the other choices. For a topic,
        the address topic://TOPIC::NAME reads a durable subscription that all its consumers share. The argument
        subscription names one too, but changes its selector to this call's. A topic with neither raises Refused, unless
        durable is False: a single worker then listens while it is connected, and misses all other messages.

        concurrency is the number of handlers that run at once, one on this thread and the others on new ones. If one
        of these workers ends, the others finish their messages and end too.

        prefetch is how many messages each worker may receive ahead, up to 10,000. Above 1, a worker does not wait for
        the commit of a handler that only consumes, so a crash or failover can repeat that many handlers.

        on_subscribed() is called once, when all workers have subscribed, by the last of them. That worker waits for
        it, and its exception ends consume.

        It outlasts failovers and outages. It raises Refused for a bad login, address, selector or permission, and
        TypeError for a handler that cannot run, such as an async function or a generator. An exception from a signal
        handler ends it, unless that is an Exception and arrives while the handler runs.
        """
        source = Source(address, selector, subscription)
        check_handler(handler)
        bind = partial(_bind, handler)
        workers = WorkerGroup(self._core, source, bind, concurrency, prefetch, on_subscribed, durable)
        sigterm = StopOnSigterm(self.stop)
        try:
            sigterm.install()
            _run_in_threads(workers, concurrency)
            sigterm.remove()
        except BaseException:  # unlike finally, this also covers an interruption of the clean-up
            sigterm.remove()
            raise

    def resolve(self, id: str, timeout: float | None = None) -> Outcome:
        """Return the outcome of the transaction with the ID from an OutcomeUnknown, in any process of the same user.

        An undecided transaction is rolled back first, so the answer is final. Raises OutcomeUnknown if no majority
        answers within timeout seconds (by default, the client's), OutcomeExpired, and Refused.
        """
        return block(self._core.resolve, id, timeout)

    def is_connected(self, timeout: float = 3) -> bool:
        """Return whether a node answers within timeout seconds, after a failover if necessary. It stores no message.

        It returns False if the client is closed, or if its login is refused.
        """
        return block(self._core.is_connected, timeout)

    def stop(self) -> None:
        """Make every call of consume return after its current message, and every later one at once.

        A signal handler or any thread may call it.
        """
        self._core.stopping = True

    def close(self) -> None:
        """Stop, and close the connections. One that is in use closes when its call or transaction ends."""
        self.stop()
        while closing := self._core.pool.close():
            cast(ThreadDriver, closing[0]).thread.join(POLL)


def _bind(handler: Handler, tx: TransactionCore, message: Message) -> Callable[[], object]:
    return partial(handler, Transaction(tx), message)


def _run_in_threads(workers: WorkerGroup, count: int) -> None:
    errors: list[BaseException] = []
    threads: list[threading.Thread] = []

    def work() -> None:
        try:
            block(workers.work)
        except BaseException as error:
            errors.append(error)

    try:
        for _ in range(count - 1):
            context = contextvars.copy_context()
            threads.append(threading.Thread(target=context.run, args=[work], name="oncemq-worker", daemon=True))
            threads[-1].start()
        block(workers.work)
    finally:
        workers.halted = True
        for thread in threads:
            while thread.is_alive():
                thread.join(POLL)
    if errors:
        raise errors[0]


class Transaction:
    """Sends and receives that take effect together, or not at all. Calls from several threads take turns.

    As a context manager, it commits unless the block raises. The client keeps the work until the commit, so the
    broker's transaction time-outs do not limit how long the block or a handler may take. An open transaction that
    becomes garbage is rolled back. A forked process cannot use or end its parent's transaction.
    """

    def __init__(self, core: TransactionCore) -> None:
        """Use Client.transaction instead."""
        self._core = core

    @property
    def id(self) -> str | None:
        """The ID for Client.resolve. While it is None, no commit has been sent."""
        return self._core.state.id

    @property
    def lost(self) -> bool:
        """Whether a running handler's message has gone back to its queue, as at a settle-timeout or a failover.

        Nothing interrupts the handler, but its work can no longer be committed. It becomes true about a second after
        the connection has learnt that, and never outside consume.
        """
        return self._core.state.lost

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        block(self._core.leave, error)

    def send(self, address: str, message: Message | str | bytes, *, duplicate_id: str | None = None) -> None:
        """Add a message for a queue or topic. If the broker refuses it, the commit raises RolledBack.

        A call that raises adds nothing, and leaves the transaction open. If the transaction also consumes a message,
        a message for a temporary address that is gone is dropped.
        """
        self._core.send(address, message, duplicate_id)

    def reply(self, request: Message, message: Message | str | bytes) -> None:
        """Send a message to the request's reply_to, with the correlation ID that its sender expects.

        The reply is dropped if the request has no reply_to, or if that address is gone. If it is forbidden or invalid,
        the commit raises RolledBack, and counts a failure for the request.
        """
        self._core.reply(request, message)

    def receive(self, address: str, *, timeout: float | None = None, selector: str | None = None) -> Message | None:
        """Return a queue's next message, which the commit consumes, or None if none arrives within timeout seconds.

        With a timeout of 0, it returns a message that is already there. A call that raises takes no message.
        Raises Refused, Unavailable, and RolledBack if messages that were received before are lost in a failover.
        """
        ticket = object()
        try:
            return next(iter(block(self._core.receive, ticket, address, 1, timeout, selector)), None)
        except BaseException:
            block(self._core.undo_receive, ticket)
            raise

    def receive_batch(
        self, address: str, max_messages: int, *, timeout: float | None = None, selector: str | None = None
    ) -> list[Message]:
        """Wait for one message as receive does, and return it with those that are there too, up to max_messages."""
        ticket = object()
        try:
            return block(self._core.receive, ticket, address, max_messages, timeout, selector)
        except BaseException:
            block(self._core.undo_receive, ticket)
            raise

    def commit(self, timeout: float | None = None) -> None:
        """Return once a majority of the nodes have the transaction on disk, or raise RolledBack.

        If the commit was sent and no majority answers within timeout seconds (by default, the client's), it raises
        OutcomeUnknown. After that, or an interruption such as KeyboardInterrupt, call it again to get the outcome. It
        never commits twice.
        """
        block(self._core.commit, timeout)

    def rollback(self) -> None:
        """Discard the sends, and return the received messages, with a failure counted for each.

        After an unknown outcome it asks the broker, and raises OutcomeUnknown again if that fails. It raises Error if
        the transaction is committed.
        """
        block(self._core.rollback)
