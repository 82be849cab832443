"""Topics without a named subscription, and reply addresses that the broker refuses, in both interfaces."""

import asyncio
import contextlib
import logging
import threading
import unittest
from unittest import mock

import nodes
import oncemq.aio
from oncemq._connection import Connection
from oncemq._errors import ConnectionLost

WAIT = 120
PASSWORD = "a long password"
REFUSED = ["forbidden", "temp-topic:forbidden", "ok.*", "$oncemq.tx", "activemq.management", "x" * (2 << 20)]


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    cluster.run("user", "add", "service", "--password-file", "-", stdin=PASSWORD)
    cluster.run("grant", "set", "service", "ok.#=send,consume,create", "missing=send")
    cluster.run("policy", "set", "ok.#", "max-failures=1")
    nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)
    logging.getLogger("oncemq").addHandler(logging.NullHandler())


class BlockingTest(unittest.TestCase):
    interface = oncemq

    def setUp(self):
        self.loop = self.enterContext(asyncio.Runner())
        self.observer = self.enterContext(oncemq.connect(cluster.urls))
        self.client = self.interface.connect(cluster.urls, user="service", password=PASSWORD)
        self.addCleanup(lambda: self.finish(self.client.close()))
        self.name = "ok." + self.id()

    def finish(self, call):
        return self.loop.run(call) if asyncio.iscoroutine(call) else call

    def receive(self, tx):
        return [message.body for message in self.finish(tx.receive_batch(self.name, 10, timeout=0))]

    def take(self):
        tx = self.client.transaction()
        bodies = self.receive(tx)
        self.finish(tx.commit())
        return bodies

    def subscribe(self):
        cluster.run("topic", "create", self.name)
        self.assertEqual(self.take(), [])

    def test_topic_keeps_messages_for_the_next_transaction_on_any_connection(self):
        self.subscribe()
        for body in "abc":
            self.observer.send(self.name, body)
            other = self.client.transaction()
            self.finish(other.receive("ok.empty", timeout=0))
            self.addCleanup(lambda other=other: self.finish(other.commit()))
            self.assertEqual(self.take(), [body])

    def test_transactions_that_overlap_each_get_a_topics_message(self):
        self.subscribe()
        both = [self.client.transaction(), self.client.transaction()]
        self.assertEqual([self.receive(tx) for tx in both], [[], []])
        self.observer.send(self.name, "x")
        for tx in both:
            self.assertEqual(self.receive(tx), ["x"])
            self.finish(tx.commit())
        self.assertEqual(self.take(), [])

    def leave_unused(self):
        """Return once the client has looked for a backlog, as it does after a minute."""

        def probe(connection, link):
            oncemq._topics._UNUSED = WAIT
            real(connection, link)
            probed.set()

        real, probed = Connection.probe, threading.Event()
        with mock.patch.object(Connection, "probe", probe), mock.patch("oncemq._topics._UNUSED", 0):
            self.assertTrue(self.loop.run(asyncio.to_thread(probed.wait, WAIT)))

    def test_unused_subscription_stays_while_it_is_empty(self):
        self.subscribe()
        with self.assertNoLogs("oncemq", "WARNING"):
            self.leave_unused()
            self.assertEqual(self.take(), [])

    def test_missed_messages_fail_the_next_transaction(self):
        self.subscribe()
        for _ in range(2):
            self.observer.send(self.name, "missed")
            self.leave_unused()
            tx = self.client.transaction()
            with self.assertRaisesRegex(oncemq.RolledBack, "TOPIC::NAME"):
                self.receive(tx)
            with self.assertRaises(oncemq.RolledBack):
                self.finish(tx.commit())
        self.observer.send(self.name, "next")
        self.assertEqual(self.take(), ["next"])

    def test_open_transaction_does_not_read_across_a_gap(self):
        self.subscribe()
        tx = self.client.transaction()
        self.receive(tx)
        lost = mock.patch.object(Connection, "receive", side_effect=[ConnectionLost("reset"), []])
        with lost, self.assertRaisesRegex(oncemq.RolledBack, "may have been missed"):
            self.receive(tx)

    def ask(self, *addresses):
        for number, address in enumerate(addresses):
            self.observer.send(self.name, oncemq.Message(number, reply_to=address))

    def serve(self, refused, answer):
        def handle(tx, request):
            calls.append(request.body)
            if len(calls) > len(refused):
                self.client.stop()
            return answer(tx, request)

        calls = []
        self.ask(*refused, self.name + ".replies")
        self.finish(self.client.consume(self.name, handle))
        self.assertEqual(calls, list(range(len(refused) + 1)))
        dead = list(self.observer.browse("DLQ." + self.name))
        self.assertEqual(([each.body for each in dead], cluster.depth(self.name + ".replies")), (calls[:-1], 1))
        self.assertIn("lacks the send permission", dead[0].dead_letter.description)

    def test_refused_reply_fails_only_its_request(self):
        self.serve(REFUSED, lambda tx, request: tx.reply(request, "x"))

    def test_refused_send_to_the_reply_address_fails_only_its_request(self):
        self.serve([*REFUSED, "missing"], lambda tx, request: tx.send(request.reply_to, "x"))

    def test_refused_reply_outside_the_transaction_fails_only_its_request(self):
        self.serve([*REFUSED, "missing"], lambda tx, request: self.client.send(request.reply_to, "x"))

    def test_refused_reply_spares_the_rest_of_a_batch(self):
        self.ask(self.name + ".replies", "forbidden", "ok.*", None)
        for _ in range(3):
            tx = self.client.transaction()
            for request in self.finish(tx.receive_batch(self.name, 10, timeout=0)):
                self.finish(tx.reply(request, "x"))
            with contextlib.suppress(oncemq.RolledBack):
                self.finish(tx.commit())
        self.assertCountEqual([each.body for each in self.observer.browse("DLQ." + self.name)], [1, 2])
        self.assertEqual((cluster.depth(self.name), cluster.depth(self.name + ".replies")), (0, 1))

    def test_refusal_of_the_services_own_address_counts_no_failure(self):
        self.ask("ok.replies")
        tx = self.client.transaction()
        self.receive(tx)
        self.finish(tx.send("forbidden", "x"))
        self.assertRaises(oncemq.RolledBack, lambda: self.finish(tx.commit()))
        self.assertEqual(self.take(), [0])


class AsyncioTest(BlockingTest):
    interface = oncemq.aio
