"""Does one operation for each line of input, and prints "ready" in between: repeat.py URL OPERATION QUEUE"""

import sys

import oncemq
from oncemq import _channel

_channel.SILENCE = 3600  # a test may hold the node's answers back
url, operation, queue = sys.argv[1:]
client = oncemq.connect(url)


def handle(tx: oncemq.Transaction, message: oncemq.Message) -> None:
    input("ready\n")  # so a turn lasts from one call to the next
    tx.send("out", message.body)


if operation == "worker":
    client.consume(queue, handle)
while True:
    input("ready\n")
    with client.transaction() as transaction:
        if operation == "receive":
            transaction.receive(queue)
        for _ in range(10 if operation == "transaction" else 1):
            transaction.send("out", "x")
