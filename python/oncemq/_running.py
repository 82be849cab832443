"""The running handlers of one call of consume. A message that hangs its handler must not take the others too."""

import logging
import time
from collections.abc import Callable

from ._connection import Received, Source
from ._session import Session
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
        self.reported = False
        self.ask_ahead = ask_ahead
        """For a handler that has only an inbox's commit left."""

    def hangs(self) -> bool:
        """Return whether it has outlasted its time. One that has only met a failover may be healthy."""
        return time.monotonic() > self.time_up + _HANGS_AFTER


class Running:
    """The calls of size workers. Each change is a single step, so their threads need no lock."""

    def __init__(self, source: Source, size: int) -> None:
        self.holds = False
        """Whether a redelivery waits in a worker for the earlier call, whose work an inbox will still commit."""
        self.calls: dict[bytes, Call] = {}
        """By the key of their message."""
        self._source = source
        self._size = size

    def watch(self, call: Call, session: Session) -> None:
        """Look after a call from its session's routine, because a handler that hangs would never log a line."""
        state = call.state
        if not state.ending and not state.lost:
            self._check_loss(call, session)
        if not call.reported and call.hangs():
            call.reported = True
            if sum(each.reported for each in self.calls.copy().values()) == self._size:
                text = "consuming %r: all handlers hang (%d), so no message is handled until one returns"
                log.error(text, self._source.address, self._size)

    def _check_loss(self, call: Call, session: Session) -> None:
        connection = session.connection
        if not connection or not connection.holds([call.subject]):
            call.state.lost = True
            return
        call.state.lost = connection.has_lost(call.subject)
        if call.state.lost and (why := connection.why_detached(self._source)):
            if not self.holds:
                call.time_up = min(call.time_up, time.monotonic())  # the policy may be newer than the receiver
            text = "consuming %r: the node has taken back the message of a running handler: %s"
            log.warning(text, self._source.address, why)
