"""Addresses, TLS and logins. $CERTIFICATES names the CA file, the node's certificate and key, and those of "shop"."""

import asyncio
import os
import re
import ssl
import unittest
from unittest import mock

import nodes
import oncemq.aio
from oncemq._settings import read_settings
from oncemq._wire import Wire
from oncemq.testing import _free_address

CA, NODE_CERT, NODE_KEY, SHOP_CERT, SHOP_KEY = os.environ["CERTIFICATES"].split(os.pathsep)
PASSWORD = "pass word, ü@/"


class AddressTest(unittest.TestCase):
    def test_spellings(self):
        for urls, want in {
            "mq1": "mq1:5672 None None",
            "AMQPS://mq1, mq2.example.org:1/,[::1]": "mq1:5671 mq2.example.org:1 [::1]:5671 None None",
            "amqp://a%40b:p%2F,@mq1,amqp://mq2:9": "mq1:5672 mq2:9 a@b p/,",
        }.items():
            settings = read_settings(urls, None, None, None, None)
            self.assertEqual(" ".join(map(str, [*settings.nodes, settings.user, settings.password])), want)

    def test_bad_list_is_refused_without_quoting_it(self):
        hosts = ["", "a,", "a:0", "a:65536", "a:secret", "::1", "a/queue", "a?x=1", "a..b", "a b", "u:secret@"]
        lists = ["http://a", "ws://a", "amqp:/a", "amqp://a,amqps://b", "amqp://u:se/cret@a", "u:secret@a,v:w@b"]
        for urls in lists + ["amqp://" + each for each in hosts]:
            with self.subTest(urls), self.assertRaisesRegex(ValueError, "list") as caught:
                read_settings(urls, None, None, None, None)
            self.assertNotIn("cret", str(caught.exception))


class LoginTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        nodes.tolerate_silence(cls.addClassCleanup, 120)
        tls = ["--listen-tls", "127.0.0.1:0", "--tls-cert", NODE_CERT, "--tls-key", NODE_KEY, "--tls-client-ca", CA]
        cls.node = nodes.cluster(cls.addClassCleanup, 1, "--sasl-plain", *tls, dev=False)
        log = cls.node.nodes[0].log
        cls.url = cls.node._wait("the port is printed", lambda: re.search(r"amqps://[0-9.:]+", log.read_text()))[0]
        cls.node.run("user", "add", "shop", "--password-file", "-", stdin=PASSWORD)
        cls.node.run("grant", "set", "shop", "orders=send,consume,create")

    def connect(self, url=None, **changes):
        options = {"user": "shop", "password": PASSWORD, "ca_file": CA} | changes
        return self.enterContext(oncemq.connect(url or self.url, **options))

    def test_password_and_certificate_log_in(self):
        tls = ssl.create_default_context(cafile=CA)
        tls.load_cert_chain(SHOP_CERT, SHOP_KEY)
        large = os.urandom(3 << 20)
        self.connect().send("orders", large)
        with self.connect(user=None, password=None, ca_file=None, tls=tls).transaction() as tx:
            self.assertTrue(tx.receive("orders").body == large)

    def test_asyncio_has_tls_and_scram(self):
        async def echo(body):
            async with oncemq.aio.connect(self.url, user="shop", password=PASSWORD, ca_file=CA, plain=False) as client:
                await client.send("orders", body)
                async with client.transaction() as tx:
                    return (await tx.receive("orders")).body

        large = os.urandom(8 << 20)
        self.assertTrue(asyncio.run(echo(large)) == large)

    def test_scram_normalizes_and_escapes_as_the_node_does(self):
        password = "u\N{COMBINING DIAERESIS}\N{NO-BREAK SPACE}\N{ROMAN NUMERAL NINE} and\N{ZERO WIDTH SPACE}more"
        self.node.run("user", "add", "a=b,c", "--password-file", "-", stdin=password)
        self.node.run("grant", "set", "a=b,c", "orders=send")
        self.assertTrue(self.connect(user="a=b,c", password=password, plain=False).is_connected(120))

    def sends_password(self, url, **changes):
        with mock.patch.object(Wire, "write", autospec=True, side_effect=Wire.write) as write:
            self.connect(url, **changes)
        return any(PASSWORD.encode() in call.args[1] for call in write.call_args_list)

    def test_mistakes_are_named(self):
        plain = self.url.replace("amqps", "amqp")
        for kind, text, url, changes in [
            (oncemq.Refused, "'shop' or its password is wrong", None, {"password": "wrong"}),
            (oncemq.Refused, "'shop' or its password is wrong", None, {"password": "wrong", "plain": False}),
            (oncemq.Refused, "needs a user and password", None, {"user": None, "password": None}),
            (oncemq.Refused, "certificate verify failed", None, {"ca_file": None}),
            (oncemq.Refused, "not valid for 'localhost'", self.url.replace("127.0.0.1", "localhost"), {}),
            (oncemq.Refused, "needs amqps://", [plain, plain], {"ca_file": None}),
            (oncemq.Refused, "admin port", self.node.nodes[0].admin, {"ca_file": None}),
            (oncemq.Refused, "check the scheme", self.node.urls.replace("amqp", "amqps"), {}),
            (oncemq.Unavailable, "refused", _free_address(), {"ca_file": None, "timeout": 0.01}),
            (ValueError, "nowhere.pem", None, {"ca_file": "nowhere.pem"}),
            (ValueError, "need amqps://", plain, {}),
            (ValueError, "both a user and a password", None, {"password": None}),
        ]:
            with self.subTest(text), self.assertRaisesRegex(kind, text):
                self.connect(url, **changes)

    def test_password_goes_to_another_machine_in_clear_only_if_allowed(self):
        with mock.patch("ipaddress.IPv4Address.is_loopback", False):
            with self.assertRaisesRegex(oncemq.Refused, "allow_cleartext"):
                self.connect(self.node.urls, ca_file=None, plain=True)
            self.assertFalse(self.sends_password(self.node.urls, ca_file=None))
            self.assertTrue(self.sends_password(self.node.urls, ca_file=None, allow_cleartext=True))

    def test_password_goes_over_tls_unless_scram_is_preferred(self):
        self.assertEqual([self.sends_password(self.url, plain=each) for each in (None, False)], [True, False])

    def test_stamped_sender_is_read(self):
        self.node.run("policy", "set", "orders", "stamp-sender=true")
        client = self.connect()
        client.send("orders", "x")
        with client.transaction() as tx:
            self.assertEqual(tx.receive("orders").user_id, "shop")

    def test_missing_permission_is_named(self):
        client = self.connect()
        self.assertRaisesRegex(oncemq.RolledBack, "send.*salaries", client.send, "salaries", "x")
        self.assertRaisesRegex(oncemq.Refused, "consume.*salaries", client.consume, "salaries", print)

    def test_node_without_plain_takes_scram(self):
        node = nodes.cluster(self.addCleanup, 1, "--sasl-plain=false", dev=False)
        self.assertRaisesRegex(oncemq.Refused, "sasl-plain", self.connect, node.urls, ca_file=None, plain=True)
        node.run("user", "add", "shop", "--password-file", "-", stdin=PASSWORD)
        node.run("grant", "set", "shop", "orders=send")
        self.assertFalse(self.sends_password(node.urls, ca_file=None))
