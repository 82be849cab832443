"""Temporary reply addresses that stay full. docs/messaging/request-reply.md has the rule.

Only its caller can empty such an address, so waiting for it would let that caller stop a service.
"""

import re
import time

from ._errors import Reject

_STALLED_AFTER = 5.0  # seconds of failed attempts
_STALLED_FOR = 10.0  # seconds for which the caller's requests are then rejected
_FORGOTTEN_AFTER = 60.0  # the most seconds between attempts that count together
# Only a refusal's text tells a full address from a full cluster or a quota.
_FULL_TEMPORARY = re.compile(r'(temp-(?:queue|topic):[^"@]+).*" is full')


class StalledCallers:
    """What one worker knows of them."""

    def __init__(self) -> None:
        self._full: dict[str, tuple[float, float]] = {}  # the times of the first and the last failed attempt

    def rejection(self, reply_to: str) -> Reject | None:
        """Return the reason if requests with that reply address must not be handled now."""
        now = time.monotonic()
        self._full = {address: times for address, times in self._full.items() if now - times[1] <= _FORGOTTEN_AFTER}
        first, last = self._full.get(reply_to, (0, 0))
        if last - first >= _STALLED_AFTER and now - last < _STALLED_FOR:
            return Reject(f"the caller reads no replies: {reply_to} stays full")
        return None

    def note(self, reply_to: str, committed: bool, error: Exception | None) -> None:
        """Record how an attempt has ended."""
        if committed:
            self._full.pop(reply_to, None)
        elif (name := _FULL_TEMPORARY.search(repr(error))) and name[1] in reply_to:
            now = time.monotonic()
            first, _ = self._full.get(reply_to, (now, now))
            self._full[reply_to] = (first, now)
