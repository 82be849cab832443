"""The mistakes that oncemq.testing reports. The other tests use the rest of it."""

import tempfile
import unittest
from pathlib import Path
from unittest import mock

import oncemq
from oncemq.testing import Cluster


class ClusterTest(unittest.TestCase):
    def test_mistakes_are_named(self):
        self.assertRaisesRegex(ValueError, "1, 3 or 5", Cluster, 2)
        self.assertRaisesRegex(FileNotFoundError, "PATH", Cluster, binary="no-such-program")
        self.assertRaisesRegex(RuntimeError, "no-such-flag", Cluster, 1, flags=["--no-such-flag"])

    def test_nodes_start_with_the_definitions(self):
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, "definitions.yaml")
            file.write_text("policies:\n  orders: {max-failures: 7}\n")
            with Cluster(1, definitions=file) as cluster:
                self.assertIn("max-failures: 7", cluster.run("def", "export"))
            file.write_text("policies:\n  orders: {max-failures: often}\n")
            self.assertRaisesRegex(RuntimeError, "line 2", Cluster, 1, definitions=file)

    def test_node_ignores_the_users_settings_and_keeps_its_data_until_the_end(self):
        with mock.patch.dict("os.environ", ONCEMQ_MEMORY="nonsense"), Cluster(1) as cluster:
            with oncemq.connect(cluster.urls) as client:
                client.send("orders", "x")
            node = cluster.leader()
            node.kill()
            node.start()
            self.assertEqual((cluster.depth("orders"), cluster.depth("missing")), (1, 0))
            self.assertRaisesRegex(RuntimeError, "missing", cluster.run, "queue", "show", "missing")
        self.assertFalse(node.log.parent.exists())

    def test_depth_reads_a_subscription(self):
        with Cluster(1) as cluster, oncemq.connect(cluster.urls) as client:
            cluster.run("topic", "create", "prices")
            for name in "a b", "other":
                cluster.run("sub", "create", "prices", name)
            client.send("topic://prices", "pears")
            names = "prices::a b", "topic://prices::a b", "news::a b", "prices::missing"
            self.assertEqual([cluster.depth(name) for name in names], [1, 1, 0, 0])
