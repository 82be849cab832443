"""Python's details of docs/reference/clients.md. test/guarantees/workers has a scenario for each row."""

import asyncio
import dataclasses
import functools
import json
import socket
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import nodes
import oncemq.aio
import proton
from oncemq import _sections, _stalled
from oncemq._wire import Wire

WAIT = 120
PASSWORD = "a long password"


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    nodes.tolerate_silence(unittest.addModuleCleanup, 3600)


class ClientTest(unittest.TestCase):
    def setUp(self):
        self.client = self.enterContext(oncemq.connect(cluster.urls, timeout=WAIT))
        self.name = self._testMethodName

    def test_threads_take_turns_on_one_connection_and_leave_no_token(self):
        def send_and_take(body):
            client.send(self.name, oncemq.Message(body))
            with client.transaction() as tx:
                return tx.receive(self.name, timeout=0).body, tx

        cluster.run("user", "add", "narrow", "--role", "client", "--password-file", "-", stdin=PASSWORD)
        cluster.run("limit", "set", "narrow", "connections=1")
        with oncemq.connect(cluster.urls, user="narrow", password=PASSWORD) as client, ThreadPoolExecutor(4) as threads:
            taken = dict(threads.map(send_and_take, range(12)))
        self.assertCountEqual(taken, range(12))
        for tx in taken.values():
            self.assertRaises(oncemq.OutcomeExpired, self.client.resolve, tx.id)

    def test_timeout_ends_a_tls_handshake(self):
        with socket.create_server(("127.0.0.1", 0)) as mute, self.assertRaises(oncemq.Unavailable):
            oncemq.connect(f"amqps://127.0.0.1:{mute.getsockname()[1]}", timeout=0.01)

    def test_socket_that_takes_no_bytes_is_waited_for(self):
        wire = Wire(mock.Mock(fileno=lambda: 1, send=mock.Mock(side_effect=[2, 0, 3])))
        wire.write(b"frame")
        self.assertTrue(wire.has_output())
        wire.write()
        self.assertFalse(wire.has_output())

    def test_full_address_is_known_by_its_field(self):
        cluster.run("policy", "set", self.name, "max-messages=1", "when-full=refuse")
        self.client.send(self.name, "fills it")
        with self.assertRaises(oncemq.RolledBack) as caught:
            self.client.send(self.name, "x")
        caught.exception.args = ("other words",)
        self.assertTrue(_stalled._says_full(caught.exception, "queue://" + self.name))
        self.assertFalse(_stalled._says_full(caught.exception, "other"))

    def test_long_name_is_cut(self):
        with oncemq.connect(cluster.urls, name="till-" + "€" * 100_000):
            self.assertIn("till-€", cluster.run("conn", "ls", "-o", "json"))

    def test_silence_below_a_second_is_refused(self):
        for value in [0, 0.99, -1, float("nan"), "1"]:
            self.assertRaisesRegex(ValueError, "silence .* at least 1 s", oncemq.connect, cluster.urls, silence=value)

    def test_short_silence_does_not_end_a_slow_login(self):
        slow = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        address = f"amqp://127.0.0.1:{slow.getsockname()[1]}"
        self.assertRaises(oncemq.Unavailable, oncemq.connect, address, timeout=2, silence=1)
        slow.setblocking(False)
        slow.accept()[0].close()
        self.assertRaises(BlockingIOError, slow.accept)  # there was no second attempt

    def test_default_name_is_the_start_of_the_programs_base_name(self):
        names = {"/srv/till/__main__.py": "till", "shop/": "shop", "/srv/x" + "€" * 20 + ".py": "x" + "€" * 10}
        for program, name in names.items():
            with mock.patch("sys.argv", [program, "secret"]), oncemq.connect(cluster.urls):
                listed = cluster.run("conn", "ls", "-o", "json")
            self.assertRegex(listed, f'"name": ?"{name}"')

    def test_bad_name_or_heartbeat_is_refused(self):
        for option, value in [("name", 7), ("heartbeat", 0), ("heartbeat", float("nan"))]:
            self.assertRaisesRegex(ValueError, option, oncemq.connect, cluster.urls, **{option: value})

    def test_exception_of_on_subscribed_ends_all_workers(self):
        fail = mock.Mock(side_effect=oncemq.Unavailable)
        with self.assertRaises(oncemq.Unavailable):
            self.client.consume(self.name, print, concurrency=3, on_subscribed=fail)
        fail.assert_called_once_with()

    def test_async_on_subscribed_can_publish_to_its_own_listener(self):
        async def handle(tx, message):
            client.stop()

        async def listen():
            async with client, asyncio.timeout(WAIT):
                publish = functools.partial(client.send, topic, "x")
                await client.consume(topic, handle, durable=False, prefetch=10, on_subscribed=publish)

        topic = "topic://" + self.name
        client = oncemq.aio.connect(cluster.urls)
        asyncio.run(listen())


class PassThroughTest(unittest.TestCase):
    UNSHOWN = {
        "content_encoding": "gzip",
        "group_sequence": 7,
        "reply_to_group_id": "callers",
        "annotations": {proton.symbol("x-opt-jms-reply-to"): proton.byte(1)},
    }

    def receive(self, body, **fields):
        sent = proton.Message(body, inferred=True, group_id="g", reply_to="r", **self.UNSHOWN, **fields)
        return _sections.decode(bytes(sent.encode()))

    def send(self, message):
        sent = proton.Message()
        sent.decode(_sections.encode("next", message))
        return sent

    def kept(self, message):
        sent = self.send(message)
        return {name for name, value in self.UNSHOWN.items() if getattr(sent, name) == value}

    def test_fields_that_python_does_not_show_go_on(self):
        for body in (b"packed", "text", {"n": 1}, [1, "stream"]):
            message = dataclasses.replace(self.receive(body), properties={"seen": True})
            self.assertEqual(self.kept(message), set(self.UNSHOWN))

    def test_stream_stays_a_stream_also_through_json(self):
        saved = json.dumps(dataclasses.asdict(self.receive([1, "two"])))
        sent = self.send(oncemq.Message(**json.loads(saved)))
        self.assertEqual((sent.body, sent.inferred), ([1, "two"], True))

    def test_changed_copy_has_none_of_them(self):
        for change in ({"body": b"unpacked"}, {"content_type": "a/b"}, {"reply_to": "mine"}, {"group_id": "h"}):
            self.assertEqual(self.kept(dataclasses.replace(self.receive(b"packed"), **change)), set())

    def test_copy_without_a_ttl_never_expires(self):
        self.assertEqual(self.send(self.receive("x", expiry_time=4e9)).expiry_time, 0)
