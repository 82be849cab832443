"""The links and transactions of one connection to one node."""

import contextlib
import logging
import math
import time
import uuid
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any, NamedTuple, Self

from ._amqp import terms
from ._amqp.frames import Condition
from ._amqp.links import Link, Receiver, Request, Sender
from ._channel import Channel, refused
from ._deadline import POLL, Deadline
from ._errors import (
    FULL,
    GONE,
    HELD_BACK,
    ConnectionLost,
    Failure,
    IsTopic,
    Overdue,
    Refused,
    RolledBack,
    is_lasting,
    is_temporary_gone,
)
from ._heartbeats import heartbeats
from ._message import Message
from ._sections import command, decode, question
from ._settings import Node, Settings
from ._source import Source
from ._values import NULL, binary, fields, string
from .types import symbol

_NAMES = "$oncemq.tx"
_WORKS_AHEAD = "oncemq:works-ahead"
_SETTLE_TIMEOUT = "oncemq:settle-timeout"
_CACHED_SENDERS = 64
_LONGEST_ADDRESS = 4096  # characters; no valid one comes near, and an attach above the frame size ends the connection
_KEY = 16  # the bytes at the start of a delivery-tag that name the queue and the message
_REPORT_FULL = 1.0  # seconds after which a wait for a full address is logged
_REPLY_WAIT = 2.0  # seconds for which a worker waits for a full reply address
_SETTLE_MARGIN = 2.0  # seconds before a settle-timeout at which that wait ends

_ON_ROLLBACK = symbol("x-opt-oncemq-on-rollback")
_DECLARE = command(b"\0\x53\x31" + fields(NULL))
# These two end with the descriptor of a discharge, so its fields must follow.
_COMMIT = command(b"\0\x53\x32", {_ON_ROLLBACK: "by-cause"})
_ROLLBACK = command(b"\0\x53\x32", {_ON_ROLLBACK: "release"})


class Send(NamedTuple):
    """An encoded message and its address."""

    address: str
    sections: bytes
    reply: bool = False
    """Whether to drop it if the address is gone. Otherwise its request would come back for ever."""
    hurried: bool = False
    """Whether the commit fails with HELD_BACK after a moment, instead of waiting for a full address."""


@dataclass(eq=False, slots=True)
class Received:
    """Stands for one delivery outside its connection."""

    key: bytes
    """The same for every delivery of a message."""
    settle_timeout: float
    """The queue's, in seconds, or infinity."""
    arrived: float
    """By time.monotonic."""
    tag: bytes
    is_shared: bool
    waits_in_broker: bool = False
    """Whether it has gone back with a delay."""
    expires_in: float = math.inf
    """The seconds that the message had left on arrival. It is set only for one that was received ahead."""
    reply_to: str | None = None
    is_served: bool = False
    """Whether it is a request whose worker would go on to other callers if its reply address stayed full."""

    def due_back(self) -> bool:
        """Return whether the settle-timeout is near, which would count a failure."""
        return time.monotonic() - self.arrived > max(self.settle_timeout / 2, self.settle_timeout - _SETTLE_MARGIN)


Arrival = tuple[Received, bytes]
"""A delivery and its encoded message."""
FollowUp = Callable[["Connection"], None]
"""Queues frames right behind a commit, so that they share its round trip and its log entry."""


class Connection(Channel):
    """A connection with the links that transactions need."""

    def __init__(self, node: Node, settings: Settings, log: Callable[[int, str], None]) -> None:
        super().__init__(node, settings)
        self.reply_address = ""
        """The temporary queue for replies, after open_replies."""
        self.log = log
        self._senders: dict[str, Sender] = {}
        self._receivers: dict[Source, Receiver] = {}
        self._held: dict[Received, int] = {}  # with their delivery IDs

    async def prepare(self, deadline: Deadline) -> None:
        """Attach the links that every transaction needs, and declare the first. Raises Refused."""
        self._control = self._engine.attach_sender(str(uuid.uuid4()), terms.COORDINATOR)
        self._names = self._sender(_NAMES)
        self._questions = self._sender("$oncemq.outcome")
        self._answers = self._temporary_queue("answers")
        links = [self._control, self._names, self._questions, self._answers]
        await self._await_attach(deadline, *links)
        self._links = links
        self._declare()
        self._flush()

    def _sender(self, address: str) -> Sender:
        if len(address) > _LONGEST_ADDRESS:
            raise refused(Condition("amqp:invalid-field", "an address must have 1 to 255 bytes"))
        return self._engine.attach_sender(str(uuid.uuid4()), terms.target(address))

    def _temporary_queue(self, purpose: str) -> Receiver:
        return self._engine.attach_receiver(f"{purpose}-{uuid.uuid4()}", terms.TEMPORARY_QUEUE, {}, presettled=True)

    async def _await_attach(self, deadline: Deadline, *links: Link) -> None:
        await self._wait(lambda: all(link.attached or link.ended for link in links), deadline)
        if refusal := next((link.ended for link in links if link.ended), None):
            for link in links:
                self.detach(link)
            raise refused(refusal)

    async def ping(self, deadline: Deadline) -> None:
        """Wait for an answer from the node. Raises Refused."""
        link = self._sender(_NAMES)
        await self._await_attach(deadline, link)
        self.detach(link)

    async def cluster(self) -> int:
        """Return the number of the node's cluster, or 0 if the node is too old to tell."""
        return int(self._engine.properties.get("oncemq:cluster", 0))

    def detach(self, link: Link) -> None:
        """Close a link."""
        self._engine.detach(link)
        self._flush()

    async def subscribe(self, source: Source, deadline: Deadline, request: int) -> Self:
        """Attach a receiver, unless there is one. A new one asks for request messages at once. Raises Refused."""
        if source not in self._receivers:
            link = await self.attach_receiver(source, deadline, request)
            self._links.append(link)
            self._receivers[source] = link
        return self

    async def attach_receiver(self, source: Source, deadline: Deadline, request: int) -> Receiver:
        """Return a new receiver, which the caller must detach. Raises Refused."""
        if self._settings.heartbeat_thread and not source.browse:
            heartbeats.add(self.wire)
        subscription = source.subscription or source.transient
        capabilities = ["topic", "shared", "global"] if subscription else []
        mode = "copy" if source.browse else "move" * source.queue_only
        terminus = terms.source(source.address, source.selector, bool(source.subscription), mode, capabilities)
        name = f"{subscription}|{uuid.uuid4()}"
        properties: dict[str, object] = {"oncemq:settles-at-commit": True, _WORKS_AHEAD: source.works_ahead}
        if source.handlers:
            properties["oncemq:handlers"] = source.handlers
        if source.max_bytes:
            properties["oncemq:max-bytes"] = source.max_bytes
        link = self._engine.attach_receiver(name, terminus, properties)
        self._engine.ask_for(link, request)
        await self._await_attach(deadline, link)
        if source.queue_only and link.copies:
            self.detach(link)
            raise IsTopic
        return link

    def probe(self, link: Receiver) -> None:
        """Ask a receiver of attach_receiver for one waiting message. It has no credit once the node has answered."""
        self._engine.ask_for(link, 1, drain=True)
        self._flush()

    async def await_probe(self, link: Receiver, deadline: Deadline) -> None:
        """Wait for that answer, if it is due."""
        await self._wait(lambda: link.ended or not link.credit, deadline)

    def reads(self, source: Source) -> bool:
        """Return whether the source is subscribed."""
        return source in self._receivers

    def has_lost(self, message: Received) -> bool:
        """Return whether the connection or one of its links is known to have ended, so that no commit can follow."""
        if time.monotonic() < message.arrived + POLL:  # spares fast handlers a read
            return False
        try:
            self.check()
        except ConnectionLost:
            return True
        return False

    def why_detached(self, source: Source) -> str:
        """Return why the node has closed the source's receiver, as at a settle-timeout, or else an empty string."""
        link = self._receivers.get(source)
        return link.ended.description if link and link.ended else ""

    def may_work_ahead(self, source: Source) -> bool:
        """Return whether the broker would not blame the oldest message if a later one's handler crashed or hung."""
        link = self._receivers.get(source)
        return bool(link and link.properties.get(_WORKS_AHEAD) and not link.properties.get(_SETTLE_TIMEOUT))

    def unsubscribe(self) -> None:
        """Release all messages and close all receivers. Unlike close, this would delete a durable subscription."""
        if not self._receivers:
            return
        self.give_back(list(self._held), None)
        for link in self._receivers.values():
            self._links.remove(link)
            self.detach(link)
        self._receivers.clear()

    def ask_for(self, source: Source, count: int) -> None:
        """Request messages together with the next frames, if the source is subscribed."""
        if link := self._receivers.get(source):
            self._engine.ask_for(link, count)

    def ask_now(self, source: Source, count: int) -> None:
        """Request messages at once."""
        self.ask_for(source, count)
        self._flush()

    def has_arrived(self, source: Source) -> bool:
        """Return whether a message of the source waits in the client, on a connection that seems sound."""
        try:
            self.check()
        except ConnectionLost:
            return False
        return source in self._receivers and bool(self._receivers[source].arrived)

    async def receive(
        self, source: Source, limit: int, patience: Deadline, deadline: Deadline, ahead: bool
    ) -> list[Arrival]:
        """Wait for a message of a subscribed source until patience has passed. Return up to limit that are there then.

        Unless ahead is set, the rest of the request is taken back by the deadline, so no message waits in the client.
        """
        link = self._receivers[source]
        if ahead:
            self.check()
        elif limit > 1:
            self._read_all()  # a full batch needs no drain
            await self._drain(link, limit, deadline)
        if not link.arrived:
            self._engine.ask_for(link, limit if ahead else 1)
            with contextlib.suppress(Overdue):
                await self._wait(lambda: link.arrived, patience)
            if ahead:
                self._read_all()
            else:
                await self._drain(link, limit, deadline)
        settle_timeout = (link.properties.get(_SETTLE_TIMEOUT) or math.inf) / 1000
        now = time.monotonic()
        arrivals = []
        for delivery in link.take(limit):
            received = Received(delivery.tag[:_KEY], settle_timeout, now, delivery.tag, source.shared)
            self._held[received] = delivery.id
            arrivals.append((received, delivery.sections))
        return arrivals

    async def await_batch(self, source: Source, limit: int, seconds: float, patience: Deadline) -> None:
        """Ask for limit messages of a subscribed source. Wait for the first, and then some seconds for a full batch."""
        link = self._receivers[source]

        def is_full() -> bool:
            return not link.credit or sum(len(each.sections) for each in link.arrived) >= source.max_bytes

        self._engine.ask_for(link, limit)
        with contextlib.suppress(Overdue):
            await self._wait(lambda: link.arrived, patience)
            seconds = min(seconds, (link.properties.get(_SETTLE_TIMEOUT) or math.inf) / 4000)
            await self._wait(is_full, Deadline(seconds, patience.passed))

    async def browse(self, source: Source, limit: int, deadline: Deadline) -> dict[bytes, bytes]:
        """Subscribe a browser if necessary, and return up to limit more messages, by their keys. Raises Refused."""
        await self.subscribe(source, deadline, 0)
        link = self._receivers[source]
        await self._drain(link, limit, deadline)
        deliveries = link.take(limit)
        self._engine.forget(deliveries)
        return {each.tag[:_KEY]: each.sections for each in deliveries}

    async def cancel_request(self, source: Source, deadline: Deadline) -> None:
        """Take back the request for messages, and release those that have come."""
        if link := self._receivers.get(source):
            await self._drain(link, 0, deadline)
            self._engine.settle([each.id for each in link.take(len(link.arrived))], terms.RELEASED)
            self._flush()

    async def _drain(self, link: Receiver, limit: int, deadline: Deadline) -> None:
        self._engine.ask_for(link, limit, drain=True)
        await self._wait(lambda: not link.credit, deadline)

    async def _take(self, link: Receiver, deadline: Deadline) -> bytes:
        """Return the next message of a temporary queue."""
        self._engine.ask_for(link, 1)
        await self._wait(lambda: link.arrived, deadline)
        deliveries = link.take(1)
        self._engine.forget(deliveries)
        return deliveries[0].sections

    async def open_replies(self, deadline: Deadline) -> str:
        """Create the queue for replies, unless there is one, and return its address. Raises Refused."""
        if not self.reply_address:
            self._replies = self._temporary_queue("replies")
            await self._await_attach(deadline, self._replies)
            self._links.append(self._replies)
            self.reply_address = self._replies.address
        return self.reply_address

    async def next_reply(self, deadline: Deadline) -> bytes:
        """Return the next message of that queue. The connection stays usable after Overdue."""
        return await self._take(self._replies, deadline)

    def holds(self, messages: Collection[Received]) -> bool:
        """Return whether a transaction's messages, which all came over one connection, came over this one."""
        return not messages or next(iter(messages)) in self._held

    def give_back(self, messages: Collection[Received], failure: Failure | None) -> None:
        """Return messages to their queues, unless they are staged or came over another connection."""
        if ids := [self._held.pop(each) for each in messages if each in self._held]:
            self._engine.settle(ids, terms.returned(failure))
            self._flush()

    async def ask(self, properties: dict[str, Any], deadline: Deadline) -> Message:
        """Return the answer of $oncemq.outcome. Raises Refused."""
        request = self._engine.request(self._questions, question(self._answers.address, properties))
        if isinstance(refusal := await self._outcome(request, deadline), Condition):
            raise refused(refusal)
        answer = decode(await self._take(self._answers, deadline))
        if "error" in answer.properties:
            raise refused(Condition(answer.properties["error"], answer.properties["description"]))
        return answer

    async def close_token(self, token: str, deadline: Deadline) -> bool:
        """Give a transaction token back. Return False if the node refuses that, as an older one does."""
        request = self._engine.request(self._questions, question("", {"close-token": token}))
        return not isinstance(await self._outcome(request, deadline), Condition)

    async def report_blocked(self, text: str, deadline: Deadline) -> None:
        """Send a relay's report, if the node takes those. Raises Refused."""
        if self._engine.takes_reports:
            link = self._sender("$oncemq.outbox")
            await self._await_attach(deadline, link)
            await self._outcome(self._engine.request(link, command(string(text))), deadline)
            self.detach(link)

    async def stage(self, name: str, sends: list[Send], messages: Collection[Received], deadline: Deadline) -> bytes:
        """Transfer the name and work of the declared transaction. Return its encoded handle. Raises Refused."""
        links = await self._attach_senders(sends, bool(messages), deadline)
        transfers = [(links[send.address], send.sections) for send in sends if send.address in links]
        _check_sizes(transfers)
        label = command(string(f"{name}/{len(transfers) + len(messages)}"))
        declared = await self._outcome(self._declared, deadline)
        if isinstance(declared, Condition):
            self._declare()
            raise refused(declared)
        handle = binary(declared)
        state = terms.in_transaction(handle)
        hurried = any(send.hurried for send in sends)
        for link, sections in [(self._names, label), *transfers]:
            refusal = link.ended if link.credit > 0 else await self._await_credit(link, messages, hurried, deadline)
            if refusal:
                await self.roll_back(handle)
                raise refused(refusal)
            self._engine.send(link, sections, state)
        if messages:
            self._engine.settle(map(self._held.pop, messages), terms.in_transaction(handle, terms.ACCEPTED))
        return handle

    async def _attach_senders(self, sends: list[Send], consumes: bool, deadline: Deadline) -> dict[str, Sender]:
        """Return a link for each address. On the anonymous relay, one full address would block sends to all.

        It leaves out an address whose messages are dropped, so that those which the transaction consumes can go.
        """
        addresses = {send.address for send in sends}
        if len(self._senders) > _CACHED_SENDERS:
            self._evict_senders(addresses)
        links = {}
        for address in addresses:
            if address in self._senders and self._senders[address].ended:
                self.detach(self._senders.pop(address))
            if address not in self._senders:
                try:
                    link = self._sender(address)
                    await self._await_attach(deadline, link)
                except Refused as error:
                    if consumes and is_temporary_gone(error):
                        continue
                    if error.condition in GONE and all(send.reply for send in sends if send.address == address):
                        continue
                    error._address = address if is_lasting(error) else ""
                    raise
                self._senders[address] = link
            links[address] = self._senders[address]
        return links

    def _evict_senders(self, needed: set[str]) -> None:
        for address in list(self._senders):
            if len(self._senders) > _CACHED_SENDERS and address not in needed:
                self.detach(self._senders.pop(address))

    async def _await_credit(
        self, link: Sender, messages: Collection[Received], hurried: bool, deadline: Deadline
    ) -> Condition | None:
        """Return why the link can take no message, or None once it can."""
        is_reply = any(each.is_served and each.reply_to == link.address for each in messages)
        reply_by = Deadline(_REPLY_WAIT if is_reply else None)

        def must_end() -> bool:
            return deadline.passed() or link.held and reply_by.passed() or any(each.due_back() for each in messages)

        patience = Deadline(None, must_end)
        full = f"{link.address!r} or the broker is full"

        async def granted(limit: Deadline) -> bool:
            with contextlib.suppress(Overdue):
                await self._wait(lambda: link.credit > 0 or link.ended, limit)
                return True
            return False

        # Credit is often just on its way, so a slow handler's commit gets a moment even if patience has passed.
        if await granted(Deadline(POLL, deadline.passed)):
            return link.ended
        if hurried:
            return Condition(HELD_BACK, full)
        if await granted(Deadline(_REPORT_FULL, patience.passed)):
            return link.ended
        if not patience.passed():
            self.log(logging.WARNING, f"a commit has to wait: {full}")
        if await granted(patience):
            return link.ended
        if link.held:
            return Condition(FULL, f'"{link.address}" is full', full_address=link.address)
        return Condition(FULL, full)

    async def roll_back(self, handle: bytes) -> None:
        """Discard a staged transaction, and count no failure for its messages."""
        await self._outcome(self._discharge(handle, fail=True), Deadline(self._step_limit()))

    async def commit(self, handle: bytes, deadline: Deadline, then: FollowUp | None) -> None:
        """Commit a staged transaction. Raises RolledBack."""
        discharge = self._discharge(handle, fail=False)
        if then:  # not before, or the next message could overtake one that the commit returns
            then(self)
        if isinstance(refusal := await self._outcome(discharge, deadline), Condition):
            error = RolledBack(refusal.description, refusal.cause or refusal.name)
            error._full_address = refusal.full_address
            raise error

    def _declare(self) -> None:
        """Declare the next transaction ahead, which saves it a round trip. An empty one never times out."""
        self._declared = self._engine.request(self._control, _DECLARE)

    def _discharge(self, handle: bytes, fail: bool) -> Request:
        request = _ROLLBACK + fields(handle, b"\x41") if fail else _COMMIT + fields(handle, b"\x42")
        discharge = self._engine.request(self._control, request)
        self._declare()
        return discharge

    async def _outcome(self, request: Request, deadline: Deadline) -> bytes | Condition:
        while request.outcome is None:
            await self._wait(lambda: request.outcome is not None, deadline)
        return request.outcome


def _check_sizes(transfers: list[tuple[Sender, bytes]]) -> None:
    for link, sections in transfers:
        if 0 < (limit := link.max_message_size) < len(sections):
            why = f"a message is too large: it has {len(sections):,} bytes, and the node's limit is {limit:,}"
            raise refused(Condition("amqp:link:message-size-exceeded", why))
