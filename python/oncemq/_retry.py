"""When a message is tried again after an error that counts no failure, and where it waits."""

import time
from collections import OrderedDict
from typing import NamedTuple

from ._connection import Received
from ._deadline import back_off
from ._errors import named_delay

LONGEST_PAUSE = 5.0
"""The most seconds that a worker chooses to wait."""

_REMEMBERED = 1000  # messages
_FEW_ERRORS = 20  # in a row, after which the workers conclude that every message fails
_BRAKE = 0.1  # seconds; if it grew, a batch of failing messages would hold up the others for minutes

# A delivery-tag has the message's key, the number of the attempt, and from newer nodes a byte of flags.
_ATTEMPT = slice(16, 20)
_FLAGS = slice(20, 21)
_RETRY_TIMES = 1
_SERIAL = 2
_UNORDERED = 4
_MAY_WAIT = 8


def attempt_of(tag: bytes) -> int:
    """Return the number of a delivery, from 1."""
    return int.from_bytes(tag[_ATTEMPT])


def may_wait(delivery: Received) -> bool:
    """Return whether a message can wait in the broker without changing an order that its consumer keeps."""
    flags = int.from_bytes(delivery.tag[_FLAGS])
    return bool(flags & (_MAY_WAIT | _SERIAL) or flags & _UNORDERED and delivery.is_shared)


def holds_up_queue(delivery: Received) -> bool:
    """Return whether its queue may be exclusive, so that no later message may pass it."""
    return not int.from_bytes(delivery.tag[_FLAGS]) & (_MAY_WAIT | _UNORDERED)


def broker_delay(delivery: Received, named: float) -> float:
    """Return the seconds for which the broker is to keep a message whose handler has named that delay, or 0 for none.

    The result is 0 if the broker cannot wait, or if a pause that nobody has asked for would change the order.
    """
    if named and int.from_bytes(delivery.tag[_FLAGS]) & _RETRY_TIMES:
        return named
    return back_off(attempt_of(delivery.tag), LONGEST_PAUSE) if may_wait(delivery) else 0


class _Retry(NamedTuple):
    attempts: int = 0
    due: float = 0  # by time.monotonic
    reason: str = ""


class Retries:
    """What the workers of one call of consume know of such errors. Their threads need no lock.

    It lists the messages that went back without a delay: those that must keep their place, and those of a refused
    commit. One that waits in the broker is not listed, so that an operator can retry it early.
    """

    def __init__(self) -> None:
        self._pending: OrderedDict[bytes, _Retry] = OrderedDict()
        self._errors = 0  # in a row

    def lists(self, delivery: Received) -> bool:
        """Return whether a message may not be due yet."""
        return delivery.key in self._pending

    def remaining(self, delivery: Received) -> tuple[float, str]:
        """Return the seconds until a message is due, and its error. The caller must make it wait for them."""
        retry = (self._pending.pop if may_wait(delivery) else self._pending.get)(delivery.key, _Retry())
        return retry.due - time.monotonic(), retry.reason

    def note_progress(self, delivery: Received) -> None:
        """Note an attempt that has ended in any other way."""
        self._pending.pop(delivery.key, None)
        self._errors = 0

    def plan(self, delivery: Received, error: Exception) -> float:
        """Note such an error. Return the seconds for which the worker must take no message, because all fail."""
        named = named_delay(error)
        attempts = self._pending.pop(delivery.key, _Retry()).attempts + 1
        if not delivery.waits_in_broker:
            delay = named or broker_delay(delivery, 0) or back_off(attempts, LONGEST_PAUSE)
            self._pending[delivery.key] = _Retry(attempts, time.monotonic() + delay, str(error))
        if len(self._pending) > _REMEMBERED:
            self._pending.popitem(last=False)
        if named:
            return 0
        self._errors += 1
        return _BRAKE if self._errors > _FEW_ERRORS else 0
