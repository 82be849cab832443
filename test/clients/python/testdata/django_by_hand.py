"""Django without a service. docs/reference/inbox-outbox.md creates the tables, and runs the relay."""

import oncemq.sql
from django.db import connection, transaction
from shop.models import Order, Sale

inbox = oncemq.sql.Inbox("sales")
outbox = oncemq.sql.Outbox()


@transaction.atomic
def place_order(item):
    Order.objects.create(item=item)
    outbox.add(connection, "sales", item)


def create_sale(db, message):
    Sale.objects.create(item=message.body)
    outbox.add(db, "shipping", message.body)


def run_django_worker(client):  # from a management command
    client.consume("sales", inbox.handler(lambda: connection, create_sale), concurrency=4)
