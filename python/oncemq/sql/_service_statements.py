"""Telling a service when a statement of its transaction begins and ends."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

Listener = Callable[[bool], None]
"""Gets whether a statement begins. It refuses one by raising."""

_listeners: dict[object, Listener] = {}  # by SQLAlchemy's Connection


def report_statements(engine: Any) -> None:
    """Prepare a blocking engine for listening. Only an engine has an event for a statement that fails."""
    from sqlalchemy import event

    for name, function in ("before_cursor_execute", _begin), ("after_cursor_execute", _end), ("handle_error", _fail):
        if not event.contains(engine, name, function):
            event.listen(engine, name, function)


def _begin(connection: object, *_: object) -> None:
    _listeners.get(connection, bool)(True)


def _end(connection: object, *_: object) -> None:
    _listeners.get(connection, bool)(False)


def _fail(context: Any) -> None:
    _end(context.connection)
    if context.is_disconnect:
        _listeners.pop(context.connection, None)


def is_held(connection: Any) -> bool:
    """Return whether a Connection of listening is in its transaction, and not on its way back to the pool."""
    return connection in _listeners and connection.in_transaction() and not connection.invalidated


@contextlib.contextmanager
def listening(connection: Any, listener: Listener) -> Iterator[None]:
    """Report the statements of Django's connection, or of a Connection whose engine is prepared."""

    def wrap(execute: Callable[..., object], *arguments: object) -> object:
        listener(True)
        try:
            return execute(*arguments)
        finally:
            listener(False)

    wrappers = getattr(connection, "execute_wrappers", [])
    wrappers.append(wrap)  # execute_wrapper would remove one that the program adds for good
    _listeners[connection] = listener
    try:
        yield
    finally:
        wrappers.remove(wrap)
        _listeners.pop(connection, None)
