"""Frozen nodes and lost majorities. test/guarantees/workers has the kills and the cut commits."""

import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import nodes
import oncemq
from oncemq._connection import Connection
from oncemq._settings import read_settings


def before_next_commit(action):
    """Run action(connection, deadline) once, when a transaction's work has been sent and its commit has not."""
    commit, actions = Connection.commit, [action]

    def interrupted(connection, handle, deadline, then):
        if actions:
            actions.pop()(connection, deadline)
        return commit(connection, handle, deadline, then)

    return mock.patch.object(Connection, "commit", interrupted)


class AnnouncedNodesTest(unittest.TestCase):
    def test_token_in_clear_follows_them_only_if_that_is_allowed(self):
        for scheme, allow_cleartext, count in ("amqp", False, 1), ("amqp", True, 2), ("amqps", False, 2):
            settings = read_settings(f"{scheme}://localhost", None, None, None, None, str, None, allow_cleartext)
            settings.learn([{"network-host": "mq2.invalid", "port": 5672}] * 2)
            self.assertEqual(len(settings.nodes), count)


class FailoverTest(unittest.TestCase):
    def setUp(self):
        self.cluster = nodes.cluster(self.addCleanup, 3)
        self.client = self.enterContext(oncemq.connect(self.cluster.urls, timeout=60))
        self.logs = self.enterContext(self.assertLogs("oncemq"))

    def freeze_own(self, connection, deadline):
        self.cluster.node_of(self.client).pause()

    def freeze_others(self, connection, deadline):
        for node in set(self.cluster.nodes) - {self.cluster.node_of(self.client)}:
            node.pause()
        deadline.__init__(2)  # the time limit starts only now, however slow the machine is

    def thaw(self):
        for node in self.cluster.nodes:
            node.resume()

    def test_send_leaves_a_frozen_node_and_is_stored_once(self):
        with before_next_commit(self.freeze_own):
            self.client.send("orders", "x")
        self.assertIn("silent for 3 s", "".join(self.logs.output))
        self.thaw()  # the node now reads the first commit
        with self.client.transaction() as tx:
            self.assertEqual(tx.receive("orders").body, "x")
            self.assertIsNone(tx.receive("orders", timeout=0.5))

    def test_short_silence_applies_to_a_commit(self):
        self.client = self.enterContext(oncemq.connect(self.cluster.urls, timeout=60, silence=1))
        self.addCleanup(self.thaw)
        with before_next_commit(self.freeze_own):
            self.client.send("orders", "x")
        self.assertIn("silent for 1 s", "".join(self.logs.output))

    def test_client_with_one_address_goes_on_at_an_announced_node_unless_it_ignores_those(self):
        first = self.cluster.nodes[0]
        client = self.enterContext(oncemq.connect(first.address, timeout=60))
        ignoring = self.enterContext(oncemq.connect(first.address, timeout=60, ignore_server_list=True))
        first.kill()
        client.send("orders", "a plum")
        self.assertFalse(ignoring.is_connected(1))
        self.assertEqual(self.cluster.depth("orders"), 1)

    def test_received_message_comes_again_after_its_node_is_lost(self):
        self.client.send("orders", "x")
        with self.assertRaises(oncemq.RolledBack), self.client.transaction() as tx:
            tx.send("orders", oncemq.Message("never", priority=9))
            tx.receive("orders")
            self.cluster.node_of(self.client).kill()
        with self.client.transaction() as tx:
            again = tx.receive("orders")
        self.assertEqual((again.body, again.redelivered), ("x", True))

    def test_outcome_is_unknown_without_a_majority_and_another_process_resolves_it(self):
        self.client.send("orders", oncemq.Message("last", priority=0))
        tx = self.client.transaction()
        tx.send("orders", "in doubt")
        with before_next_commit(self.freeze_others):
            self.assertRaises(oncemq.OutcomeUnknown, tx.commit)
        with self.assertRaises(oncemq.OutcomeUnknown) as caught:
            tx.commit(timeout=0.1)
        self.thaw()

        program = "print(oncemq.connect(sys.argv[1]).resolve(sys.argv[2]).name)"
        outcome = nodes.python(self.addCleanup, program, self.cluster.urls, caught.exception.id).stdout.readline()
        with self.client.transaction() as reading:
            stored = reading.receive("orders").body == "in doubt"
        self.assertEqual(outcome, "COMMITTED\n" if stored else "ROLLED_BACK\n")
        tx.commit() if stored else self.assertRaises(oncemq.RolledBack, tx.commit)

    def test_browser_and_request_outlast_their_nodes(self):
        with self.client.transaction() as tx:
            for number in range(250):
                tx.send("orders", str(number))
        browser = self.client.browse("orders")
        bodies = [next(browser).body]
        first = self.cluster.node_of(self.client)
        first.kill()
        self.assertEqual(bodies + [message.body for message in browser], [str(number) for number in range(250)])
        first.start()
        self.cluster.wait_ready()

        service = oncemq.connect(first.address, timeout=60)
        with ThreadPoolExecutor() as pool, service:
            pool.submit(service.consume, "quotes", lambda tx, request: tx.reply(request, "12.50"))
            with before_next_commit(lambda *arguments: self.cluster.node_of(self.client).kill()):
                self.assertEqual(self.client.request("quotes", "pears").body, "12.50")
