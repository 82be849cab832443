"""Turns each order into one receipt, whichever node fails: python worker.py amqp://mq1,mq2,mq3"""

import sys

import oncemq


def handle(tx: oncemq.Transaction, order: oncemq.Message) -> None:
    tx.send("receipts", f"paid: {order.body}")
    try:
        tx.commit()  # consumes the order and sends the receipt, or does neither
        print("committed", order.body, flush=True)
    except oncemq.RolledBack:
        print("rolled back", order.body, flush=True)  # the order will come again


with oncemq.connect(sys.argv[1] if len(sys.argv) > 1 else "amqp://127.0.0.1") as client:
    client.consume("orders", handle)  # until SIGTERM
