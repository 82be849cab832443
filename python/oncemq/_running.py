"""The running handlers of one call of consume. A message that hangs its handler must not take the others too."""

import logging
import time
from collections.abc import Callable

from ._connection import Received
from ._errors import Error, RetryLater
from ._message import Message
from ._retry import Retries
from ._session import Session
from ._source import Source
from ._transaction_state import TransactionState

RECHECK = 0.5
"""The seconds for which a redelivery waits for a handler that still runs and does not hang."""
STILL_HANDLED = "the handler of an earlier delivery of this message is still running"

_HANGS_AFTER = 2.0  # seconds for which a handler may go on after its time is up

log = logging.getLogger("oncemq")


class Call:
    """One call of a handler."""

    def __init__(self, state: TransactionState, subject: Received, ask_ahead: Callable[[], None]) -> None:
        self.state = state
        self.subject = subject
        self.time_up = subject.arrived + subject.settle_timeout
        """By time.monotonic. It is that of the settle-timeout, unless a service replaces it."""
        self.has_own_limit = False
        """Whether it is a service's, whose work can commit even after the loss of its message."""
        self.overrun: Callable[[], Exception | None] = lambda: None
        """A service's function that returns an error once the handler must give up its message."""
        self.taken_for: Exception | None = None
        """That error, once the message has been taken away."""
        self._periods = 1  # the time limits for which a failure has been counted
        self.reported = False
        self.ask_ahead = ask_ahead
        """For a handler that has only an inbox's commit left."""
        self.batch: list[tuple[Received, Message]] = []
        """The messages of a batch's handler."""
        self.has_timed_out = False
        """Whether a service's handler has reached its time limit."""
        self.met_outage = False
        """Whether a service's handler could not be called, for a reason that concerns every message."""

    def hangs(self) -> bool:
        """Return whether it has outlasted its time. One that has only met a failover may be healthy."""
        return time.monotonic() > self.time_up + _HANGS_AFTER

    def takes_blame(self) -> bool:
        """Return whether a redelivery counts a failure. None does if the handler has waited for its database.

        In a service, one does for each further time limit that the handler outlasts. Otherwise a single slow call would
        use up all attempts that have no pause.
        """
        if not self.hangs() or isinstance(self.taken_for, RetryLater):
            return False
        period = self.time_up + _HANGS_AFTER - self.subject.arrived
        counted, self._periods = self._periods, int((time.monotonic() - self.subject.arrived) / period)
        return not self.has_own_limit or self._periods > counted


class Running:
    """The calls of a source's workers. Each change is a single step, so their threads need no lock."""

    def __init__(self, source: Source) -> None:
        self.on_error: Callable[[Exception], object] = bool
        """Gets the errors of handlers that have not returned, once they are logged."""
        self.calls: dict[bytes, Call] = {}
        """By the key of their message."""
        self.retries = Retries()
        self._source = source

    def all_hang(self) -> bool:
        """Return whether no worker is left to handle a message."""
        return sum(each.reported for each in self.calls.copy().values()) == self._source.handlers

    def watch(self, call: Call, session: Session) -> None:
        """Look after a call from its session's routine, because a handler that hangs would never log a line."""
        state = call.state
        if not state.ending and not state.lost:
            self._check_loss(call, session)
        if not call.reported and call.hangs():
            call.reported = True
            if self.all_hang():
                count = self._source.handlers
                self.report(Error(f"all handlers hang ({count}), so no message is handled until one returns"))

    def report(self, error: Exception) -> None:
        """Log the error of a handler that has not returned."""
        log.error("consuming %r: %s", self._source.address, error)
        self.on_error(error)

    def _check_loss(self, call: Call, session: Session) -> None:
        connection = session.connection
        if not connection or not connection.holds([call.subject]):
            call.state.lost = True
            return
        call.state.lost = connection.has_lost(call.subject)
        if call.state.lost and (why := connection.why_detached(self._source)):
            if not call.has_own_limit:
                call.time_up = min(call.time_up, time.monotonic())  # the policy may be newer than the receiver
            text = "consuming %r: the node has taken back the message of a running handler: %s"
            log.warning(text, self._source.address, why)
