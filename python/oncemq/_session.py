"""Failover between nodes, and the outcomes of transactions."""

import contextlib
import enum
import itertools
import logging
import math
import uuid
from collections.abc import Awaitable, Callable
from typing import TypeVar

from ._connection import Connection
from ._deadline import POLL, Deadline, back_off
from ._driver import sleep
from ._errors import (
    ConnectionLost,
    Misconfigured,
    OutcomeExpired,
    OutcomeUnknown,
    Overdue,
    Refused,
    TooManyConnections,
    Unavailable,
    without_frames,
)
from ._handover import Handover, Line, Recipient
from ._renewal import keep_renewed
from ._settings import Node, Settings
from ._source import Source
from ._transaction_token import TransactionToken

_T = TypeVar("_T")
_LONGEST_PAUSE = 1.0  # seconds between two rounds of attempts to connect


class Outcome(enum.Enum):
    """What became of a transaction."""

    COMMITTED = "committed"
    ROLLED_BACK = "rolled-back"


class Session:
    """A series of connections, and the transaction token that outlives them. Only its own routine may use it."""

    def __init__(self, settings: Settings, log: Callable[[int, str], None], line: Line, recipient: Recipient) -> None:
        self.log = log
        self.connection: Connection | None = None
        self.node: Node | None = None
        """The node of the connection, for other threads, which must not hold the connection itself."""
        self.settings = settings
        self.when_idle: Callable[[Session], None] | None = None
        """Called between jobs, at least once a second."""
        self._identity, self._attempts = uuid.uuid4(), 0
        self._latest = settings.nodes[0]  # the node of the connection, or of the attempt that has failed
        self._token: TransactionToken | None = None
        self._line = line
        self._recipient = recipient

    async def run(self, work: Callable[[Connection], Awaitable[_T]], deadline: Deadline) -> _T:
        """Call work, which must be safe to repeat, on one node after the other until it returns.

        Raises Unavailable at the deadline.
        """
        nodes = self.settings.nodes
        problems: dict[Node, Exception] = {}
        for failures in itertools.count(1):
            try:
                return await work(self.connection or await self._get_connection(deadline))
            except ConnectionLost as error:
                problems[self._latest] = without_frames(error)
                await self._give_up(error, deadline)
            if sum(isinstance(each, Misconfigured) for each in problems.values()) == len(set(nodes)):
                raise Refused(f"check the scheme, the ports, the certificates and the versions: {_list(problems)}")
            if failures == 2 * len(nodes):
                self.log(logging.WARNING, f"no node is available, still trying: {_list(problems)}")
            if failures % len(nodes) == 0:
                await self._pause(back_off(failures // len(nodes), _LONGEST_PAUSE), deadline)
            if deadline.passed():
                break
        raise Unavailable(f"no node with a majority answered in time: {_list(problems)}")

    async def _pause(self, seconds: float, deadline: Deadline) -> None:
        await sleep(seconds, lambda: deadline.passed() or bool(self._recipient.handovers))

    async def _get_connection(self, deadline: Deadline) -> Connection:
        if not self._attempts and not self._line.is_empty():  # a login would probably be in vain
            self._line.join(self._recipient)
            await self._pause(min(_LONGEST_PAUSE, deadline.left() / 2), deadline)
        try:
            if not self._recipient.handovers:
                await self._connect(deadline)
        except TooManyConnections:
            self._line.join(self._recipient)
            raise
        self._leave_line()
        assert self.connection
        return self.connection

    def _leave_line(self) -> None:
        """Stop waiting, and take a connection that has been handed over."""
        self._line.leave(self._recipient)
        while self._recipient.handovers:
            given = self._recipient.handovers.popleft()
            self._token = self._token or given.token
            if self.connection:
                given.connection.leave()
                continue
            given.connection.log = self.log
            self._identity, self._attempts = given.identity, given.attempts
            self.connection = given.connection
            self.node = self._latest = given.connection.node

    def hand_over(self) -> None:
        """Give the connection of this free session to one that waits for it, if there is any."""
        self._leave_line()
        if not self.connection or not (recipient := self._line.take_first()):
            return
        given = Handover(self.connection, self._identity, self._attempts, self._token)
        self.connection = None
        self.node = None
        self._identity, self._attempts = uuid.uuid4(), 0  # with the old one, a login would end that connection
        self._token = None
        recipient.handovers.append(given)
        recipient.wake(None)

    async def _connect(self, deadline: Deadline) -> None:
        nodes = self.settings.nodes
        self._latest = nodes[self._attempts % len(nodes)]
        self._attempts += 1
        connection = Connection(self._latest, self.settings, self.log)
        await connection.log_in(self._identity, self._attempts, deadline)
        self.connection = connection
        try:
            await connection.prepare(deadline)
        except (ConnectionLost, Refused):
            self._leave()
            raise
        self.node = connection.node
        await keep_renewed(connection, self.settings)
        self.log(logging.INFO, f"connected to {connection.node}")

    async def subscribe(self, source: Source, deadline: Deadline, request: int) -> Connection:
        """Return a connection after Connection.subscribe on it. Raises Refused and Unavailable."""
        return await self.run(lambda connection: connection.subscribe(source, deadline, request), deadline)

    async def cancel_request(self, source: Source, deadline: Deadline) -> None:
        """Make sure that no message of source waits in the client."""
        try:
            if self.connection:
                await self.connection.cancel_request(source, deadline)
        except ConnectionLost as error:
            await self._give_up(error, deadline)

    async def _give_up(self, cause: ConnectionLost, deadline: Deadline) -> None:
        if isinstance(cause, Overdue) and deadline.cancelled():  # the caller stopped waiting, and the node may be well
            await self.close(wait=POLL)
        else:
            self.drop(cause)

    def drop(self, cause: BaseException) -> None:
        """Give up the connection, if there is one. The next call of run starts with the next node."""
        if self.connection:
            self.log(logging.WARNING, f"leaving {self.connection.node}: {cause}")
            self._leave()

    async def close(self, wait: float = 1) -> None:
        """Give the token back unless it is in doubt, and close the connection. Each waits some seconds for the node."""
        self._leave_line()
        if self.connection:
            with contextlib.suppress(ConnectionLost):
                await self._give_token_back(self.connection, Deadline(wait))
            await self.connection.close(wait)
        self.connection = None
        self.node = None

    def _leave(self) -> None:
        if self.connection:
            self.connection.leave()
        self.connection = None
        self.node = None

    def abandon(self, cause: BaseException) -> None:
        """Give up the connection after an exception that may have left half an operation, which must not be sent.

        Ctrl-C and an exit are no message's fault, so the node should not take them for a crash.
        """
        if self.connection:
            self.connection.abandon(cleanly=not isinstance(cause, Exception))
        self.connection = None
        self.node = None
        self.retire_token()

    def keep_alive(self) -> float:
        """Send a heartbeat if one is due, and return the seconds until the next."""
        self._leave_line()
        if self.when_idle:
            self.when_idle(self)
        return self.connection.keep_alive() if self.connection else math.inf

    async def token(self, connection: Connection, deadline: Deadline) -> TransactionToken:
        """Return the token for the next transaction, and ask for one if necessary."""
        if self._token and not self._token.spent():
            return self._token
        await self._give_token_back(connection, deadline)
        answer = await connection.ask({"token": True}, deadline)
        self._token = TransactionToken(str(answer.body))
        return self._token

    async def _give_token_back(self, connection: Connection, deadline: Deadline) -> None:
        token = self._token
        if not token or token.in_doubt():
            return
        self._token = None  # without an answer, it may be closed
        if not await connection.close_token(token.text, deadline):
            self._token = token  # an older cluster keeps it anyway, so do not take one more

    def retire_token(self) -> None:
        """Use a new token from now on. The broker keeps the last 1,000 outcomes of the old one for 24 h."""
        self._token = None

    async def resolve(self, id: str, deadline: Deadline) -> Outcome:
        """Return a transaction's outcome, and roll it back if it has none. Raises OutcomeUnknown and Refused."""
        try:
            answer = await self.run(lambda connection: connection.ask({"tx": id}, deadline), deadline)
        except Unavailable as error:
            raise OutcomeUnknown(f"the outcome of transaction {id} is unknown: {error}", id) from None
        outcome = answer.properties["outcome"]
        if outcome == "expired":
            raise OutcomeExpired(f"the broker has no record of transaction {id}: check your own data", id)
        if outcome == "prepared":
            raise OutcomeUnknown(f"transaction {id} is prepared, and waits for its coordinator", id)
        return Outcome(outcome)


def _list(problems: dict[Node, Exception]) -> str:
    return "; ".join(f"{node}: {problem}" for node, problem in problems.items())
