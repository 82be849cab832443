"""Messages and transactions, on one node. test/guarantees/workers has the scenarios that all workers share."""

import dataclasses
import os
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import nodes
import oncemq
from oncemq._connection import Connection
from oncemq._deadline import Deadline
from oncemq._transaction import TransactionCore
from oncemq._waiting import block
from oncemq._worker import Worker
from proton.utils import BlockingConnection

WAIT = 120


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)


class ClientTest(unittest.TestCase):
    def setUp(self):
        self.client = self.enterContext(oncemq.connect(cluster.urls))
        self.queue = self._testMethodName

    def take(self, queue=None, **options):
        with oncemq.connect(cluster.urls) as client, client.transaction() as tx:
            return tx.receive(queue or self.queue, timeout=WAIT, **options)

    def consume(self, *steps, **options):
        """Give one delivery to each step, and return the messages."""
        seen = []

        def handle(tx, message):
            seen.append(message)
            if len(seen) == len(steps):
                self.client.stop()
            steps[len(seen) - 1](tx)

        self.client.consume(self.queue, handle, **options)
        return seen

    def outcome_after_close(self, id):
        """Close the client, and return what the broker then knows of a transaction."""
        self.client.close()
        with oncemq.connect(cluster.urls) as other:
            try:
                return other.resolve(id)
            except oncemq.OutcomeExpired:
                return "expired"

    def test_close_gives_the_token_back(self):
        with self.client.transaction() as tx:
            tx.send(self.queue, "m")
        self.assertEqual(self.outcome_after_close(tx.id), "expired")

    def test_close_keeps_an_outcome_that_the_application_has_missed(self):
        commit = TransactionCore._commit

        async def interrupted(core, timeout):
            await commit(core, timeout)
            raise KeyboardInterrupt

        tx = self.client.transaction()
        tx.send(self.queue, "m")
        with mock.patch.object(TransactionCore, "_commit", interrupted), self.assertRaises(KeyboardInterrupt):
            tx.commit()
        self.client.send(self.queue, "a later one, whose outcome it learns")
        self.assertIs(self.outcome_after_close(tx.id), oncemq.Outcome.COMMITTED)

    def test_worker_that_stops_while_it_waits_gives_the_token_back(self):
        self.client.send(self.queue, "m")
        handled = []
        receive = Worker._receive_next

        def stop_and_receive(worker, call):
            if handled:
                self.client.stop()
            return receive(worker, call)

        with mock.patch.object(Worker, "_receive_next", stop_and_receive):
            self.client.consume(self.queue, lambda tx, message: handled.append(tx))
        self.assertEqual(self.outcome_after_close(handled[0].id), "expired")

    def test_token_that_the_broker_does_not_take_back_is_used_again(self):
        def unknown_request(connection, token, deadline):
            return close_token(connection, "rejected, as by an older broker", Deadline(WAIT))

        close_token = Connection.close_token
        ids = []
        with mock.patch.object(Connection, "close_token", unknown_request):
            for _ in range(2):
                with self.client.transaction() as tx:
                    tx.send(self.queue, "m")
                ids.append(tx.id)
                block(self.client._core._run, lambda job: job.session.close())  # as the end of consume does
        self.assertEqual(ids[0].split("/")[0], ids[1].split("/")[0])

    def test_send_is_repeated_after_its_token_was_removed(self):
        with self.client.transaction() as tx:
            tx.send(self.queue, "a")

        async def remove(job):  # the session is not told, as after "leftover rm"
            self.assertTrue(await job.session.connection.close_token(tx.id.split("/")[0], Deadline(WAIT)))

        block(self.client._core._run, remove)
        self.client.send(self.queue, "b")
        self.assertEqual([message.body for message in self.client.browse(self.queue)], ["a", "b"])

    def test_every_field_arrives(self):
        properties = {"text": "ü", "n": -5, "x": 1.5, "yes": True, "raw": b"\0", "none": None, "id": uuid.uuid4()}
        full = oncemq.Message(
            b"\0\xff", properties=properties, duplicate_id="d", id=b"i", correlation_id="c", reply_to="r", subject="s"
        )
        full.content_type, full.group_id, full.priority = "a/b", "g", 0
        bodies = ["", b"", "€", None, {"k": [b"v"]}, os.urandom(5 << 20)]
        for message in [full, *map(oncemq.Message, bodies)]:
            self.client.send(self.queue, message)
            self.assertTrue(self.take() == message, repr(message)[:200])

    @nodes.long_only
    def test_transaction_takes_more_messages_than_a_link_holds(self):
        count = 10_100
        with self.client.transaction() as tx:
            for number in range(count):
                tx.send(self.queue, str(number))
        self.client.send(self.queue, "end")
        with self.client.transaction() as tx:
            for number in range(count):
                self.assertEqual(tx.receive(self.queue, timeout=WAIT).body, str(number))
        self.assertEqual(self.take().body, "end")

    def test_delay_ttl_and_selector_choose_the_message(self):
        self.client.send(self.queue, oncemq.Message("later", delay=3600, properties={"n": 2}))
        self.client.send(self.queue, oncemq.Message("other", properties={"n": 1}))
        self.client.send(self.queue, oncemq.Message("wanted", ttl=3600, properties={"n": 2}))
        message = self.take(selector="n = 2")
        self.assertEqual(message.body, "wanted")
        self.assertAlmostEqual(message.ttl, 3600, delta=WAIT)

    def test_delay_that_has_passed_means_now(self):
        self.client.send(self.queue, oncemq.Message("due", delay=-0.005))
        with self.client.transaction() as tx:
            self.assertEqual(tx.receive(self.queue, timeout=0).body, "due")

    def test_bad_message_is_refused_before_it_is_sent(self):
        good = oncemq.Message("x")
        changes = [{"body": object()}, {"body": 2**70}, {"properties": {"a": []}}, {"properties": {1: 1}}]
        changes += [{"body": bytes(64 << 20)}, {"body": "\ud800"}]
        for change in [*changes, {"priority": 10}, {"ttl": 0}, {"delay": "1s"}, {"id": 1.5}, {"subject": 1}]:
            with self.subTest(list(change)), self.assertRaises((TypeError, ValueError)):
                self.client.send(self.queue, dataclasses.replace(good, **change))

    def test_body_in_parts_is_joined(self):
        connection = BlockingConnection(cluster.urls)
        self.addCleanup(connection.close)
        link = connection.create_sender(self.queue).link
        delivery = link.delivery("1")
        link.stream(b"\0\x53\x75\xa0\x02ab\0\x53\x75\xa0\x02cd")
        link.advance()
        connection.wait(lambda: delivery.settled)
        self.assertEqual(self.take().body, b"abcd")

    def test_duplicate_id_is_stored_once(self):
        for _ in range(2):
            self.client.send(self.queue, "x", duplicate_id="one")
        self.assertEqual(cluster.depth(self.queue), 1)

    def test_received_message_is_no_duplicate_at_its_own_address(self):
        self.client.send(self.queue, "x", duplicate_id="one")
        received = dataclasses.replace(self.take(), priority=5)
        other = self.queue + ".other"
        for address in ("queue://" + self.queue, other, other):
            self.client.send(address, received)
        self.client.send(self.queue, "x", duplicate_id="one")
        self.assertEqual((cluster.depth(self.queue), cluster.depth(other)), (1, 1))

    def test_dead_letter_is_no_duplicate_at_its_queue(self):
        def reject(tx):
            raise oncemq.Reject("not now")

        self.client.send(self.queue, "x", duplicate_id="one")
        self.consume(reject)
        self.client.send(self.queue, self.take("DLQ." + self.queue))
        self.assertEqual(cluster.depth(self.queue), 1)

    def test_transaction_is_all_or_nothing(self):
        with self.client.transaction() as tx:
            for n in range(3000):  # more than a link's credit
                tx.send(self.queue, str(n))
        self.assertIs(self.client.resolve(tx.id), oncemq.Outcome.COMMITTED)
        self.assertRaisesRegex(oncemq.Error, "is committed", tx.rollback)
        self.assertRaisesRegex(oncemq.TransactionEnded, "has ended", tx.send, self.queue, "late")
        with self.assertRaises(KeyError), self.client.transaction() as tx:
            self.assertEqual([tx.receive(self.queue).body for _ in range(2)], ["0", "1"])
            tx.send(self.queue, "never")
            raise KeyError
        self.assertRaises(oncemq.RolledBack, tx.commit)
        again = self.take()
        self.assertEqual((again.body, again.delivery_count, again.redelivered), ("0", 1, True))
        self.assertEqual(cluster.depth(self.queue), 2999)

    def test_receive_without_waiting_finds_what_is_there_and_strands_nothing(self):
        with self.client.transaction() as tx:
            self.assertIsNone(tx.receive(self.queue, timeout=0))
            self.client.send(self.queue, "late")
        self.assertFalse(self.take().redelivered)
        for n in range(20):
            self.client.send(self.queue, str(n))
            with self.client.transaction() as tx:
                self.assertEqual(tx.receive(self.queue, timeout=0).body, str(n))

    def test_refused_send_names_its_cause(self):
        cluster.run("policy", "set", "missing", "auto-create=false")
        for call in (lambda: self.client.send("missing", "x"), lambda: self.client.consume("missing", print)):
            with self.assertRaisesRegex(oncemq.Error, 'no queue "missing"') as caught:
                call()
            self.assertEqual(caught.exception.condition, "amqp:not-found")
        self.assertRaisesRegex(oncemq.Refused, "selector", self.client.consume, self.queue, print, selector="a ==")
        for when_full in ("refuse", "hold"):
            cluster.run("policy", "set", when_full, "max-messages=1", f"when-full={when_full}")
            self.client.send(when_full, "fits")
            with self.assertRaises(oncemq.RolledBack) as caught, self.client.transaction() as tx:
                tx.send(when_full, "does not fit")
                tx.commit(timeout=3 if when_full == "hold" else WAIT)
            self.assertEqual(caught.exception.condition, "amqp:resource-limit-exceeded")
            self.assertEqual(cluster.depth(when_full), 1)

    def test_send_outlives_the_deletion_of_its_queue_and_many_other_addresses(self):
        self.client.send(self.queue, "deleted")
        cluster.run("queue", "delete", self.queue, "--yes")
        with self.assertNoLogs("oncemq", "INFO"):
            for address in [f"other.{n}" for n in range(80)] + [self.queue, "other.0"]:
                self.client.send(address, "x")
        self.assertEqual((cluster.depth(self.queue), cluster.depth("other.0")), (1, 2))

    def test_unknown_transaction_is_not_guessed(self):
        self.assertRaises(oncemq.OutcomeExpired, self.client.resolve, "0" * 31 + "1/1")
        self.assertRaisesRegex(ValueError, "not a transaction ID", self.client.resolve, "4711")

    def test_handler_that_commits_by_itself_holds_up_no_other_message(self):
        for body in "ab":
            self.client.send(self.queue, body)
        rest = []
        self.consume(lambda tx: (tx.commit(), rest.append(self.take()), self.client.send(self.queue, "c")), bool)
        self.assertEqual((rest[0].body, rest[0].redelivered), ("b", False))

    def test_pausing_worker_holds_its_failed_message_and_no_other(self):
        for body in "ab":
            self.client.send(self.queue, body)
        seen = []

        def pause(*arguments):
            seen.append(self.take())
            self.client.stop()

        cluster.run("policy", "set", full := self.queue + ".full", "max-messages=1", "when-full=refuse")
        self.client.send(full, "x")
        self.enterContext(mock.patch("oncemq._worker.back_off", return_value=WAIT))
        with self.assertLogs("oncemq"), mock.patch.object(Deadline, "sleep", pause):
            self.client.consume(self.queue, lambda tx, message: tx.send(full, "y"))
        seen.append(self.take())
        self.assertEqual([(m.body, m.delivery_count, m.redelivered) for m in seen], [("b", 0, False), ("a", 1, True)])

    def test_threads_and_forked_children_share_a_client(self):
        program = """import os
with oncemq.connect(sys.argv[1]) as client:
    client.send(sys.argv[2], "parent")
    child = os.fork()
    for _ in range(20):
        client.send(sys.argv[2], "both")
sys.exit(child and os.wait()[1] > 0)"""
        process = nodes.python(self.addCleanup, program, cluster.urls, self.queue)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda n: self.client.send(self.queue, str(n)), range(100)))
        self.assertEqual(process.wait(WAIT), 0)
        self.assertEqual(cluster.depth(self.queue), 141)
