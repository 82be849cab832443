"""How a service's handler and the worker that has its message work together."""

import math
from collections.abc import Callable

from .._errors import Error
from .._message import Message
from .._pool import Pool
from .._retry import attempt_of
from .._running import Call, Running
from ._attempt import Borrow
from ._service_guard import Guard
from ._service_work import Handler

_BLOCKED = (
    "all handlers hang, because the event loop is blocked past a time limit, so their messages go back: "
    "await each slow call, or run it in asyncio.to_thread"
)


async def run_call(
    handler: Handler,
    borrow: Borrow,
    message: Message,
    call: Call,
    running: Running,
    broker: Pool,
    is_stopped: Callable[[], bool],
) -> None:
    """Handle a delivery. The worker takes it away if the handler outlasts its transaction."""
    # The work of a lost message is still of use, because its redelivery waits for the inbox's row.
    call.has_own_limit = True
    call.time_up = math.inf

    def follow(guard: Guard) -> None:
        call.overrun = guard.overrun
        guard.when_ignored = leave_blocked_loop

    def leave_blocked_loop() -> None:
        if not call.taken_for:  # no worker can run, but the heartbeats' thread would keep all their messages
            broker.cut()
            running.report(Error(_BLOCKED))

    async def ask_ahead(_: object) -> None:
        call.ask_ahead()

    await handler.handle(borrow, message, attempt_of(call.subject.tag), is_stopped, follow, ask_ahead)
