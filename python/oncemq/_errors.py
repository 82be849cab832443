"""The package's exceptions."""

UNAUTHORIZED = "amqp:unauthorized-access"
FULL = "amqp:resource-limit-exceeded"
FORCED = "amqp:connection:forced"


class Error(Exception):
    """The base of this package's exceptions. condition is the AMQP error condition of the cause, or empty."""

    def __init__(self, description: str = "", condition: str = "") -> None:
        super().__init__(description)
        self.condition = condition


class Refused(Error):
    """The login or a request was refused. Another node would refuse it too."""


class Unavailable(Error):
    """No node with a majority behind it answered in time."""


class RolledBack(Error):
    """The transaction had no effect and never will. The messages that it received are delivered again."""


class OutcomeUnknown(Error):
    """The commit may or may not have taken effect. Commit again, or pass id to Client.resolve in any process."""

    def __init__(self, description: str = "", id: str = "") -> None:
        super().__init__(description)
        self.id = id


class OutcomeExpired(OutcomeUnknown):
    """The broker has no record of the transaction any more, so asking again does not help."""


class RetryLater(Error):
    """Raised by a handler if the error is not the message's fault. No failure is counted, and consume backs off."""


class Reject(Error):
    """Raised by a handler to make the message a dead letter at once."""


class ConnectionLost(Exception):
    """The connection is unusable, and another node may do better. Applications see it only as a cause."""


class WrongPort(ConnectionLost):
    """The node's port is for another protocol, or needs TLS."""


def is_blameless(error: BaseException) -> bool:
    """Return whether the error comes from the state of the broker or the process, rather than from a message."""
    if isinstance(error, RolledBack | Refused):
        return error.condition in {UNAUTHORIZED, FULL, FORCED, "amqp:not-found", "amqp:resource-deleted"}
    return isinstance(error, RetryLater | Unavailable | OutcomeUnknown) or not isinstance(error, Exception)
