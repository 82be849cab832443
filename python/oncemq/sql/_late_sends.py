"""The warning for a handler whose sends may depend on whether its message was new."""

from .._delivery import delivery_of
from .._message import Message
from .._pool import log


class LateSends:
    """Warns once of a send in the broker's transaction that follows the result of handle or record.

    Such a send is right if the handler also makes it for a repeat. That cannot be seen from here, so it is not refused.
    """

    def __init__(self, consumer: str) -> None:
        self._consumer = consumer
        self._warned = False

    def watch(self, message: Message) -> None:
        """Note that the handler of the message is about to learn the result."""
        if delivery := delivery_of(message):
            delivery.tx_sends.on_send = self._warn

    def _warn(self) -> None:
        if self._warned:
            return
        self._warned = True
        log.warning(
            "a handler sends after handle or record of the inbox %r: it must also send if the result is False, "
            "because the broker's transaction can fail after the database's; or send through an outbox",
            self._consumer,
        )
