"""One AMQP connection to one node, as blocking calls on Proton's protocol engine."""

import contextlib
import logging
import math
import re
import threading
import time
import uuid
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any, Self

import proton
from proton import Condition, Delivery, Described, Endpoint, Link, Receiver, Sender, Terminus, symbol

from ._deadline import POLL, Deadline
from ._errors import FORCED, FULL, UNAUTHORIZED, ConnectionLost, Failure, Misconfigured, Overdue, Refused, RolledBack
from ._message import Message, decode
from ._settings import Node, Settings
from ._wire import SILENCE, Wire

_TRANSACTIONAL_STATE = 0x34
_NAMES = "$oncemq.tx"
_CACHED_SENDERS = 64
_REPORT_FULL = 1.0  # seconds after which a wait for a full address is logged
_SETTLE_MARGIN = 2.0  # seconds before a settle-timeout at which that wait ends

Send = tuple[str, bytes]
"""An address and an encoded message."""


@dataclass(frozen=True)
class Source:
    """What a receiver reads."""

    address: str
    selector: str | None = None
    subscription: str | None = None

    def __post_init__(self) -> None:
        if not self.address:
            raise ValueError("the address is empty")
        for name, value in vars(self).items():
            if not isinstance(value, str | None):
                raise TypeError(f"the {name} must be text, not {type(value).__name__}")
            if value and b"\0" in value.encode():
                raise ValueError(f"the {name} {value!r} contains a NUL character")


@dataclass(frozen=True, eq=False)
class Received:
    """Stands for one delivery outside its connection."""

    key: bytes
    """The same for every delivery of a message."""
    settle_timeout: float
    """The queue's, in seconds, or infinity."""
    arrived: float
    """By time.monotonic."""

    def due_back(self) -> bool:
        """Return whether the settle-timeout is near, which would count a failure."""
        return time.monotonic() - self.arrived > max(self.settle_timeout / 2, self.settle_timeout - _SETTLE_MARGIN)


class Connection:
    """A connection with the links that transactions need. Its Proton objects never leave it or its thread.

    A method that waits raises ConnectionLost if its deadline passes, or if the connection or one of its links ends.
    The connection must then be closed. After an exception that is not this package's, it must be abandoned.
    """

    def __init__(self, node: Node, settings: Settings, log: Callable[[int, str], None]) -> None:
        """Open the socket, or raise ConnectionLost."""
        self._log = log
        self.node, self._settings = node, settings
        self._user = settings.tokens.user_name() if settings.tokens else settings.user
        self.password = settings.tokens.get() if settings.tokens else settings.password or ""
        self.closed = threading.Event()
        self._wire = Wire(node, settings.tls)
        self._amqp, self._transport = proton.Connection(), proton.Transport()
        self._session = self._amqp.session()
        self._links: list[Link] = []  # the connection is lost if one of these ends
        self._closing: list[Link] = []
        self._senders: dict[str, Sender] = {}
        self._receivers: dict[Source, Receiver] = {}
        self._held: dict[Received, Delivery] = {}
        self._greeting = b""  # the node's first bytes, which name its SASL mechanisms
        self._heard = time.monotonic()

    def log_in(self, identity: uuid.UUID, attempt: int, deadline: Deadline) -> None:
        """Log in, and end any connection with the same identity and a lower attempt. Raises Refused."""
        amqp, sasl = self._amqp, self._transport.sasl()
        amqp.container, amqp.hostname = f"oncemq-python-{identity}", self.node.host
        amqp.desired_capabilities = [symbol("oncemq:client-1")]
        hello: Any = {"product": "oncemq-python", "oncemq:nonce": identity, "oncemq:attempt": proton.uint(attempt)}
        amqp.properties = hello
        if self._user:
            amqp.user, amqp.password = self._user, self.password
            sasl.allowed_mechs("PLAIN" if self._settings.plain else "SCRAM-SHA-512 SCRAM-SHA-256 PLAIN")
        else:
            sasl.allowed_mechs("EXTERNAL ANONYMOUS")
        sasl.allow_insecure_mechs = self._wire.private or self._settings.allow_cleartext
        self._transport.idle_timeout = 2 * SILENCE / 3  # Proton announces half of it
        self._transport.bind(amqp)
        amqp.open()
        self._session.open()
        self._wait(lambda: self._session.state & Endpoint.REMOTE_ACTIVE, deadline)
        self._wire.heartbeat_interval = self._transport.remote_idle_timeout / 2 or 10

    def open(self, identity: uuid.UUID, attempt: int, deadline: Deadline) -> None:
        """Call log_in, and prepare the first transaction. Raises Refused."""
        self.log_in(identity, attempt, deadline)
        self._control = self._sender(None)
        self._control.target.type = Terminus.COORDINATOR
        self._names, self._questions = self._sender(_NAMES), self._sender("$oncemq.outcome")
        self._answers = self._session.receiver("answers")
        self._answers.source.dynamic = True
        self._answers.snd_settle_mode = Link.SND_SETTLED
        links = [self._control, self._names, self._questions, self._answers]
        self._attach(deadline, *links)
        self._links = links
        self._declare()
        self._flush()

    def _sender(self, address: str | None) -> Sender:
        link = self._session.sender(str(uuid.uuid4()))
        link.target.type = Terminus.TARGET
        if address:
            link.target.address = address
        return link

    def _attach(self, deadline: Deadline, *links: Link) -> None:
        def attached(link: Link) -> bool:
            if refusal := link.remote_condition:
                raise _refused(refusal)
            terminus = link.remote_target if link.is_sender else link.remote_source
            return bool(terminus.type != Terminus.UNSPECIFIED)

        for link in links:
            link.open()
        try:
            self._wait(lambda: all(map(attached, links)), deadline)
        except Refused:
            for link in links:
                self._detach(link)
            raise

    def _detach(self, link: Link) -> None:
        """Close a link, and free the earlier ones that the node has closed too. Proton leaks one freed sooner."""
        link.close()
        self._closing.append(link)
        self._flush()
        while self._closing and self._closing[0].state & Endpoint.REMOTE_CLOSED:
            self._closing.pop(0).free()

    def subscribe(self, source: Source, deadline: Deadline, request: bool) -> Self:
        """Attach a receiver, unless there is one. With request, it asks for its first message too. Raises Refused."""
        if source in self._receivers:
            return self
        link = self._session.receiver(f"{source.subscription or ''}|{uuid.uuid4()}")
        link.source.address = source.address
        link.properties = {symbol("oncemq:settles-at-commit"): True}
        if source.selector:
            selector = Described(symbol("apache.org:selector-filter:string"), source.selector)
            link.source.filter.put_dict({symbol("selector"): selector})
        if source.subscription:
            link.source.durability, link.source.expiry_policy = Terminus.DELIVERIES, Terminus.EXPIRE_NEVER
            capabilities: Any = proton.SymbolList(["topic", "shared", "global"])
            link.source.capabilities.put_object(capabilities.to_array())
        link.flow(int(request))
        self._attach(deadline, link)
        self._links.append(link)
        self._receivers[source] = link
        return self

    def unsubscribe(self) -> None:
        """Release all messages and close all receivers. Unlike close, this would delete a durable subscription."""
        for received in list(self._held):
            self.give_back(received, None)
        for link in self._receivers.values():
            self._links.remove(link)
            self._detach(link)
        self._receivers.clear()

    def receive(self, source: Source, patience: Deadline, deadline: Deadline) -> tuple[Received, bytes] | None:
        """Return the next message of a subscribed source, or None if it is still empty when patience has passed.

        Only one message is requested, so that none waits in the client. The deadline is for taking that request back.
        """
        link = self._receivers[source]
        with contextlib.suppress(Overdue):
            return self._hold(link, patience)
        return self._drain(link, deadline)

    def cancel_request(self, source: Source, deadline: Deadline) -> None:
        """Take back the request for a message, and release that message if it has come."""
        link = self._receivers.get(source)
        if link and link.credit and (arrival := self._drain(link, deadline)):
            self.give_back(arrival[0], None)

    def _drain(self, link: Receiver, deadline: Deadline) -> tuple[Received, bytes] | None:
        link.drain(0)  # the node answers with a message that is available now, or by using up the credit
        self._wait(lambda: link.current or not link.credit, deadline)
        link.drain_mode = False
        return self._hold(link, deadline) if link.current else None

    def _hold(self, link: Receiver, deadline: Deadline) -> tuple[Received, bytes]:
        delivery, sections = self._take(link, deadline)
        millis = (link.remote_properties or {}).get("oncemq:settle-timeout") or math.inf
        received = Received(_message_key(delivery), millis / 1000, time.monotonic())
        self._held[received] = delivery
        return received, sections

    def _take(self, link: Receiver, deadline: Deadline) -> tuple[Delivery, bytes]:
        if not link.credit:
            link.flow(1)
        delivery: Delivery = self._wait(lambda: (d := link.current) and not d.partial and d, deadline)
        sections = bytes(link.recv(delivery.pending) or b"")
        link.advance()
        return delivery, sections

    def holds(self, messages: Collection[Received]) -> bool:
        """Return whether a transaction's messages, which all came over one connection, came over this one."""
        return not messages or next(iter(messages)) in self._held

    def give_back(self, received: Received, failure: Failure | None) -> None:
        """Return a message to its queue, unless it is staged or came over another connection."""
        delivery = self._held.pop(received, None)
        if delivery is None:
            return
        if failure is None:
            delivery.update(Delivery.RELEASED)
        elif failure.final:
            delivery.local.condition = Condition("oncemq:rejected", _shorten(failure.text))
            delivery.update(Delivery.REJECTED)
        else:
            delivery.local.failed = True
            delivery.local.annotations = {symbol("x-opt-oncemq-last-error"): _shorten(failure.text)}
            delivery.update(Delivery.MODIFIED)
        delivery.settle()
        self._flush()

    def ask(self, question: dict[str, Any], deadline: Deadline) -> Message:
        """Return the answer of $oncemq.outcome. Raises Refused."""
        request = proton.Message(reply_to=self._answers.remote_source.address, properties=question)
        if refusal := self._outcome(_transfer(self._questions, request.encode()), deadline)[1]:
            raise _refused(refusal)
        delivery, sections = self._take(self._answers, deadline)
        delivery.settle()
        answer = decode(sections)
        if "error" in (fields := answer.properties):
            raise _refused(Condition(fields["error"], fields["description"]))
        return answer

    def stage(self, name: str, sends: Collection[Send], messages: Collection[Received], deadline: Deadline) -> bytes:
        """Transfer the name and work of the declared transaction. Return its handle. Raises Refused."""
        label = proton.Message(f"{name}/{len(sends) + len(messages)}").encode()
        links = self._attach_senders({address for address, _ in sends}, deadline) | {_NAMES: self._names}
        declared, refusal = self._outcome(self._declared, deadline)
        if refusal:
            self._declare()
            raise _refused(refusal)
        handle = declared[0]
        patience = Deadline(None, lambda: deadline.passed() or any(each.due_back() for each in messages))
        for address, sections in [(_NAMES, label), *sends]:
            if refusal := self._await_credit(links[address], deadline, patience):
                self.roll_back(handle)
                raise _refused(refusal)
            _enlist(_transfer(links[address], sections), [handle])
        # The commit goes over another link, and must not overtake a transfer.
        self._wait(lambda: all(not link.queued or _ended(link) for link in links.values()), deadline)
        for received in messages:
            _enlist(self._held.pop(received), [handle, Described(proton.ulong(Delivery.ACCEPTED), [])])
        return handle

    def _attach_senders(self, addresses: set[str], deadline: Deadline) -> dict[str, Sender]:
        """Return a link for each address. On the anonymous relay, one full address would block sends to all."""
        for address, link in list(self._senders.items()):
            if _ended(link) or len(self._senders) > _CACHED_SENDERS and address not in addresses:
                self._detach(self._senders.pop(address))
        for address in addresses - self._senders.keys():
            self._attach(deadline, link := self._sender(address))
            self._senders[address] = link
        return {address: self._senders[address] for address in addresses}

    def _await_credit(self, link: Sender, deadline: Deadline, patience: Deadline) -> Condition | None:
        """Return why the link can take no message, or None once it can."""
        if link.credit > 0:
            return _ended(link)
        full = f"{link.target.address!r} or the broker is full"

        def granted(limit: Deadline) -> bool:
            with contextlib.suppress(Overdue):
                return bool(self._wait(lambda: link.credit > 0 or _ended(link), limit))
            return False

        # Credit is often just on its way, so a slow handler's commit gets a moment even if patience has passed.
        if granted(Deadline(POLL, deadline.passed)) or granted(Deadline(_REPORT_FULL, patience.passed)):
            return _ended(link)
        if not patience.passed():
            self._log(logging.WARNING, f"a commit has to wait: {full}")
        return _ended(link) if granted(patience) else Condition(FULL, full)

    def roll_back(self, handle: bytes) -> None:
        """Discard a staged transaction, and count no failure for its messages."""
        self._outcome(self._discharge(handle, fail=True), Deadline(SILENCE))

    def commit(self, handle: bytes, deadline: Deadline, request: Source | None) -> None:
        """Commit a staged transaction, and ask with it for the next message of request. Raises RolledBack."""
        delivery = self._discharge(handle, fail=False)
        if request and not (link := self._receivers[request]).credit:
            # Proton would write the credit first, and the next message could overtake one that the commit returns.
            self._transport.pending()
            link.flow(1)
        if refusal := self._outcome(delivery, deadline)[1]:
            info = refusal.info if isinstance(refusal.info, dict) else {}
            raise RolledBack(str(refusal.description), str(info.get("cause", refusal.name)))

    def _declare(self) -> None:
        """Declare the next transaction ahead, which saves it a round trip. An empty one never times out."""
        self._declared = _transfer(self._control, _control("amqp:declare:list", None).encode())

    def _discharge(self, handle: bytes, fail: bool) -> Delivery:
        request = _control("amqp:discharge:list", handle, fail)
        request.annotations = {symbol("x-opt-oncemq-on-rollback"): "release" if fail else "by-cause"}
        delivery = _transfer(self._control, request.encode())
        self._declare()
        return delivery

    def _outcome(self, delivery: Delivery, deadline: Deadline) -> tuple[list[bytes], Condition | None]:
        """Wait for the answer to a request. Return the fields of its outcome, and the error if it was rejected."""
        state = self._wait(lambda: delivery.remote_state, deadline)
        if state in (Delivery.RELEASED, Delivery.MODIFIED):
            raise ConnectionLost("the node did not take the request")
        refusal = delivery.remote.condition or Condition("", "rejected") if state == Delivery.REJECTED else None
        fields = [] if refusal else [bytes(each) for each in delivery.remote.data or []]
        delivery.settle()
        return fields, refusal

    def check(self) -> None:
        """Raise ConnectionLost if the connection is known to have ended."""
        while self._pump(0):
            pass
        self._check_state()

    def keep_alive(self) -> float:
        """Send a heartbeat if one is due, and return the seconds until the next."""
        if not self._wire.until_heartbeat():
            self._flush()
        return self._wire.until_heartbeat()

    def _wait(self, ready: Callable[[], Any], deadline: Deadline) -> Any:
        """Return the first true result of ready."""
        self._heard, wait = time.monotonic(), 0.0
        while not (result := ready()):
            self._check_state()
            if wait and deadline.passed():
                raise Overdue(f"{self.node} did not answer in time")
            if not self._pump(wait) and time.monotonic() - self._heard > SILENCE:
                raise ConnectionLost(f"the node was silent for {SILENCE:g} s")
            wait = POLL
        return result

    def _flush(self) -> None:
        """Write what the engine has queued. The next wait reports a failure."""
        with contextlib.suppress(ConnectionLost):
            self._pump(0)

    def _pump(self, wait: float) -> bool:
        """Move bytes between the engine and the socket. Return whether any arrived."""
        transport, frames = self._transport, bytearray()
        while (size := transport.pending()) > 0:
            frames += transport.peek(size) or b""
            transport.pop(size)
        received = self._wire.exchange(bytes(frames), wait)
        self._greeting += received[: max(0, 512 - len(self._greeting))]
        at = 0
        while at < len(received) and (size := transport.capacity()) > 0:
            transport.push(received[at : at + size])
            at += size
        if received:
            self._heard = time.monotonic()
        return bool(received)

    def _check_state(self) -> None:
        if self._amqp.state & Endpoint.REMOTE_CLOSED:
            error = self._amqp.remote_condition or Condition(FORCED, "the node closed the connection")
            if not self._links and error.name == UNAUTHORIZED:
                raise _refused(error)
            raise ConnectionLost(error.description)
        if not self._links:
            self._check_login()
        if failure := self._transport.condition:
            raise ConnectionLost(failure.description)
        for ended in (_ended(self._session), *map(_ended, self._links)):
            if ended:
                raise ConnectionLost(ended.description)

    def _check_login(self) -> None:
        sasl, user = self._transport.sasl(), self._user
        if sasl.outcome in (None, proton.SASL.OK):
            return
        if wrong := re.search(rb"WRONG-PORT-([A-Z-]+)", self._greeting):
            kind = wrong[1].decode().lower()
            why = "this port needs amqps://" if kind == "needs-tls" else f"this is the node's {kind} port"
            raise Misconfigured(why)
        if sasl.outcome == proton.SASL.TEMP:
            raise ConnectionLost("the node cannot check logins now")
        if sasl.mech and self._settings.tokens:
            why = "the access token is not valid, or gives no role"
        elif sasl.mech:
            why = f"the user {user!r} or its password is wrong" if user else "the certificate names no user"
        elif not user:
            why = "the node needs a user and password"
        elif not sasl.allow_insecure_mechs:
            why = "a password is sent to another machine only over amqps://, or with allow_cleartext"
        elif not self._wire.private:
            why = "the node takes a password without TLS only from the addresses in its setting cleartext-networks"
        else:
            why = "the node does not offer SASL PLAIN, and SCRAM cannot be used; set sasl-plain on the nodes"
        raise Refused(f"cannot log in to {self.node}: {why}", UNAUTHORIZED)

    def close(self, wait: float) -> None:
        """Close, and wait some seconds for the node's answer. A clean close counts no failure for held messages."""
        self._amqp.close()
        self._flush()
        with contextlib.suppress(ConnectionLost, Refused):
            self._wait(lambda: not wait or self._amqp.state & Endpoint.REMOTE_CLOSED, Deadline(wait))
        self.abandon()

    def abandon(self) -> None:
        """Close the socket without writing what Proton has queued."""
        self.closed.set()
        self._wire.close()
        self._transport.unbind()


def _message_key(delivery: Delivery) -> bytes:
    """Return the part of the delivery-tag that names the queue and the message."""
    try:
        tag = delivery.tag.encode()
    except UnicodeDecodeError as error:  # Proton takes every tag for text
        tag = error.object
    return tag[:16]


def _ended(endpoint: Link | proton.Session) -> Condition | None:
    """Return why the node has ended the link or session, or None if it has not."""
    closed = endpoint.state & Endpoint.REMOTE_CLOSED
    return endpoint.remote_condition or (Condition(FORCED, "the node closed a link") if closed else None)


def _refused(error: Condition) -> Refused:
    return Refused(f"{error.description} ({error.name})", error.name)


def _control(descriptor: str, *fields: Any) -> proton.Message:
    return proton.Message(Described(symbol(descriptor), list(fields)))


def _transfer(link: Sender, sections: bytes) -> Delivery:
    delivery = link.delivery(link.delivery_tag())
    link.stream(sections)
    link.advance()
    return delivery


def _enlist(delivery: Delivery, state: list[Any]) -> None:
    """Settle a delivery within a transaction. The commit reports any refusal."""
    delivery.local.data = state
    delivery.update(_TRANSACTIONAL_STATE)
    delivery.settle()


def _shorten(text: str) -> str:
    return text.encode(errors="replace")[:1000].decode(errors="ignore")
