"""Stores one message to the queue "out" on each of many connections. The arguments are a function, a URL, a count."""

import asyncio
import os
import sys
import unittest

import nodes
import oncemq
import oncemq.aio

WAIT = 120


def send(url):
    with oncemq.connect(url, timeout=WAIT) as client:
        client.send("out", "m")


def transact(url):
    with oncemq.connect(url, timeout=WAIT) as client, client.transaction() as tx:
        tx.send("out", "m")


def send_async(url):
    async def main():
        async with oncemq.aio.connect(url, timeout=WAIT) as client:
            await client.send("out", "m")

    asyncio.run(main())


def consume(url):
    def handle(tx, message):
        tx.send("out", message.body)
        client.stop()

    with oncemq.connect(url, timeout=WAIT) as client:
        client.send("in", "m")
        client.consume("in", handle)


def crash(url):
    client = oncemq.connect(url, timeout=WAIT)
    with client.transaction() as tx:
        tx.send("out", "m")
    print(tx.id, flush=True)
    os._exit(0)


nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)
for _ in range(int(sys.argv[3])):
    globals()[sys.argv[1]](sys.argv[2])
