"""Errors that count no failure. test/guarantees/workers tests the effect of RetryAfter."""

import math
import pickle
import queue
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import nodes
import oncemq
from oncemq import RetryAfter, RetryLater
from oncemq._connection import Received
from oncemq._retry import Retries

WAIT = 120


class WaitInBrokerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = nodes.cluster(cls.addClassCleanup, 1)
        nodes.tolerate_silence(cls.addClassCleanup, 3600)

    def pass_blocked_orders(self, block, reason, grouped=True, prefetch=1):
        """Two handlers must get past four orders for which they call block, and keep the order of each group."""
        name = self._testMethodName
        self.cluster.run("queue", "create", name, "max-failures=1")
        threads = self.enterContext(ThreadPoolExecutor())
        client = self.enterContext(oncemq.connect(self.cluster.urls, timeout=WAIT))
        blocked, handled = {"a1", "b1", "c1", "d1"}, queue.Queue()
        for order in [*sorted(blocked), *["a2"] * grouped, "e1", "e2"]:
            client.send(name, oncemq.Message(order, group_id=order[0] if grouped else None))

        def handle(tx, order):
            return block(tx) if order.body in blocked else handled.put(order.body)

        with self.assertLogs("oncemq"):
            threads.submit(client.consume, name, handle, concurrency=2, prefetch=prefetch)
            self.assertCountEqual([handled.get(timeout=WAIT) for _ in range(2)], ["e1", "e2"])
            end = time.monotonic() + WAIT
            while reason not in self.cluster.run("queue", "why", name):
                self.assertLess(time.monotonic(), end)
            blocked.clear()
            later = [handled.get(timeout=WAIT) for _ in range(4 + grouped)]
        self.assertEqual([order for order in later if order[0] == "a"], ["a1", "a2"] if grouped else ["a1"])

    def test_groups_wait_with_their_prefetched_messages(self):
        self.pass_blocked_orders(lambda tx: throw(RetryLater("no such column")), "no such column", prefetch=10)

    def test_messages_without_a_group_wait_after_an_error_of_another_call(self):
        self.pass_blocked_orders(lambda tx: throw(oncemq.NoReply("no price")), "no price", grouped=False)

    def test_retry_after_is_no_warning_unlike_retry_later(self):
        client = self.enterContext(oncemq.connect(self.cluster.urls, timeout=WAIT))
        errors = [RetryLater("the bank is down"), RetryAfter(0.001, "too many requests")]
        client.send("polite", "x")
        with self.assertLogs("oncemq", "INFO") as logs:
            client.consume("polite", lambda tx, order: throw(errors.pop()) if errors else client.stop())
        self.assertIn("the bank is down", "".join(logs.output))
        self.assertNotIn("too many requests", "".join(logs.output))

    def test_groups_wait_after_a_refused_commit(self):
        self.cluster.run("queue", "create", "crowded", "max-messages=1", "when-full=refuse")
        with oncemq.connect(self.cluster.urls, timeout=WAIT) as client:
            client.send("crowded", "fills it")
        self.pass_blocked_orders(lambda tx: tx.send("crowded", "receipt"), "crowded")


def throw(error):
    raise error


class BrakeTest(unittest.TestCase):
    def test_workers_slow_down_only_while_every_message_meets_an_error(self):
        retries, delivery = Retries(), Received(b"key", math.inf, 0, b"", is_shared=True)
        self.assertFalse(any(retries.plan(delivery, RetryAfter(1)) for _ in range(50)))
        self.assertEqual([retries.plan(delivery, RetryLater()) for _ in range(50)], [0] * 20 + [0.1] * 30)
        retries.note_progress(delivery)
        self.assertEqual(retries.plan(delivery, RetryLater()), 0)


class RetryAfterTest(unittest.TestCase):
    def test_delay_is_kept_in_range(self) -> None:
        delays = [RetryAfter(each).delay for each in (-1, timedelta(minutes=1), math.inf)]
        self.assertEqual(delays, [0, 60, 366 * 24 * 3600])

    def test_delay_that_is_no_number_is_refused(self) -> None:
        self.assertRaisesRegex(TypeError, "want seconds", RetryAfter, "120")
        self.assertRaisesRegex(ValueError, "not a number", RetryAfter, math.nan)

    def test_it_can_come_from_another_process(self) -> None:
        error = pickle.loads(pickle.dumps(RetryAfter(5, "busy")))
        self.assertEqual((error.delay, str(error)), (5, "busy"))
