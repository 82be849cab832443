"""The loop of Client.consume."""

import contextlib
import signal
import threading
from collections.abc import Callable, Coroutine, Iterator

from ._connection import Source
from ._deadline import Deadline
from ._errors import FULL, Error, OutcomeExpired, OutcomeUnknown, Refused, Reject, RolledBack, Unavailable, is_blameless
from ._message import Message
from ._session import Session, log
from ._transaction import Transaction

Handler = Callable[[Transaction, Message], object]

_LONGEST_PAUSE = 5.0


def work(session: Session, source: Source, handler: Handler, timeout: float, stopping: Callable[[], bool]) -> None:
    """Handle one message after the other until stopping returns true. Raises Refused if trying again cannot help."""
    until_stopped, setbacks, passing = Deadline(None, stopping), 0, {FULL}
    while not stopping():
        tx = Transaction(session, timeout, stopping, release=lambda: None)
        try:
            session.subscribe(source, until_stopped, request=True)
            passing = {FULL, "amqp:not-found", "amqp:resource-deleted"}  # no longer a typo: the queue may come back
            message = tx._receive(source, until_stopped)
            problem = message and _handle(tx, message, handler, source, stopping)
        except Unavailable:
            continue
        except Refused as error:
            if error.condition not in passing:
                raise
            problem = error
        setbacks = setbacks + 1 if problem else 0
        if problem:
            log.warning("consuming %r: %s", source.address, problem)
            session.cancel_request(source)  # other workers may take that message during the pause
            until_stopped.back_off(setbacks, _LONGEST_PAUSE)


def _handle(
    tx: Transaction, message: Message, handler: Handler, source: Source, stopping: Callable[[], bool]
) -> Exception | None:
    """Run the handler and end its transaction. Return the error if it is a reason to back off."""
    address = source.address
    try:
        with tx:
            if isinstance(result := handler(tx, message), Coroutine):
                result.close()
                raise _Misuse
            if not stopping():
                tx._next = source  # only now, so that no message waits behind a handler that commits by itself
    except _Misuse:
        raise TypeError("the handler is an async function: consume needs a blocking one") from None
    except Reject as error:
        log.warning("the handler of %r rejected a message: %s", address, error)
    except Exception as error:
        if not is_blameless(error):
            log.exception("the handler of %r failed", address)
        elif not isinstance(tx._result, Error):
            return error
    while isinstance(tx._result, OutcomeUnknown) and not isinstance(tx._result, OutcomeExpired) and not stopping():
        log.warning("consuming %r: %s", address, tx._result)
        Deadline(None, stopping).back_off(20, longest=1)
        with contextlib.suppress(RolledBack, OutcomeUnknown):
            tx.commit()
    return tx._result if isinstance(tx._result, Error) else None


class _Misuse(BaseException):
    """Ends the transaction without blaming its message."""


@contextlib.contextmanager
def on_sigterm(stop: Callable[[], None]) -> Iterator[None]:
    """Call stop on SIGTERM, unless this is not the main thread or the application handles that signal itself."""
    if threading.current_thread() is not threading.main_thread() or signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
        yield
        return
    signal.signal(signal.SIGTERM, lambda number, frame: stop())
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
