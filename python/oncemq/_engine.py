"""The steps that every message takes, as direct calls of Proton's C library.

Proton's Python classes build several objects for each delivery, which costs more than all the rest of a commit. A
Delivery here is a C pointer: it is valid only until it is settled or its link is freed.
"""

import itertools
from collections.abc import Iterable
from typing import NewType

import cproton as c  # type: ignore[import-untyped]
import proton
from proton import Condition, Link, Receiver, Sender, symbol

from ._errors import ConnectionLost, Failure
from ._values import Reader

Delivery = NewType("Delivery", object)

_TRANSACTIONAL_STATE = 0x34
_DECLARED = 0x33
_tags = itertools.count()


def output(transport: proton.Transport) -> bytes:
    """Return the frames for all that was done since the last call."""
    pointer = transport._impl
    parts = []
    while (size := c.pn_transport_pending(pointer)) > 0:
        parts.append(c.pn_transport_peek(pointer, size)[1])
        c.pn_transport_pop(pointer, size)
    return b"".join(parts)


def feed(transport: proton.Transport, received: bytes) -> None:
    """Process bytes from the node. The transport's condition reports an error in them."""
    pointer = transport._impl
    at = 0
    while at < len(received) and (size := c.pn_transport_capacity(pointer)) > 0:
        c.pn_transport_push(pointer, received[at : at + size])
        at += size


def intact(connection: proton.Connection, transport: proton.Transport, session: proton.Session) -> bool:
    """Return whether none of them has failed, or was closed by the node."""
    states = c.pn_connection_state(connection._impl) | c.pn_session_state(session._impl)
    return not (states & c.PN_REMOTE_CLOSED or c.pn_condition_is_set(c.pn_transport_condition(transport._impl)))


def first_ended(links: Iterable[Link]) -> Link | None:
    """Return a link that the node has closed or detached."""
    for link in links:
        pointer = link._impl
        if c.pn_link_state(pointer) & c.PN_REMOTE_CLOSED or c.pn_condition_is_set(c.pn_link_remote_condition(pointer)):
            return link
    return None


def transfer(link: Sender, sections: bytes) -> Delivery:
    """Queue a message."""
    pointer = link._impl
    delivery: Delivery = c.pn_delivery(pointer, str(next(_tags)))
    if not delivery or c.pn_link_send(pointer, sections) != len(sections):
        raise MemoryError
    c.pn_link_advance(pointer)
    return delivery


def enlist(delivery: Delivery, state: bytes) -> None:
    """Settle a delivery with the encoded fields of a transactional state. The commit reports any refusal."""
    if c.pn_data_decode(c.pn_disposition_data(c.pn_delivery_local(delivery)), state) != len(state):
        raise MemoryError
    c.pn_delivery_update(delivery, _TRANSACTIONAL_STATE)
    c.pn_delivery_settle(delivery)


def answered(delivery: Delivery) -> bool:
    """Return whether the node has given a request its outcome."""
    return bool(c.pn_delivery_remote_state(delivery))


def outcome(delivery: Delivery) -> bytes | Condition:
    """Settle an answered request. Return the refusal, the handle of a declared transaction, or no bytes."""
    state = c.pn_delivery_remote_state(delivery)
    result: bytes | Condition
    if state == c.PN_ACCEPTED:
        result = b""
    elif state == _DECLARED:
        _, encoded = c.pn_data_encode(c.pn_disposition_data(c.pn_delivery_remote(delivery)), 64)
        result = Reader(bytes(encoded)).value()[0]
    elif state == c.PN_REJECTED:
        result = _wrap(delivery).remote.condition or Condition("", "rejected")
    else:
        raise ConnectionLost("the node did not take the request")
    c.pn_delivery_settle(delivery)
    return result


def arrived(link: Receiver) -> bool:
    """Return whether take would return a message."""
    delivery = c.pn_link_current(link._impl)
    return bool(delivery) and not c.pn_delivery_partial(delivery)


def take(link: Receiver) -> tuple[Delivery, bytes] | None:
    """Return the next message, if all of it has arrived."""
    pointer = link._impl
    delivery = c.pn_link_current(pointer)
    if not delivery or c.pn_delivery_partial(delivery):
        return None
    _, sections = c.pn_link_recv(pointer, c.pn_delivery_pending(delivery))
    c.pn_link_advance(pointer)
    return delivery, bytes(sections or b"")


def message_key(delivery: Delivery) -> bytes:
    """Return the part of the delivery-tag that names the queue and the message."""
    try:
        tag: bytes = c.pn_delivery_tag(delivery).encode(errors="surrogateescape")
    except UnicodeDecodeError as error:  # Proton takes every tag for text
        tag = error.object
    return tag[:16]


def settle(delivery: Delivery) -> None:
    """Forget a delivery that needs no outcome."""
    c.pn_delivery_settle(delivery)


def give_back(delivery: Delivery, failure: Failure | None) -> None:
    """Settle a delivery outside a transaction, so that it returns to its queue or becomes a dead letter."""
    wrapped = _wrap(delivery)
    if failure is None:
        wrapped.update(proton.Delivery.RELEASED)
    elif failure.final:
        wrapped.local.condition = Condition("oncemq:rejected", _shorten(failure.text))
        wrapped.update(proton.Delivery.REJECTED)
    else:
        wrapped.local.failed = True
        wrapped.local.annotations = {symbol("x-opt-oncemq-last-error"): _shorten(failure.text)}
        wrapped.update(proton.Delivery.MODIFIED)
    wrapped.settle()


def _wrap(delivery: Delivery) -> proton.Delivery:
    return proton.Delivery(delivery)  # type: ignore[no-untyped-call]


def _shorten(text: str) -> str:
    return text.encode(errors="replace")[:1000].decode(errors="ignore")
