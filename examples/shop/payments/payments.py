"""Charges each order at the bank, records the payment, and publishes the paid order."""

import json
import os
from dataclasses import asdict, dataclass
from urllib.request import Request, urlopen

import oncemq.sql
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

service = oncemq.sql.Service("payments", os.environ["BROKER_URL"], os.environ["DATABASE_URL"], tracing=True)


@dataclass
class Order:
    """The JSON that the order API sends."""

    id: str
    customer: str
    cents: int
    note: str = ""


class Base(DeclarativeBase):
    """Collects the tables."""


class Payment(Base):
    """Its id is not unique, so that a ledger would show a repeat."""

    __tablename__ = "payments"
    seq: Mapped[int] = mapped_column(primary_key=True)
    id: Mapped[str]
    customer: Mapped[str]
    cents: Mapped[int]


def charge(order: Order) -> None:
    """Raise unless the bank has charged the order. By the key, it does that once, however often it is asked."""
    headers = {"Content-Type": "application/json", "Idempotency-Key": order.id}
    request = Request(os.environ["BANK_URL"], json.dumps(asdict(order)).encode(), headers)
    urlopen(request, timeout=5).close()


@service.handle("payments", concurrency=8)
def pay(db: Session, order: Order) -> None:
    """The row and the event commit together, once."""
    charge(order)
    db.add(Payment(id=order.id, customer=order.customer, cents=order.cents))
    service.send(db, "topic://paid", order, group_id=order.customer)


def migrate() -> None:
    """Stand in for a migration tool."""
    with service.transaction() as db:
        Base.metadata.create_all(db.connection())


if __name__ == "__main__":
    trace.set_tracer_provider(TracerProvider())  # give it an exporter to see the traces
    migrate()
    service.run()
