"""Wrapping the public methods of one object for a while. The object keeps its identity and its class."""

import contextlib
import functools
import inspect
from collections.abc import Callable, Coroutine
from typing import Any

from ..._waiting import block

Before = Callable[..., Coroutine[Any, Any, None]]
"""Gets the values of a call's arguments, and refuses the call by raising."""


def preceded(method: Callable[..., Any], before: Before, awaited: bool = False) -> Callable[..., Any]:
    """Return a function that calls before, and then the method. awaited says that it returns an awaitable."""

    def blocking(*arguments: object, **options: object) -> object:
        block(before, *arguments, *options.values())
        return method(*arguments, **options)

    async def asynchronous(*arguments: object, **options: object) -> object:
        await before(*arguments, *options.values())
        return await method(*arguments, **options)

    return functools.wraps(method)(asynchronous if awaited or inspect.iscoroutinefunction(method) else blocking)


def statement_text(statement: object) -> str:
    """Return a driver's argument as text, or an empty string for a composed statement."""
    if isinstance(statement, bytes | bytearray):
        return statement.decode("latin-1")
    return statement if isinstance(statement, str) else ""


class Hooks(contextlib.ExitStack):
    """Hooks that last until close."""

    def replace(self, target: object, name: str, method: Callable[..., object]) -> None:
        """Give an object a method of its own, if it can have attributes."""
        own = getattr(target, "__dict__", {})
        if name in own:
            self.callback(own.update, {name: own[name]})
        else:
            self.callback(own.pop, name, None)
        own[name] = method

    def precede(self, target: object, name: str, before: Before) -> None:
        """Call before at each call of an object's method, if it has that method."""
        if callable(method := getattr(target, name, None)):
            self.replace(target, name, preceded(method, before))
