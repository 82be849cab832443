"""One connection with one session (AMQP 1.0, sections 2.4 to 2.7)."""

import itertools
from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any

from .._errors import FORCED, FULL, ConnectionLost, Refused
from .._values import MALFORMED, NULL, Writer, string
from ..types import Array, symbol
from . import frames
from .frames import FALSE, TRUE, Condition, FrameReader, ProtocolError, condition, distance, expect, frame, uint, unpack
from .links import Delivery, Link, Receiver, Request, Sender
from .sasl import Login

_WINDOW = uint(2**31 - 1)  # credit limits what arrives, and each grant of credit renews this
_SMALLEST_FRAME = 512
_TRANSFER_OVERHEAD = 64  # the most bytes of a transfer frame without its state and payload
_PRESETTLED = b"\x50\x01"
_NO_SOURCE = frames.composite(frames.SOURCE)
_NO_TARGET = frames.composite(frames.TARGET)


class Engine:
    """Turns calls into bytes for output, and the bytes given to feed into the state of its links and requests.

    Frames leave in the order of the calls, so a commit never overtakes its work. The exceptions are a request that
    waits for credit, and close.
    """

    def __init__(self, login: Login, opening: bytes) -> None:
        """opening is the open frame, which follows the login."""
        self.begun = False
        """Whether the node has opened the connection and the session. Links may be attached from then on."""
        self.ended: Condition | None = None
        """Why the node has ended either."""
        self.idle_timeout = 0.0
        """The seconds within which the node wants a frame, or 0."""
        self.properties: Mapping[str, Any] = {}
        """Those of the node's open frame."""
        self.takes_reports = False
        """Whether the node takes the reports of relays."""
        self._login = login
        self._opening = opening
        self._reader = FrameReader()
        self._output = [frames.SASL_HEADER]
        self._blocked: deque[tuple[bytes, bool]] = deque()  # frames behind a full window; True marks a transfer
        self._closed = False
        self._max_frame = _SMALLEST_FRAME
        self._max_handle = 0
        self._handles: set[int] = set()
        self._attaching: dict[str, Link] = {}  # by name
        self._links: dict[int, Link] = {}  # by the node's handle
        self._requests: dict[int, Request] = {}  # by delivery ID
        self._next_delivery = 0
        self._next_incoming = 0  # this and the next three count transfer frames
        self._next_outgoing = 0
        self._written = 0
        self._window = 0

    def output(self) -> bytes:
        """Return the whole frames that are ready to be written, once."""
        ready = b"".join(self._output)
        self._output.clear()
        return ready

    def attach_sender(self, name: str, target: bytes) -> Sender:
        """Attach a link to an encoded target. Raises Refused if the node allows no more links."""
        link = Sender(self._new_handle())
        self._attach(name, link, FALSE, NULL, NULL, _NO_SOURCE, target, NULL, NULL, uint(0))
        return link

    def attach_receiver(
        self, name: str, source: bytes, properties: Mapping[str, object], presettled: bool = False
    ) -> Receiver:
        """Attach a link from an encoded source. Raises Refused if the node allows no more links."""
        link = Receiver(self._new_handle())
        mode = _PRESETTLED if presettled else NULL
        self._attach(name, link, TRUE, mode, NULL, source, _NO_TARGET, *[NULL] * 6, symbol_map(properties))
        return link

    def _new_handle(self) -> int:
        handle = next(itertools.filterfalse(self._handles.__contains__, itertools.count()))
        if handle > self._max_handle:
            raise Refused(f"too many addresses at once: the node allows {handle:,} links ({FULL})", FULL)
        self._handles.add(handle)
        return handle

    def _attach(self, name: str, link: Link, *rest: bytes) -> None:
        self._attaching[name] = link
        self._queue(frame(frames.ATTACH, string(name), uint(link.handle), *rest))

    def detach(self, link: Link) -> None:
        """Close a link, which must not be used again."""
        link.closed = True
        self._queue(frame(frames.DETACH, uint(link.handle), TRUE))
        if link.ended:
            self._handles.discard(link.handle)

    def ask_for(self, link: Receiver, count: int, drain: bool = False) -> None:
        """Raise the credit so that count messages have arrived or may come.

        With drain, the node sends the messages that are available now, and uses up the rest of the credit.
        """
        missing = count - len(link.arrived)
        if missing > link.credit or drain and link.credit:
            link.credit = max(link.credit, missing)
            session = (uint(self._next_incoming), _WINDOW, uint(self._next_outgoing), _WINDOW)
            seen = uint(link.delivery_count) if link.attached else NULL
            mode = TRUE if drain else FALSE
            self._queue(frame(frames.FLOW, *session, uint(link.handle), seen, uint(link.credit), NULL, mode))

    def send(self, link: Sender, sections: bytes, state: bytes) -> None:
        """Transfer a settled message with an encoded state. The link must have credit."""
        self._transfer(link, sections, TRUE, state)

    def request(self, link: Sender, sections: bytes) -> Request:
        """Transfer a message that the node must answer, as soon as the link has credit."""
        request = Request()
        link.waiting.append((sections, request))
        self._send_waiting(link)
        return request

    def _send_waiting(self, link: Sender) -> None:
        while link.waiting and link.credit > 0 and not link.closed:
            sections, request = link.waiting.popleft()
            self._requests[self._next_delivery] = request
            self._transfer(link, sections, FALSE, NULL)

    def _transfer(self, link: Sender, sections: bytes, settled: bytes, state: bytes) -> None:
        id = self._next_delivery
        self._next_delivery = (id + 1) & 0xFFFFFFFF
        link.credit -= 1
        link.delivery_count += 1
        size = self._max_frame - _TRANSFER_OVERHEAD - len(state)
        at = 0
        while len(sections) - at > size:
            self._queue(frames.transfer(link.handle, id, settled + TRUE, state, sections[at : at + size]), True)
            at += size
        self._queue(frames.transfer(link.handle, id, settled + FALSE, state, sections[at:]), True)

    def settle(self, ids: Iterable[int], state: bytes) -> None:
        """Settle deliveries with an encoded state. Consecutive ones share a frame."""
        ranges: list[list[int]] = []
        for id in ids:
            if ranges and ranges[-1][1] + 1 == id:
                ranges[-1][1] = id
            else:
                ranges.append([id, id])
        for first, last in ranges:
            self._queue(frame(frames.DISPOSITION, TRUE, uint(first), uint(last), TRUE, state))

    def forget(self, deliveries: Iterable[Delivery]) -> None:
        """Settle deliveries that need no outcome."""
        self.settle((each.id for each in deliveries if not each.settled), NULL)

    def close(self) -> None:
        """Close the connection. Frames that wait for the node's window are dropped."""
        if self._login.done and not self._closed:
            self._output.append(frame(frames.CLOSE))
        self._closed = True

    def _queue(self, encoded: bytes, transfer: bool = False) -> None:
        self._next_outgoing += transfer
        if self._blocked or self._closed or transfer and self._window <= 0:
            self._blocked.append((encoded, transfer))
            return
        self._output.append(encoded)
        self._window -= transfer
        self._written += transfer

    def _unblock(self) -> None:
        blocked = self._blocked
        while blocked and not self._closed and (self._window > 0 or not blocked[0][1]):
            encoded, transfer = blocked.popleft()
            self._output.append(encoded)
            self._window -= transfer
            self._written += transfer

    def feed(self, received: bytes) -> None:
        """Process bytes from the node. After ConnectionLost or LoginFailed, it must not be called again."""
        try:
            for code, values, payload in self._reader.read(received):
                if not self._login.done:
                    self._on_login(code, values)
                elif code == frames.TRANSFER:
                    self._next_incoming += 1
                    expect(self._links[values[0]], Receiver).add(values, payload)
                else:
                    _HANDLERS[code](self, values)
        except MALFORMED as error:  # such as an unknown performative, name or handle
            raise ProtocolError(f"the node sent an invalid frame: {error!r}") from None

    def _on_login(self, code: int, values: list[Any]) -> None:
        self._output.append(self._login.answer(code, values))
        if self._login.done:
            self._reader.header = frames.AMQP_HEADER
            begin = frame(frames.BEGIN, NULL, uint(self._next_outgoing), _WINDOW, _WINDOW)
            self._queue(frames.AMQP_HEADER + self._opening + begin)

    def _on_open(self, values: list[Any]) -> None:
        _, _, max_frame, _, idle_millis, _, _, offered = values[:8]
        self._max_frame = min(expect(max_frame, int, frames.MAX_FRAME), frames.MAX_FRAME)
        self.idle_timeout = expect(idle_millis, int, 0) / 1000
        self.takes_reports = isinstance(offered, Array) and "oncemq:outbox-reports" in offered
        self.properties = expect(values[9], dict, {})
        if self._max_frame < _SMALLEST_FRAME or self.idle_timeout < 0:
            raise ProtocolError("the node's frame size or idle time-out is too small")

    def _on_begin(self, values: list[Any]) -> None:
        _, next_outgoing, window, _, max_handle = values[:5]
        self._next_incoming = expect(next_outgoing, int)
        self._window = expect(window, int)
        self._max_handle = expect(max_handle, int, 2**32 - 1)
        self.begun = True

    def _on_attach(self, values: list[Any]) -> None:
        name, handle, _, _, _, source, target, _, _, delivery_count, max_size, _, _, properties = values[:14]
        link = self._attaching.pop(name)
        self._links[expect(handle, int)] = link
        terminus = source if isinstance(link, Receiver) else target
        if terminus is None:  # a detach with the reason follows
            return
        code, details = unpack(terminus)
        if isinstance(link, Receiver):
            link.delivery_count = expect(delivery_count, int, 0)
            link.copies = details[6] == "copy"
        link.address = "" if code == frames.COORDINATOR else expect(details[0], str, "")
        link.max_message_size = expect(max_size, int, 0)
        link.properties = expect(properties, dict, {})
        link.attached = True

    def _on_flow(self, values: list[Any]) -> None:
        next_incoming, window, _, _, handle, delivery_count, credit = values[:7]
        self._window = expect(window, int) - distance(self._written, expect(next_incoming, int, 0))
        self._unblock()
        if handle is None:
            return
        link = self._links[handle]
        if isinstance(link, Sender):
            link.credit = expect(credit, int, 0) - distance(link.delivery_count, expect(delivery_count, int, 0))
            link.held = expect(values[10], dict, {}).get("oncemq:held") is True
            self._send_waiting(link)
        else:
            expect(link, Receiver).skip_to(expect(delivery_count, int))

    def _on_disposition(self, values: list[Any]) -> None:
        from_receiver, first, last, settled, state = values[:5]
        if not from_receiver or state is None and not settled:
            return
        for id in self._requests_between(expect(first, int), last):
            self._requests.pop(id).outcome = _outcome(state)
            if not settled:
                self._queue(frame(frames.DISPOSITION, FALSE, uint(id), NULL, TRUE))

    def _requests_between(self, first: int, last: object) -> list[int]:
        if last is None:
            return [first] if first in self._requests else []
        span = distance(expect(last, int), first)
        return [id for id in self._requests if 0 <= distance(id, first) <= span]

    def _on_detach(self, values: list[Any]) -> None:
        link = self._links.pop(values[0])
        link.ended = condition(values[2], Condition(FORCED, "the node closed a link"))
        if link.closed:
            self._handles.discard(link.handle)

    def _on_end(self, values: list[Any]) -> None:
        self.ended = condition(values[0], Condition(FORCED, "the node ended the session"))

    def _on_close(self, values: list[Any]) -> None:
        self.ended = condition(values[0], Condition(FORCED, "the node closed the connection"))


_HANDLERS = {
    frames.OPEN: Engine._on_open,
    frames.BEGIN: Engine._on_begin,
    frames.ATTACH: Engine._on_attach,
    frames.FLOW: Engine._on_flow,
    frames.DISPOSITION: Engine._on_disposition,
    frames.DETACH: Engine._on_detach,
    frames.END: Engine._on_end,
    frames.CLOSE: Engine._on_close,
}


def _outcome(state: object) -> bytes | Condition:
    code, values = unpack(state)
    if code == frames.ACCEPTED:
        return b""
    if code == frames.DECLARED and 0 < len(id := expect(values[0], bytes)) <= 32:
        return id
    if code == frames.REJECTED:
        return condition(values[0], Condition("", "rejected"))
    raise ConnectionLost("the node did not take the request")


def symbol_map(entries: Mapping[str, object]) -> bytes:
    """Encode a map whose keys are symbols, or null if it is empty."""
    return Writer().value({symbol(key): value for key, value in entries.items()} or None)


def open_frame(
    container: str, host: str, idle_timeout: float, capability: str, properties: Mapping[str, object]
) -> bytes:
    """Return an open frame that desires the capability, and asks for a frame every idle_timeout seconds."""
    limits = (uint(frames.MAX_FRAME), NULL, uint(round(idle_timeout * 1000)))
    extensions = (NULL, frames.name(capability), symbol_map(properties))
    return frame(frames.OPEN, string(container), string(host), *limits, NULL, NULL, *extensions)
