"""SIGTERM for a worker that is one of several asyncio tasks.

The worker takes the signal, to finish its messages. If nothing waits for that worker, the program would live on without
it. So the signal is raised again, unless the program's main task has moved on.

The manual has promised that since v0.6.0, and asyncio has no call for it. So this module finds the main task by its
repr, and compares the lines at which it waits, through attributes that the module inspect documents.
"""

import asyncio
import contextlib
import inspect
import signal
from collections.abc import Callable, Iterator
from typing import Any

from ._deadline import POLL
from ._sigterm import StopOnSigterm, take_signal

GRACE = 5.0
"""The seconds after the last worker's end in which other tasks can finish, if the main task waits for them too."""


@contextlib.contextmanager
def stop_on_sigterm(stop: Callable[[], None]) -> Iterator[None]:
    """Make SIGTERM call stop during the block, and see to it afterwards that the signal was not in vain."""
    sigterm = StopOnSigterm(stop)
    try:
        sigterm.install()
        yield
    finally:
        sigterm.remove()
        if sigterm.signalled:
            _watch_main_task(take_signal())


def _watch_main_task(workers_left: Callable[[], bool]) -> None:
    loop = asyncio.get_running_loop()
    # Only its callback shows which task the loop was started for. With run_forever, there is none.
    main = next((task for task in asyncio.all_tasks() if "run_until_complete" in repr(task)), None)
    if main is asyncio.current_task():
        return
    before = _lines(main) if main else []

    def check() -> None:
        if not main or (before and _lines(main) == before):
            signal.raise_signal(signal.SIGTERM)
        elif not main.done():
            loop.call_later(POLL, check)  # if it runs in a loop, it comes back there

    def await_workers() -> None:
        if workers_left():
            loop.call_later(POLL, await_workers)
        else:
            loop.call_later(GRACE, check)

    await_workers()


def _lines(task: asyncio.Task[Any]) -> list[tuple[str, int]]:
    """Return the names of a task's nested coroutines, and the lines at which they wait."""
    lines = []
    awaited: object = task.get_coro()
    while inspect.iscoroutine(awaited) and awaited.cr_frame:
        lines.append((awaited.__qualname__, awaited.cr_frame.f_lineno))
        awaited = awaited.cr_await
    return lines
