"""The client's side of SCRAM, without channel binding (RFC 5802 and RFC 7677)."""

import base64
import functools
import hashlib
import hmac
import re
import stringprep
import unicodedata

from .frames import ProtocolError

HASHES = {"SCRAM-SHA-512": "sha512", "SCRAM-SHA-256": "sha256"}
"""The mechanisms, strongest first."""

_ITERATIONS = range(4096, 1_000_001)  # fewer make guessing cheap, and more would let a peer stall the client
_CHALLENGE = re.compile(rb"r=([^,]+),s=([^,]+),i=([0-9]{1,10})(?:,.*)?")

# A client opens many connections, and each derivation takes tens of milliseconds.
_derive = functools.lru_cache(maxsize=16)(hashlib.pbkdf2_hmac)


class Scram:
    """One exchange. Its methods raise ProtocolError."""

    def __init__(self, mechanism: str, user: str, password: str, nonce: str) -> None:
        self.verified = False
        """Whether the node has proved that it has the password's keys."""
        self._hash = HASHES[mechanism]
        self._password = _normalize(password)
        self._nonce = nonce.encode()
        self._first = b"n=%b,r=%b" % (_normalize(user).replace(b"=", b"=3D").replace(b",", b"=2C"), self._nonce)
        self._expected = b""

    def start(self) -> bytes:
        """Return the initial response."""
        return b"n,," + self._first

    def answer(self, challenge: bytes) -> bytes:
        """Return the response to the node's salt, or to its proof."""
        if self._expected:
            self.verify(challenge)
            return b""
        found = _CHALLENGE.fullmatch(challenge)
        if not found or not found[1].startswith(self._nonce) or found[1] == self._nonce:
            raise ProtocolError("the node's SCRAM challenge is malformed, or is for another login")
        if int(found[3]) not in _ITERATIONS:
            raise ProtocolError(f"the node asks for {int(found[3]):,} iterations of SCRAM: want 4,096 to 1,000,000")
        salted = _derive(self._hash, self._password, base64.b64decode(found[2], validate=True), int(found[3]))
        final = b"c=biws,r=" + found[1]
        transcript = b",".join((self._first, challenge, final))
        client_key = hmac.digest(salted, b"Client Key", self._hash)
        server_key = hmac.digest(salted, b"Server Key", self._hash)
        signature = hmac.digest(hashlib.new(self._hash, client_key).digest(), transcript, self._hash)
        self._expected = b"v=" + base64.b64encode(hmac.digest(server_key, transcript, self._hash))
        return final + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(client_key, signature, strict=True)))

    def verify(self, proof: bytes) -> None:
        """Check the node's last message."""
        if not self._expected or not hmac.compare_digest(proof.partition(b",")[0], self._expected):
            raise ProtocolError("the node has not proved that it knows the password")
        self.verified = True


def _normalize(text: str) -> bytes:
    """Map text as SASLprep does (RFC 4013). No account has a prohibited character, so those need no check."""
    kept = (" " if stringprep.in_table_c12(each) else each for each in text if not stringprep.in_table_b1(each))
    return unicodedata.normalize("NFKC", "".join(kept)).encode()
