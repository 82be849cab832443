"""What other clients put into a message, and Message has no attribute for.

It goes on with a received message, but not with a changed copy: a program that has unpacked the body, say, could not
remove its content encoding. An expiry time never goes on, because no program could keep its copy from expiring.
"""

import zlib
from collections.abc import Mapping
from typing import Any, NamedTuple

from ._message import Message
from ._values import Reader, Writer
from .types import symbol

_KINDS = ("x-opt-jms-msg-type", "x-opt-jms-reply-to", "x-opt-oncemq-core-type")


class Unshown(NamedTuple):
    """A message carries this as a plain tuple, whose items JSON can hold."""

    content_encoding: str = ""
    group_sequence: int = 0
    reply_to_group_id: str | None = None
    is_sequence: bool = False
    """Whether the body is an amqp-sequence, such as that of a StreamMessage."""
    kinds: str = ""
    """The annotations for the kinds of the body and of reply_to, encoded and in hexadecimal."""

    def annotations(self) -> dict[symbol, Any]:
        """Return kinds as a new dictionary."""
        return dict(Reader(bytes.fromhex(self.kinds)).value()) if self.kinds else {}


_NOTHING = Unshown()


def keep_unshown(message: Message, properties: list[Any], annotations: Mapping[str, Any], is_sequence: bool) -> None:
    """Add it to a message that is otherwise decoded. properties has all 13 fields of that section."""
    encoding, _, _, _, sequence, reply_group = properties[7:13]
    kinds = {symbol(key): annotations[key] for key in _KINDS if isinstance(annotations.get(key), int)}
    unshown = Unshown(
        content_encoding=str(encoding) if isinstance(encoding, str) and encoding.isascii() else "",
        group_sequence=int(sequence) if isinstance(sequence, int) else 0,
        reply_to_group_id=reply_group if isinstance(reply_group, str) else None,
        is_sequence=is_sequence,
        kinds=Writer().value(kinds).hex() if kinds else "",
    )
    if unshown != _NOTHING:
        message._unshown = (_checksum(message), *unshown)


def unshown_of(message: Message) -> Unshown:
    """Return what must be sent with the message."""
    if not message._unshown or message._unshown[0] != _checksum(message):
        return _NOTHING
    return Unshown(*message._unshown[1:])


def _checksum(message: Message) -> int:
    body = message.body if isinstance(message.body, bytes) else repr(message.body).encode()
    described = (isinstance(message.body, bytes), message.content_type, message.reply_to, message.group_id)
    return zlib.crc32(body, zlib.crc32(repr(described).encode()))
