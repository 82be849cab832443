"""The token from which a session makes the IDs of its transactions."""

import time

_LIFE_SECONDS = 12 * 3600  # the broker forgets a token 24 h after its last use
_KEPT_OUTCOMES = 1000


class TransactionToken:
    """A token and its last number. Any thread may call reported, and only the session's routine the other methods."""

    def __init__(self, text: str) -> None:
        self.text = text
        self._number = 0
        self._used = time.time()  # the monotonic clock stands still while the machine sleeps
        self._unreported: set[object] = set()

    def next_id(self, ticket: object) -> str:
        """Return an ID that has never been used. The token is in doubt until reported is called with the ticket."""
        self._unreported.add(ticket)
        self._number += 1
        self._used = time.time()
        return f"{self.text}/{self._number}"

    def reported(self, ticket: object) -> None:
        """Note that the application has the final result of a transaction."""
        self._unreported.discard(ticket)

    def in_doubt(self) -> bool:
        """Return whether the application may still need an outcome."""
        return bool(self._unreported)

    def spent(self) -> bool:
        """Return whether the token must be replaced, because it is old or has collected too many tickets."""
        return time.time() - self._used > _LIFE_SECONDS or len(self._unreported) >= _KEPT_OUTCOMES
