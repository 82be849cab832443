"""Logins with OpenID Connect access tokens."""

import base64
import json
import math
import secrets
from collections.abc import Callable

from ._errors import ConnectionLost


class AccessTokens:
    """A client's token source. Any thread may use it."""

    def __init__(self, source: Callable[[], str]) -> None:
        self.accepted = False
        """Whether a node has accepted one of the tokens."""
        self._source = source
        self._lease = secrets.token_hex(16)
        self._latest = ""

    def user_name(self) -> str:
        """Return the name for a login. It extends the earlier logins with the same lease.

        With renews, a node takes an expired token for a passing problem, so that the client tries again.
        """
        return f"lease={self._lease},renews=1" if self.accepted else f"lease={self._lease}"

    def get(self) -> str:
        """Return the source's token, or the previous one if it fails. Raises ConnectionLost if there is neither."""
        try:
            token = self._source()
            if not isinstance(token, str) or not token.strip():
                raise TypeError("it must return the token as text")
        except Exception as error:
            if not self._latest:
                raise ConnectionLost(f"the token source failed: {error!r}") from None
            return self._latest
        self._latest = token.strip()
        return token.strip()


def expiry(token: str) -> float:
    """Return the Unix time at which a token claims to expire, or infinity."""
    try:
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        return float(claims["exp"])
    except (LookupError, TypeError, ValueError):
        return math.inf
