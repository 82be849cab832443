"""Messages."""

import os
from dataclasses import KW_ONLY, dataclass, field, fields
from datetime import datetime
from typing import Any
from uuid import UUID

_DEFAULT_ID = "ID:py-"  # JMS shows an ID unchanged only if it starts with "ID:"


@dataclass(frozen=True)
class DeadLetter:
    """Why a message left its queue."""

    reason: str
    """Such as "max-failures", "rejected" or "expired"."""
    description: str
    """The consumer's last error, or empty."""
    queue: str
    failures: int
    time: datetime


@dataclass
class Message:
    """A message. A str body is a JMS TextMessage, and a bytes body a BytesMessage.

    Any other body is an AMQP value, such as the dict of a MapMessage. Properties are str, int, float, bool, bytes,
    datetime, Decimal, UUID or None. A received message equals the one that was sent: a default ID, the timestamp, the
    address and dead_letter are not compared.
    """

    body: Any = None
    _: KW_ONLY
    properties: dict[str, Any] = field(default_factory=dict)
    duplicate_id: str | None = None
    """An address stores only the first message with this ID, and skips the others without an error.

    A received message that is sent back to an address that it has been in is stored each time.
    """
    id: str | bytes | int | UUID | None = None
    """If None, each send has a new random one. An inbox recognizes a message by it, unless it has a duplicate_id."""
    correlation_id: str | bytes | int | UUID | None = None
    reply_to: str | None = None
    subject: str | None = None
    content_type: str | None = None
    group_id: str | None = None
    priority: int = 4
    """From 0 to 9. Higher priorities are delivered first."""
    ttl: float | None = None
    """Seconds until the message expires."""
    delay: float | None = None
    """Seconds until the message is delivered. It is None in a received message."""
    timestamp: datetime | None = field(default=None, compare=False)
    """When the message was created, by its sender's clock. If None, the time of the send."""
    address: str | None = field(default=None, init=False, compare=False)
    """The topic or queue that the sender put into the message, or else the receiver's, unless that is a wildcard."""
    dead_letter: DeadLetter | None = field(default=None, init=False, compare=False)
    """Set if the broker took the message out of another queue, and no operator has moved it since."""
    delivery_count: int = field(default=0, init=False)
    """The number of earlier deliveries that failed."""
    redelivered: bool = field(default=False, init=False)
    """Whether a consumer may have seen the message before."""
    user_id: str | None = field(default=None, init=False)
    """The sender's JMSXUserID. It is only a claim, unless the address has the policy setting stamp-sender."""
    _via: str | None = field(default=None, repr=False, compare=False)
    """The broker's list of the addresses that it has been in. As a field, it survives dataclasses.replace."""
    _source: str = field(default="", repr=False, compare=False)
    """The address that it was received from."""

    def __eq__(self, other: object) -> bool:
        return self._content() == other._content() if isinstance(other, Message) else NotImplemented

    def _content(self) -> dict[str, Any]:
        content = {each.name: getattr(self, each.name) for each in fields(self) if each.compare}
        if isinstance(self.id, str) and self.id.startswith(_DEFAULT_ID):
            content["id"] = None
        return content


def as_message(message: Message | str | bytes) -> Message:
    """Return the message, or one with that body."""
    return message if isinstance(message, Message) else Message(message)


def new_id() -> str:
    """Return a random message ID."""
    return _DEFAULT_ID + os.urandom(16).hex()
