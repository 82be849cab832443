"""When a message is tried again."""

from ._deadline import back_off

LONGEST_PAUSE = 5.0
"""The most seconds that a worker chooses to wait."""
REMEMBERED = 1000
"""How many failed messages a worker keeps track of."""

# A delivery-tag has the message's key, the number of the attempt, and from newer nodes a byte of flags.
_ATTEMPT = slice(16, 20)
_FLAGS = slice(20, 21)
_RETRY_TIMES = 1
_SERIAL = 2
_UNORDERED = 4


def attempt_of(tag: bytes) -> int:
    """Return the number of a delivery, from 1."""
    return int.from_bytes(tag[_ATTEMPT])


def serial_attempt(tag: bytes) -> int:
    """Return the number of a delivery, from 1, if its message is in a serial group. Otherwise return 0."""
    return attempt_of(tag) if int.from_bytes(tag[_FLAGS]) & _SERIAL else 0


def may_be_passed(tag: bytes) -> bool:
    """Return whether a message can wait in the broker without changing an order that several workers keep."""
    return bool(int.from_bytes(tag[_FLAGS]) & (_SERIAL | _UNORDERED))


def broker_delay(tag: bytes, named: float) -> float:
    """Return the seconds for which the broker is to keep a message whose handler has named that delay, or 0 for none.

    The result is 0 if the broker cannot wait, or if a pause that nobody has asked for would change the order.
    """
    if named and int.from_bytes(tag[_FLAGS]) & _RETRY_TIMES:
        return named
    attempt = serial_attempt(tag)
    return back_off(attempt, LONGEST_PAUSE) if attempt else 0
