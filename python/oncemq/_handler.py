"""Recognizing handlers that cannot do their work. They would consume or fail every message of a queue."""

import contextlib
import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator

NOT_ASYNC = object()
"""Stands for the result of a handler that should have returned an awaitable."""

_GENERATORS = (inspect.isgeneratorfunction, inspect.isasyncgenfunction)


class Fatal(TypeError):
    """A mistake in the program that every message would meet. It ends a worker or a relay, and counts no failure."""


def check_handler(handler: Callable[..., object], awaited: bool = False, arguments: str = "(tx, message)") -> None:
    """Raise TypeError if it is certain that a call with two arguments would not run the handler's body."""
    if not callable(handler):
        raise TypeError(f"the handler must be a function of {arguments}, not {type(handler).__name__}")
    for function in (handler, type(handler).__call__):
        if any(is_generator(function) for is_generator in _GENERATORS):
            raise TypeError(f"the handler is a generator: {_advice(awaited)}")
        if inspect.iscoroutinefunction(function) and not awaited:
            raise TypeError(f"the handler is an async function: {_advice(awaited)}")
    try:
        outer = inspect.signature(handler, follow_wrapped=False)
    except ValueError:
        outer = None
    try:
        if outer:
            outer.bind("tx", "message")
        # A decorator that takes *args is assumed to pass them on, perhaps with arguments of its own.
        if not outer or any(each.kind == each.VAR_POSITIONAL for each in outer.parameters.values()):
            inspect.signature(handler).bind_partial("tx", "message")
    except (TypeError, ValueError) as error:
        # ValueError is for a built-in without a signature, but also for a partial or method that nothing can call.
        if isinstance(error, TypeError) or isinstance(error.__cause__, TypeError) or inspect.ismethod(handler):
            raise TypeError(f"the handler must take the arguments {arguments}: {error}") from None


def check_result(result: object, awaited: bool = False) -> None:
    """Raise TypeError if a handler returned its work undone. Behind a lambda or decorator, only this shows it."""
    if result is None:
        return
    if result is NOT_ASYNC:
        raise TypeError(f"the handler returned nothing to await: {_advice(awaited)}")
    if isinstance(result, contextlib.ContextDecorator | contextlib.AsyncContextDecorator):
        result = getattr(result, "gen", None)  # the generator of a @contextmanager
    if isinstance(result, Coroutine):
        result.close()  # or Python would warn that it was never awaited
    if isinstance(result, Awaitable | Generator | AsyncGenerator):
        raise TypeError(f"the handler returned an object of type {type(result).__name__}: {_advice(awaited)}")


def _advice(awaited: bool) -> str:
    if awaited:
        return "it must be an async function that awaits all its work, without yield"
    return "it must do its work before it returns, without async or yield; oncemq.aio takes async handlers"
