"""What a receiver reads, and how."""

from dataclasses import dataclass, field

from ._errors import EmptyAddress


@dataclass(frozen=True)
class Source:
    """What a receiver reads."""

    address: str
    selector: str | None = None
    subscription: str | None = None
    browse: bool = False
    shared: bool = False
    """Whether several workers share the messages."""
    handlers: int = field(default=0, compare=False)
    """The number of those workers, or 0 for a plain receiver. The broker lets workers share the groups."""
    works_ahead: bool = field(default=False, compare=False)
    """Whether the receiver wants to handle messages before earlier ones are committed."""
    max_bytes: int = field(default=0, compare=False)
    """The size of the messages at which the node ends a batch, or 0 for none."""
    transient: str = ""
    """The name of a shared subscription that ends with its last receiver."""
    queue_only: bool = field(default=False, compare=False)
    """Whether subscribing to a topic raises IsTopic."""

    def __post_init__(self) -> None:
        if not self.address:
            raise EmptyAddress("the address is empty", "amqp:invalid-field")
        for name in ("address", "selector", "subscription"):
            value = getattr(self, name)
            if not isinstance(value, str | None):
                raise TypeError(f"the {name} must be text, not {type(value).__name__}")
            if value and b"\0" in value.encode():
                raise ValueError(f"the {name} {value!r} contains a NUL character")
