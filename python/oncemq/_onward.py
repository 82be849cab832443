"""Sending a received message on: gathering the facts for _identity.decide, and applying its result."""

from collections.abc import Callable
from dataclasses import replace

from ._delivery import Delivery, Row, delivery_of
from ._identity import Onward, Sending, decide, digest, is_queue_of, name_of
from ._message import Message, is_default_id
from ._received import checked_id, id_of, inbox_id, place_of
from ._sections import encode


class Parts:
    """What one transaction sends of received messages.

    The parts of a message are numbered. So a repeat of the transaction has the same IDs, in whatever order it sends
    them.
    """

    def __init__(self) -> None:
        self._counts: dict[object, int] = {}
        self._added: list[tuple[list[str], int]] = []

    def add(self, address: str, message: Message) -> Message:
        """Return the message as it must be sent, so that neither the broker nor an inbox mistakes it for a repeat.

        Raises Reject for a further part that is not committed together with the first: another attempt could begin with
        another part, which would be skipped.
        """
        delivery = _delivery_if_same_id(message)
        if delivery is None:
            return message
        number = self._number(address, message, delivery)
        sending = _sending(address, message, delivery)._replace(part=number or 0, loose=number is None)
        return _apply(message, decide(sending))

    def _number(self, address: str, message: Message, delivery: Delivery) -> int | None:
        """Return the part's number, or None if another transaction has given that to another part."""
        content = content_of(address, message)
        sent = delivery.sent.setdefault(name_of(address), [])
        key = (delivery.arrival.id, message._place, name_of(address))
        number = self._counts.get(key, 0)
        if number == 0 and any(row.content != content for row in delivery.rows.get(name_of(address), ())):
            return None
        if number >= len(sent):
            sent.append(content)
            self._added.append((sent, number))
        elif sent[number] != content:
            return None
        self._counts[key] = number + 1
        return number

    def undo(self) -> None:
        """Note that the transaction has failed, so that the next one is its repeat."""
        while self._added:
            sent, number = self._added.pop()
            del sent[number:]


def content_of(address: str, message: Message) -> str:
    """Return a hash without what may differ in a repeat: a default ID, the time and the trace context."""
    properties = {key: each for key, each in message.properties.items() if key not in ("traceparent", "tracestate")}
    bare = replace(message, id=0, _created=0, _unshown=None, _invented_id=None, properties=properties)
    return digest(encode(address, bare))


def with_same_id(message: Message, id: str) -> Message:
    """If a received message keeps its ID by going on with that one, add what is needed in case it comes back."""
    delivery = delivery_of(message)
    if not delivery or id != _id(message):
        return message
    return _apply(message, decide(_sending("", message, delivery)._replace(kept=True)))


def for_outbox(
    address: str, message: Message, duplicate_id: str | None, new_id: Callable[[str, Message], str]
) -> tuple[Message, Row | None]:
    """Return the message with the duplicate ID that it has in an outbox. Raises Reject as Parts.add does.

    If that ID depends on a received one, it also returns a Row. The caller must check its rivals, and forget it unless
    it is inserted.
    """
    if duplicate_id:
        message = with_same_id(message, duplicate_id)
    elif message.duplicate_id and (delivery := _delivery_if_same_id(message)):
        content = content_of(address, message)
        loose = delivery.sent.get(name_of(address), [])[:1] not in ([], [content])
        onward = decide(_sending(address, message, delivery)._replace(outbox=True, loose=loose))
        if onward.id:
            return _apply(message, onward), Row(content, delivery.rows.setdefault(name_of(address), []))
    elif message.duplicate_id and not is_queue_of(message._source, address):
        return message, None
    # With the old ID's list of earlier addresses, the broker would also store a relay's repeats.
    return replace(message, duplicate_id=duplicate_id or new_id(address, message), _via=None), None


def field_to(address: str, message: Message) -> str:
    """Return the field to. A routed message that goes back to its queue keeps it, or an inbox would take it for new."""
    if not _delivery_if_same_id(message):
        return address
    place = place_of(message)
    is_routed = place.address not in ("", name_of(place.first), name_of(place.here), name_of(address))
    return place.address if is_routed and place.includes(address) else address


def _delivery_if_same_id(message: Message) -> Delivery | None:
    """Return the message's delivery, if it would be sent on under the ID that it was received with."""
    delivery = delivery_of(message)
    if not delivery:
        return None
    if id := checked_id(message):
        return delivery if id == delivery.arrival.id else None
    kept = message.reply_to or not is_default_id(message.id)
    return delivery if kept and inbox_id(message) and id_of(message) == delivery.arrival.message_id else None


def _id(message: Message) -> str:
    return checked_id(message) or inbox_id(message)


def _sending(address: str, message: Message, delivery: Delivery) -> Sending:
    checked = bool(checked_id(message))
    place = place_of(message)
    return Sending(_id(message), place, address, delivery.working, delivery.recorded, checked)


def _apply(message: Message, onward: Onward) -> Message:
    notes = onward.notes or message._inbox_notes
    if onward.id == _id(message):
        return replace(message, _inbox_notes=notes)
    if onward.id and checked_id(message):
        invented = onward.id if message._invented_id == _id(message) else message._invented_id
        return replace(message, _inbox_notes=notes, duplicate_id=onward.id, _invented_id=invented, _via=None)
    return replace(message, _inbox_notes=notes, _inbox_id=f"{id_of(message)} {onward.id}")
