"""Reply addresses that stay full. Waiting for one would let its caller stop a service.

docs/reference/delivery.md has the rule.
"""

import re
import time

from ._errors import Error
from ._identity import name_of

TEMPORARY_ID = re.compile(r"temp-(?:queue|topic):[^@]+")
_STALLED_AFTER = 5.0  # seconds of failed attempts
# Each stalled caller adds _RETRY_EVERY seconds to the pause between attempts, so that those leave time for others.
_RETRY_EVERY = 10.0
_LONGEST_PAUSE = 300.0
_FORGOTTEN_AFTER = 60.0  # how many seconds more than that pause attempts may be apart, and still count together


class StalledCallers:
    """What one worker knows of them."""

    def __init__(self) -> None:
        self._full: dict[str, tuple[float, float]] = {}  # the times of the first and the last failed attempt

    def has(self, reply_to: str) -> bool:
        """Return whether requests with that reply address must not be handled now."""
        now = time.monotonic()
        stalled = {address: last for address, (first, last) in self._full.items() if last - first >= _STALLED_AFTER}
        pause = min(_RETRY_EVERY * len(stalled), _LONGEST_PAUSE)
        oldest = now - pause - _FORGOTTEN_AFTER
        self._full = {address: times for address, times in self._full.items() if times[1] >= oldest}
        if TEMPORARY_ID.search(reply_to):
            pause = _RETRY_EVERY  # other callers must not cost this one more dead letters
        return reply_to in stalled and now - stalled[reply_to] < pause

    def note(self, reply_to: str, committed: bool, error: Exception | None) -> None:
        """Record how an attempt has ended."""
        if committed:
            self._full.pop(reply_to, None)
        elif error and _says_full(error, reply_to):
            now = time.monotonic()
            first, _ = self._full.get(reply_to, (now, now))
            self._full[reply_to] = (first, now)


def _says_full(error: Exception, address: str) -> bool:
    if isinstance(error, ExceptionGroup):
        return any(_says_full(each, address) for each in error.exceptions)
    return isinstance(error, Error) and bool(error._full_address) and _is_same(error._full_address, address)


def _is_same(name: str, address: str) -> bool:
    if id := TEMPORARY_ID.search(name):
        return id[0] in address
    return name_of(name) == name_of(address)
