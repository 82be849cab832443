"""The login that precedes a connection (AMQP 1.0, section 5.3)."""

import secrets
from collections.abc import Sequence
from typing import Any

from .._errors import ConnectionLost, Misconfigured
from .._values import binary
from ..types import Array
from . import frames
from .frames import ProtocolError, expect, frame
from .scram import HASHES, Scram

_OK = 0
_TEMPORARY_FAILURE = 4


class LoginFailed(Exception):
    """The node has refused the credentials, or offers none of the mechanisms."""


class Login:
    """One login, with the first of the mechanisms that the node offers."""

    def __init__(self, mechanisms: Sequence[str], user: str = "", password: str = "") -> None:
        self.mechanism = ""
        """The one that was chosen."""
        self.done = False
        self._mechanisms = mechanisms
        self._user = user
        self._password = password
        self._scram: Scram | None = None

    def answer(self, code: int, values: list[Any]) -> bytes:
        """Return the reply to a frame, if it needs one. Raises LoginFailed and ConnectionLost."""
        if code == frames.SASL_MECHANISMS and not self.mechanism:
            return self._start(values[0])
        if code == frames.SASL_CHALLENGE and self._scram:
            return frame(frames.SASL_RESPONSE, binary(self._scram.answer(expect(values[0], bytes))))
        if code != frames.SASL_OUTCOME or not self.mechanism:
            raise ProtocolError(f"the frame {code:#x} is out of place in a login")
        if values[0] == _TEMPORARY_FAILURE:
            raise ConnectionLost("the node cannot check logins now")
        if expect(values[0], int) != _OK:
            raise LoginFailed
        if self._scram and not self._scram.verified:
            self._scram.verify(expect(values[1], bytes, b""))
        self.done = True
        return b""

    def _start(self, offer: object) -> bytes:
        offered = [expect(each, str, "") for each in (offer if isinstance(offer, Array) else [offer])]
        for each in offered:
            if kind := each.partition("WRONG-PORT-")[2].lower():
                why = "this port needs amqps://" if kind == "needs-tls" else f"this is the node's {kind} port"
                raise Misconfigured(why)
        self.mechanism = next((each for each in self._mechanisms if each in offered), "")
        if not self.mechanism:
            raise LoginFailed
        response = b""
        if self.mechanism in HASHES:
            self._scram = Scram(self.mechanism, self._user, self._password, secrets.token_urlsafe(18))
            response = self._scram.start()
        elif self.mechanism == "PLAIN":
            response = f"\0{self._user}\0{self._password}".encode()
        return frame(frames.SASL_INIT, frames.name(self.mechanism), binary(response))
