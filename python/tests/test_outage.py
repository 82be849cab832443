"""A worker outlasts an outage that begins between two messages."""

import itertools
import unittest
from unittest import mock

import nodes
import oncemq
from oncemq._errors import FULL
from oncemq._transaction_state import TransactionState


class OutageTest(unittest.TestCase):
    def setUp(self):
        self.cluster = nodes.cluster(self.addCleanup, 1)
        nodes.tolerate_silence(self.addCleanup, 60)

    def consume_through(self, error, prefetch=1):
        """Consume two messages, and return their bodies. The first wait for the second one ends with error."""
        client = self.enterContext(oncemq.connect(self.cluster.urls, timeout=60))
        client.send("orders", "before")
        client.send("orders", "after")
        receive = TransactionState.receive
        calls = itertools.count(1)
        handled = []

        def fail_once(*arguments, **options):
            if next(calls) == 2:
                raise error
            return receive(*arguments, **options)

        def handle(tx, order):
            handled.append(order.body)
            if order.body == "after":
                client.stop()

        with mock.patch.object(TransactionState, "receive", fail_once):
            client.consume("orders", handle, prefetch=prefetch)
        return handled

    def test_worker_goes_on_after_no_node_answered_in_time(self):
        self.assertEqual(self.consume_through(oncemq.Unavailable("no majority")), ["before", "after"])

    def test_worker_goes_on_after_a_passing_refusal(self):
        self.assertEqual(self.consume_through(oncemq.Refused("full", FULL)), ["before", "after"])

    def test_prefetching_worker_goes_on_after_no_node_answered_in_time(self):
        self.assertEqual(self.consume_through(oncemq.Unavailable("no majority"), prefetch=10), ["before", "after"])
