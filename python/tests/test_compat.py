"""ONCEMQ_COMPAT=0.5 gives a program the behaviour of v0.5.0."""

import contextlib
import dataclasses
import os
import sqlite3
import unittest
from unittest import mock

import nodes
import oncemq.sql

WAIT = 120


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)


class CompatTest(unittest.TestCase):
    def setUp(self):
        self.enterContext(mock.patch.dict(os.environ, ONCEMQ_COMPAT="0.5"))
        self.client = self.enterContext(oncemq.connect(cluster.urls))
        self.name = self._testMethodName

    def take(self, address):
        with self.client.transaction() as tx:
            return tx.receive(address, timeout=0)

    def received_parts(self):
        self.client.send(self.name, "whole", duplicate_id="order-1")
        whole = self.take(self.name)
        return [dataclasses.replace(whole, body=body) for body in "abc"]

    def test_parts_keep_the_received_id_in_one_transaction_or_in_several(self):
        first, second, third = self.received_parts()
        with self.client.transaction() as tx:
            tx.send("parts", first)
            tx.send("parts", second)
        self.client.send("parts", third)
        self.assertEqual([(each.body, each.duplicate_id) for each in self.client.browse("parts")], [("a", "order-1")])

    def test_outbox_takes_parts_with_the_received_id(self):
        db = self.enterContext(contextlib.closing(sqlite3.connect(":memory:")))
        outbox = oncemq.sql.Outbox()
        outbox.create_table(db)
        for part in self.received_parts():
            outbox.add(db, "parts", part)
        rows = db.execute("SELECT message FROM oncemq_outbox")
        self.assertEqual([b"order-1" in message for (message,) in rows], [True] * 3)

    def test_subscription_ends_with_its_transaction(self):
        topic = "topic://" + self.name
        self.assertIsNone(self.take(topic))
        self.client.send(topic, "between")
        with self.client.transaction() as tx:
            self.assertIsNone(tx.receive(topic, timeout=0))
            self.client.send(topic, "during")
            self.assertEqual(tx.receive(topic, timeout=WAIT).body, "during")

    def test_outcome_outlasts_a_clean_close(self):
        with oncemq.connect(cluster.urls) as other, other.transaction() as tx:
            tx.send(self.name, "x")
        self.assertIs(self.client.resolve(tx.id), oncemq.Outcome.COMMITTED)

    def failures_after_wrapped_outage(self):
        self.client.send(self.name, "x")
        with self.assertRaises(RuntimeError), self.client.transaction() as tx:
            tx.receive(self.name)
            raise RuntimeError from oncemq.Unavailable()
        return self.take(self.name).delivery_count

    def test_cause_of_an_exception_decides_whether_it_counts(self):
        self.assertEqual(self.failures_after_wrapped_outage(), 0)

    def test_unknown_value_gets_one_warning_and_has_no_effect(self):
        os.environ["ONCEMQ_COMPAT"] = "v0.5"
        with self.assertLogs("oncemq", "WARNING") as logs:
            self.assertEqual(self.failures_after_wrapped_outage(), 1)
        self.assertEqual(logs.output, ["WARNING:oncemq:ONCEMQ_COMPAT has no effect: its value must be 0.5 or 0.6"])
