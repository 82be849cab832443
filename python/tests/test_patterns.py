"""Batches, browsing, requests, concurrency, and what a message says about itself."""

import copy
import dataclasses
import json
import os
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from unittest import mock

import nodes
import oncemq
import proton
from oncemq._connection import Connection
from oncemq._deadline import Deadline

WAIT = 120


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1, "--memory", "256MiB")
    nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)


def bodies(messages):
    return [message.body for message in messages]


class PatternsTest(unittest.TestCase):
    def setUp(self):
        self.pool = self.enterContext(ThreadPoolExecutor())
        self.client = self.enterContext(oncemq.connect(cluster.urls))
        self.queue = self._testMethodName

    def fill(self, count):
        with self.client.transaction() as tx:
            for number in range(count):
                tx.send(self.queue, oncemq.Message(number, properties={"n": number}))

    def take(self, queue=None):
        with self.client.transaction() as tx:
            return tx.receive(queue or self.queue, timeout=WAIT)

    def dead_letter(self):
        self.client.send(self.queue, "x")
        with self.assertRaises(oncemq.Reject), self.client.transaction() as tx:
            tx.receive(self.queue)
            raise oncemq.Reject
        return self.take("DLQ." + self.queue)

    def test_timestamp_is_an_integer_unless_either_side_uses_datetimes(self):
        number = proton.timestamp(5000)
        time = datetime.fromtimestamp(5, UTC)
        converting = self.enterContext(oncemq.connect(cluster.urls, datetimes=True))
        for sent, client, want in [(number, self.client, 5000), (time, self.client, time), (number, converting, time)]:
            client.send(self.queue, oncemq.Message([sent], properties={"at": sent}))
            with client.transaction() as tx:
                for message in [*client.browse(self.queue), tx.receive(self.queue)]:
                    self.assertEqual((message.body, message.properties), ([want], {"at": want}))
                    self.assertIsInstance(message.timestamp, datetime)

    def test_received_text_message_converts_to_json(self):
        self.assertIn('"body": "x"', json.dumps(dataclasses.asdict(self.dead_letter())))

    def test_copies_of_a_received_message_do_not_share_its_default_id(self):
        for fields, different in [({}, 3), ({"id": "own"}, 1), ({"reply_to": "caller"}, 1)]:
            self.client.send(self.queue, oncemq.Message("whole", **fields))
            whole = self.take()
            self.client.send(self.queue, whole)
            self.client.send(self.queue, dataclasses.replace(whole, body="part"))
            self.assertEqual(len({whole.id, self.take().id, self.take().id}), different)

    def test_parts_of_one_transaction_are_stored_once_in_any_order(self):
        self.client.send(self.queue, "whole", duplicate_id="d")
        parts = self.queue + ".parts"
        for letters in ("abc", "bca"):
            (whole,) = self.client.browse(self.queue)
            for attempt, end in [("xy", oncemq.Transaction.rollback), (letters, oncemq.Transaction.commit)]:
                tx = self.client.transaction()
                for letter in attempt:
                    part = copy.deepcopy(whole)
                    part.body = letter
                    tx.send(parts, part)
                end(tx)
        stored = list(self.client.browse(parts))
        self.assertEqual((bodies(stored), stored[0].duplicate_id), (["a", "b", "c"], "d"))

    def test_further_part_outside_a_transaction_is_refused_but_a_repeat_is_not(self):
        self.client.send(self.queue, "whole", duplicate_id="d")
        whole = self.take()
        parts = self.queue + ".parts"
        for span in range(2):
            self.client.send(parts, dataclasses.replace(whole, body="a", properties={"traceparent": span}))
        with self.assertRaisesRegex(oncemq.Reject, "in one transaction"):
            self.client.send(parts, dataclasses.replace(whole, body="b"))
        self.assertEqual([(each.body, each.duplicate_id) for each in self.client.browse(parts)], [("a", "d")])

    def test_body_may_be_nested_as_deeply_as_the_broker_allows(self):
        body = json.loads("[" * 32 + "1" + "]" * 32)
        self.client.send(self.queue, oncemq.Message(body))
        self.assertEqual(self.take().body, body)

    def test_dead_letter_goes_back_with_its_id(self):
        dead = self.dead_letter()
        self.client.send(self.queue, dead)
        self.assertEqual(self.take().id, dead.id)

    def test_worker_that_stops_while_it_attaches_logs_no_warning(self):
        def stop_first(*arguments):
            cluster.nodes[0].pause()
            self.client.stop()
            return subscribe(*arguments)

        subscribe = Connection.subscribe
        self.addCleanup(cluster.nodes[0].resume)
        with mock.patch.object(Connection, "subscribe", stop_first), self.assertNoLogs("oncemq", "WARNING"):
            self.client.consume(self.queue, lambda tx, message: None)

    def test_batch_takes_what_is_there_up_to_its_limit(self):
        self.fill(2500)
        with self.client.transaction() as tx:
            self.assertRaises(ValueError, tx.receive_batch, self.queue, 0)
            self.assertEqual(bodies(tx.receive_batch(self.queue, 3, timeout=0)), [0, 1, 2])
            self.assertEqual(bodies(tx.receive_batch(self.queue, 2)), [3, 4])
        self.assertFalse(self.take().redelivered)
        with self.client.transaction() as tx:
            self.assertEqual(bodies(tx.receive_batch(self.queue, 5000)), list(range(6, 2500)))
            self.assertEqual(tx.receive_batch(self.queue, 5, timeout=0), [])
        self.assertEqual(cluster.depth(self.queue), 0)

    def test_batch_and_browser_take_large_messages(self):
        large = os.urandom(3 << 20)
        for _ in range(6):
            self.client.send(self.queue, large)
        self.assertTrue(bodies(self.client.browse(self.queue)) == [large] * 6)
        with self.client.transaction() as tx:
            self.assertTrue(bodies(tx.receive_batch(self.queue, 10)) == [large] * 6)

    def test_browser_consumes_nothing(self):
        self.fill(250)
        self.assertEqual(next(self.client.browse(self.queue)).body, 0)
        self.assertEqual(bodies(self.client.browse(self.queue)), list(range(250)))
        self.assertEqual(bodies(self.client.browse(self.queue, selector="n > 247")), [248, 249])
        self.assertRaises(oncemq.Refused, list, self.client.browse(self.queue, selector="n =="))
        first = self.take()
        self.assertEqual((first.body, first.redelivered), (0, False))

    def test_each_request_gets_its_own_reply(self):
        def double(tx, request):
            tx.send(request.reply_to, oncemq.Message("stray", correlation_id="another"))
            tx.reply(request, request.body * 2)

        self.pool.submit(self.client.consume, self.queue, double, concurrency=2)
        replies = self.pool.map(lambda n: self.client.request(self.queue, str(n)), range(20))
        self.assertEqual(bodies(replies), [str(n) * 2 for n in range(20)])

    def test_request_expires_with_its_timeout(self):
        reply = self.pool.submit(self.client.request, self.queue, "x", timeout=3600)
        with self.client.transaction() as tx:
            request = tx.receive(self.queue)
            tx.reply(request, oncemq.Message(request.ttl))
        self.assertAlmostEqual(reply.result().body, 3600, delta=WAIT)

    def test_request_whose_caller_has_gone_is_still_consumed(self):
        wait = Connection.next_reply
        self.enterContext(mock.patch.object(Connection, "next_reply", lambda own, deadline: wait(own, Deadline(0))))
        with oncemq.connect(cluster.urls) as caller, self.assertRaisesRegex(oncemq.NoReply, "was stored"):
            caller.request(self.queue, oncemq.Message("x", ttl=3600))
        self.client.send(self.queue, "wants no reply")
        with self.client.transaction() as tx:
            for request in tx.receive_batch(self.queue, 2):
                tx.reply(request, "late")
                tx.send(request.reply_to or "temp-topic:gone", "late")
        self.assertEqual(cluster.depth(self.queue), 0)

    def test_separate_send_to_a_caller_that_has_gone_counts_a_failure(self):
        self.client.send(self.queue, "x")
        with self.assertRaises(oncemq.RolledBack), self.client.transaction() as tx:
            tx.receive(self.queue)
            self.client.send("temp-queue:gone", "late")
        with self.client.transaction() as tx:
            self.assertEqual(tx.receive(self.queue).delivery_count, 1)

    def test_idle_client_knows_whether_it_is_connected(self):
        own = nodes.cluster(self.addCleanup, 1)
        with oncemq.connect(own.urls) as client, self.assertLogs("oncemq"):
            self.assertTrue(client.is_connected(WAIT))
            own.nodes[0].kill()
            self.assertFalse(client.is_connected(0.1))
            own.nodes[0].start()
            self.assertTrue(client.is_connected(WAIT))
        self.assertFalse(client.is_connected())

    def test_refused_request_is_rolled_back(self):
        cluster.run("policy", "set", self.queue, "auto-create=false")
        self.assertRaisesRegex(oncemq.RolledBack, "no queue", self.client.request, self.queue, "x")

    def test_end_of_one_worker_lets_the_others_commit(self):
        def handle(tx, message):
            if message.redelivered:
                raise oncemq.RetryLater
            together.wait(WAIT)
            if threading.current_thread() is not threading.main_thread():
                raise SystemExit(5)

        together = threading.Barrier(2)
        self.fill(2)
        self.assertRaisesRegex(SystemExit, "5", self.client.consume, self.queue, handle, concurrency=2)
        self.assertEqual(cluster.depth(self.queue), 1)
        self.assertEqual(self.take().delivery_count, 0)

    def test_workers_that_would_miss_or_repeat_a_topics_messages_are_refused(self):
        cluster.run("topic", "create", self.queue)
        for address in (self.queue, "topic://" + self.queue, "/topic/" + self.queue, self.queue + ".*"):
            for options in ({}, {"prefetch": 5}, {"on_subscribed": self.fail}, {"concurrency": 2, "durable": False}):
                with self.subTest(address, **options), self.assertRaisesRegex(oncemq.Refused, "TOPIC::NAME"):
                    self.client.consume(address, print, **options)
        self.assertRaises(ValueError, self.client.consume, self.queue, print, subscription="audit", durable=False)
        self.assertRaises(ValueError, self.client.consume, self.queue, print, concurrency=0)

    def test_workers_share_a_subscription_by_its_address(self):
        cluster.run("topic", "create", self.queue)
        cluster.run("sub", "create", self.queue, "audit")
        self.client.send("topic://" + self.queue, "x")
        seen = []
        self.client.consume(self.queue + "::audit", lambda tx, m: (seen.append(m), self.client.stop()), concurrency=2)
        self.assertEqual([message.address for message in seen], [self.queue])

    def test_wildcard_subscriber_learns_the_topic(self):
        with self.client.transaction() as tx:
            self.assertIsNone(tx.receive("topic://prices.*", timeout=0))
            self.client.send("topic://prices.eu", "x")
            self.assertEqual(tx.receive("topic://prices.*", timeout=WAIT).address, "prices.eu")

    def test_batch_waits_for_its_first_message(self):
        self.client.send(self.queue, oncemq.Message("late", delay=0.3))
        with self.client.transaction() as tx:
            self.assertEqual(bodies(tx.receive_batch(self.queue, 5)), ["late"])

    def test_each_send_has_its_own_id_and_time(self):
        sent = oncemq.Message("x")
        for _ in range(2):
            self.client.send(self.queue, sent)
        first, second = self.client.browse(self.queue)
        self.assertEqual(len({first.id, second.id, sent.id}), 3)
        self.assertAlmostEqual(first.timestamp, datetime.now(UTC), delta=timedelta(hours=1))
        self.assertNotEqual(oncemq.Message("x", id="a"), oncemq.Message("x", id="b"))

    def test_dead_letter_says_why_until_it_is_retried(self):
        self.fill(1)
        with self.assertRaises(oncemq.Reject), self.client.transaction() as tx:
            self.assertIsNone(tx.receive(self.queue).dead_letter)
            raise oncemq.Reject("no such account")
        self.client.send(self.queue + ".after", "the rejection")
        why = next(self.client.browse("DLQ." + self.queue)).dead_letter
        self.assertEqual((why.reason, why.description, why.queue), ("rejected", "no such account", self.queue))
        cluster.run("dlq", "retry", "DLQ." + self.queue)
        self.assertIsNone(self.take().dead_letter)

    @nodes.long_only
    def test_body_may_have_many_values_and_many_levels(self):
        nested = 1
        for _ in range(30):
            nested = [nested]
        for body in (list(range(100_000)), nested):
            self.client.send(self.queue, oncemq.Message(body))
            self.assertTrue(self.take().body == body)

    def test_body_above_the_nodes_limit_says_so(self):
        with self.assertRaisesRegex(oncemq.RolledBack, "too large.*limit is 33,554,432"):
            self.client.send(self.queue, bytes(33 << 20))

    @nodes.long_only
    def test_transaction_above_the_nodes_limit_says_so(self):
        with self.assertRaisesRegex(oncemq.RolledBack, "rolled back: too large"), self.client.transaction() as tx:
            for _ in range(5):
                tx.send(self.queue, bytes(8 << 20))
