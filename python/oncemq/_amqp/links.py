"""The state of links and deliveries (AMQP 1.0, section 2.6). Only the engine changes it."""

from collections import deque
from dataclasses import dataclass
from typing import Any

from .frames import Condition, ProtocolError, distance, expect

_MAX_MESSAGE = 1 << 30  # bytes; it only bounds what a faulty peer can cost


@dataclass(slots=True)
class Delivery:
    """A message that has arrived."""

    id: int
    tag: bytes
    settled: bool
    sections: bytes = b""


class Request:
    """A sent message that the node answers."""

    outcome: bytes | Condition | None = None
    """The refusal, the ID of a declared transaction, or no bytes for accepted. It is None until the answer."""


class Link:
    """What both kinds of link have."""

    def __init__(self, handle: int) -> None:
        self.handle = handle
        self.attached = False
        """Whether the node has accepted it. Its address, properties and max_message_size are then the node's."""
        self.address = ""
        self.properties: dict[str, Any] = {}
        self.max_message_size = 0
        self.ended: Condition | None = None
        """Why the node has refused or detached it."""
        self.closed = False
        """Whether the client has detached it."""
        self.credit = 0
        self.delivery_count = 0


class Sender(Link):
    """A link to the node."""

    def __init__(self, handle: int) -> None:
        super().__init__(handle)
        self.waiting: deque[tuple[bytes, Request]] = deque()
        """The requests that have no credit yet."""
        self.held = False
        """Whether it lacks credit because its temporary address is full."""


class Receiver(Link):
    """A link from the node. Its credit includes a message of which only a part has arrived."""

    def __init__(self, handle: int) -> None:
        super().__init__(handle)
        self.copies = False
        """Whether the node has granted the distribution-mode copy."""
        self.arrived: list[Delivery] = []
        self._partial: Delivery | None = None
        self._parts = bytearray()

    def take(self, limit: int) -> list[Delivery]:
        """Remove and return up to limit messages that have arrived."""
        taken = self.arrived[:limit]
        del self.arrived[:limit]
        return taken

    def skip_to(self, delivery_count: int) -> None:
        """Give up the credit that the node has used without messages, at the end of a drain."""
        unused = min(distance(delivery_count, self.delivery_count), self.credit) - bool(self._partial)
        if unused > 0:
            self.credit -= unused
            self.delivery_count += unused

    def add(self, transfer: list[Any], payload: bytes) -> None:
        """Process a transfer frame. Raises ProtocolError."""
        _, id, tag, _, settled, more, _, _, _, aborted = transfer[:10]
        if self.credit <= 0:
            raise ProtocolError("the node sent a message that was not asked for")
        delivery = self._partial or Delivery(expect(id, int), expect(tag, bytes), False)
        if settled:
            delivery.settled = True
        if more and not aborted:
            self._partial = delivery
            self._parts += payload
            if len(self._parts) > _MAX_MESSAGE:
                raise ProtocolError("the node sent a message of more than 1 GiB")
            return
        if self._partial:
            payload = b"".join((self._parts, payload))
            self._partial = None
            self._parts.clear()
        self.credit -= 1
        self.delivery_count += 1
        if not aborted:
            delivery.sections = payload
            self.arrived.append(delivery)
