"""Does the work of promotions.py with a service: promotions_service.py BROKER DATABASE."""

import sys

import oncemq.sql
from sqlalchemy import text
from sqlalchemy.orm import Session

NAME = "python_service"
service = oncemq.sql.Service(
    NAME, sys.argv[1], sys.argv[2], inbox_table=NAME + ".inbox", outbox_table=NAME + ".outbox", silence=120
)


@service.handle("orders." + NAME, concurrency=2)
def book(db: Session, order: oncemq.Message) -> None:
    receipt = db.scalar(text("SELECT book(:id)"), {"id": order.body})
    service.send(db, "receipts." + NAME, oncemq.Message(receipt))


service.run()
