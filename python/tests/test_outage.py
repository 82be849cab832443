"""A worker outlasts an outage that begins between two messages."""

import asyncio
import itertools
import unittest
from unittest import mock

import nodes
import oncemq.aio
from oncemq._errors import FULL
from oncemq._transaction_state import TransactionState


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    nodes.tolerate_silence(unittest.addModuleCleanup, 60)


class BlockingTest(unittest.TestCase):
    def consume_through(self, error, prefetch=1):
        """Consume two messages, and return their bodies. The first wait for the second one ends with error."""
        client = self.enterContext(oncemq.connect(cluster.urls, timeout=60))
        client.send(self.id(), "before")
        client.send(self.id(), "after")
        receive = TransactionState.receive
        calls = itertools.count(1)
        handled = []

        def fail_once(*arguments, **options):
            if next(calls) == 2:
                raise error
            return receive(*arguments, **options)

        def handle(consumer, order):
            handled.append(order.body)
            if order.body == "after":
                consumer.stop()

        with mock.patch.object(TransactionState, "receive", fail_once):
            self.consume(handle, prefetch)
        return handled

    def consume(self, handle, prefetch):
        with oncemq.connect(cluster.urls, timeout=60) as client:
            client.consume(self.id(), lambda tx, order: handle(client, order), prefetch=prefetch)

    def test_worker_goes_on_after_no_node_answered_in_time(self):
        self.assertEqual(self.consume_through(oncemq.Unavailable("no majority")), ["before", "after"])

    def test_worker_goes_on_after_a_passing_refusal(self):
        self.assertEqual(self.consume_through(oncemq.Refused("full", FULL)), ["before", "after"])

    def test_prefetching_worker_goes_on_after_no_node_answered_in_time(self):
        self.assertEqual(self.consume_through(oncemq.Unavailable("no majority"), prefetch=10), ["before", "after"])


class AsyncioTest(BlockingTest):
    def consume(self, handle, prefetch):
        async def handler(tx, order):
            handle(client, order)

        async def work():
            async with client:
                await client.consume(self.id(), handler, prefetch=prefetch)

        client = oncemq.aio.connect(cluster.urls, timeout=60)
        asyncio.run(work())
