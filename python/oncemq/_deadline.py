"""Time limits and back-off."""

import math
import random
import time
from collections.abc import Callable

POLL = 0.1
"""The most seconds between two checks of a deadline. Polling lets a signal handler end a wait by setting a flag."""


class Deadline:
    """Passes after some seconds (never, for None), or as soon as cancelled returns true."""

    def __init__(self, seconds: float | None, cancelled: Callable[[], bool] = bool) -> None:
        self._end = math.inf if seconds is None else time.monotonic() + seconds
        self.cancelled = cancelled

    def passed(self) -> bool:
        """Return whether to stop waiting."""
        return time.monotonic() >= self._end or self.cancelled()

    def left(self) -> float:
        """Return the seconds until its time is up, or infinity."""
        return max(0, self._end - time.monotonic())

    def sleep(self, seconds: float) -> None:
        """Pause for some seconds, or until the deadline."""
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0 and not self.passed():
            time.sleep(min(left, POLL))


def back_off(failures: int, longest: float) -> float:
    """Return a pause in seconds that doubles with each failure, from 50 ms to longest, with jitter."""
    return min(0.025 * 2.0 ** min(failures, 20), longest) * random.uniform(0.75, 1)
