"""The AMQP engine without a socket: against Proton's engine as the node, and against damaged bytes."""

import contextlib
import random
import unittest

import nodes
import oncemq
import proton
from oncemq._amqp import frames, terms
from oncemq._amqp.engine import Engine, open_frame
from oncemq._amqp.frames import Condition, FrameReader, ProtocolError, frame, uint
from oncemq._amqp.sasl import Login, LoginFailed
from oncemq._amqp.scram import Scram
from oncemq._errors import ConnectionLost, Failure
from oncemq._values import NULL, binary
from proton import Delivery, Endpoint, Terminus, symbol


class Pair:
    """Our engine and Proton's. Proton has small frames, and a window of four."""

    def __init__(self):
        self.ours = new_engine()
        self.heard = []
        self.connection = proton.Connection()
        self.transport = proton.Transport(proton.Transport.SERVER)
        self.transport.sasl().allowed_mechs("ANONYMOUS")
        self.transport.max_frame_size = 512
        self.transport.idle_timeout = 8
        self.transport.bind(self.connection)
        self.exchange()
        self.session = self.connection.session_head(0)
        self.session.incoming_capacity = 4 * 512
        self.connection.open()
        self.session.open()
        self.exchange()

    def exchange(self):
        while (output := self.ours.output()) or self.transport.pending() > 0:
            for at in range(0, len(output), 512):
                self.transport.push(output[at : at + 512])
            assert not self.transport.condition, self.transport.condition
            if (size := self.transport.pending()) > 0:
                self.heard.append(bytes(self.transport.peek(size)))
                self.transport.pop(size)
                self.ours.feed(self.heard[-1])

    def accept(self, ours):
        """Return both ends of the link that we have just attached."""
        self.exchange()
        theirs = self.connection.link_head(Endpoint.LOCAL_UNINIT)
        theirs.source.copy(theirs.remote_source)
        theirs.target.copy(theirs.remote_target)
        theirs.open()
        self.exchange()
        return ours, theirs

    def deliver(self, link, *payloads):
        deliveries = []
        for payload in payloads:
            deliveries.append(link.delivery(f"tag{len(deliveries)}"))
            link.stream(payload)
            link.advance()
        self.exchange()
        return deliveries


def new_engine():
    return Engine(Login(["ANONYMOUS"]), open_frame("box", "host", 1.5, "able", {"n": 1}))


def sender(engine):
    return engine.attach_sender("out", terms.target("orders"))


def receiver(engine):
    return engine.attach_receiver("in", terms.source("prices", "n > 1", True, "copy", ["topic"]), {"p": True})


def first_value(data):
    data.rewind()
    data.next()
    return data.get_object()


class ProtonTest(unittest.TestCase):
    def setUp(self):
        self.pair = Pair()
        self.engine = self.pair.ours

    def test_each_reads_the_others_open_and_close(self):
        peer = self.pair.connection
        self.assertEqual((peer.remote_container, peer.remote_hostname), ("box", "host"))
        self.assertEqual((peer.remote_properties, list(peer.remote_desired_capabilities)), ({"n": 1}, ["able"]))
        self.assertEqual((self.pair.transport.remote_idle_timeout, self.engine.idle_timeout), (1.5, 4))
        self.engine.close()
        peer.condition = proton.Condition("a:b", "why")
        peer.close()
        self.pair.exchange()
        self.assertTrue(peer.state & Endpoint.REMOTE_CLOSED)
        self.assertEqual(self.engine.ended, Condition("a:b", "why"))

    def test_proton_reads_a_source(self):
        ours, theirs = self.pair.accept(receiver(self.engine))
        source = theirs.remote_source
        self.assertEqual(
            (source.durability, source.expiry_policy, source.distribution_mode),
            (Terminus.DELIVERIES, Terminus.EXPIRE_NEVER, Terminus.DIST_MODE_COPY),
        )
        self.assertEqual(first_value(source.filter)["selector"].value, "n > 1")
        self.assertEqual(list(first_value(source.capabilities)), ["topic"])
        self.assertEqual((ours.address, theirs.remote_properties), ("prices", {"p": True}))

    def test_request_waits_for_credit_and_later_frames_wait_for_the_window(self):
        ours, theirs = self.pair.accept(sender(self.engine))
        sent = random.Random(1).randbytes(20_000)
        request = self.engine.request(ours, sent)
        self.assertEqual(self.engine.output(), b"")
        theirs.flow(1)
        self.pair.exchange()
        receiver(self.engine)
        received = b""
        while theirs.current.partial:
            self.assertIsNone(self.pair.connection.link_head(Endpoint.LOCAL_UNINIT))
            self.assertIn(theirs.current.pending, range(1, 4 * 512))
            received += theirs.recv(len(sent))
            self.pair.exchange()
        self.assertEqual(received + theirs.recv(len(sent)), sent)
        theirs.current.local.condition = proton.Condition("a:b", "why", {symbol("cause"): "c:d"})
        theirs.current.update(Delivery.REJECTED)
        self.pair.exchange()
        self.assertEqual(request.outcome, Condition("a:b", "why", "c:d"))

    def test_drain_brings_whole_messages_and_uses_up_the_credit(self):
        ours, theirs = self.pair.accept(receiver(self.engine))
        for payloads in ([b"a", bytes(200_000)], [], [b"b"]):
            self.engine.ask_for(ours, 5, drain=True)
            self.pair.exchange()
            self.assertEqual(theirs.credit, 5)
            self.pair.deliver(theirs, *payloads)
            theirs.drained()
            self.pair.exchange()
            self.assertEqual(([each.sections for each in ours.take(5)], ours.credit), (payloads, 0))

    def test_each_outcome_reaches_only_its_deliveries(self):
        ours, theirs = self.pair.accept(receiver(self.engine))
        self.engine.ask_for(ours, 7)
        sent = self.pair.deliver(theirs, *[b"x"] * 7)
        self.engine.settle([0, 1, 3], terms.in_transaction(binary(b"tx"), terms.ACCEPTED))
        for id, failure in [(4, None), (5, Failure("again")), (6, Failure("never", final=True))]:
            self.engine.settle([id], terms.returned(failure))
        self.pair.exchange()
        states = [0x34, 0x34, 0, 0x34, Delivery.RELEASED, Delivery.MODIFIED, Delivery.REJECTED]
        self.assertEqual([each.remote_state for each in sent], states)
        self.assertEqual((sent[5].remote.failed, sent[6].remote.condition.description), (True, "never"))

    def test_handle_is_used_again_only_after_both_ends_have_detached(self):
        self.engine._max_handle = 0
        ours, theirs = self.pair.accept(sender(self.engine))
        self.engine.detach(ours)
        self.assertRaisesRegex(oncemq.Refused, "too many addresses", receiver, self.engine)
        theirs.close()
        self.pair.exchange()
        self.assertTrue(self.pair.accept(receiver(self.engine))[0].attached)

    def test_counters_wrap_around(self):
        ours, _ = self.pair.accept(sender(self.engine))
        last = 2**32 - 1
        ours.delivery_count = self.engine._next_delivery = self.engine._written = last
        flow = frame(frames.FLOW, uint(last), uint(9), uint(0), uint(9), uint(0), uint(last), uint(3))
        requests = [self.engine.request(ours, b"x") for _ in range(4)]
        self.engine.feed(flow + flow)
        self.engine.feed(frame(frames.DISPOSITION, frames.TRUE, uint(last), uint(0), frames.TRUE, terms.ACCEPTED))
        self.assertEqual(([each.outcome for each in requests], len(ours.waiting)), ([b"", b"", None, None], 1))


def start_work(engine):
    links = sender(engine), receiver(engine)
    engine.ask_for(links[1], 3, drain=True)
    return links, engine.request(links[0], b"x")


def record():
    """Return Proton's bytes before and after start_work. They have every performative."""
    pair = Pair()
    opening = b"".join(pair.heard)
    pair.heard.clear()
    (_, target), (_, source) = map(pair.accept, start_work(pair.ours)[0])
    target.flow(1)
    pair.deliver(source, b"one", b"two")
    source.drained()
    target.current.local.condition = proton.Condition("a:b", "why", {symbol("cause"): "c:d"})
    target.current.update(Delivery.REJECTED)
    for endpoint in (source, pair.session, pair.connection):
        pair.exchange()
        endpoint.condition = proton.Condition("a:b", "over")
        endpoint.close()
    pair.exchange()
    return opening, b"".join(pair.heard)


def replay(chance, opening, rest):
    """Feed both in random pieces, and return what the engine has made of them."""

    def feed(data):
        while data:
            size = chance.choice([1, 7, 50, 1000])
            engine.feed(data[:size])
            data = data[size:]

    engine = new_engine()
    feed(opening)
    links, request = start_work(engine)
    feed(rest)
    return request.outcome, [each.sections for each in links[1].arrived], engine.ended


def damage(chance, data):
    data = bytearray(data)
    for _ in range(chance.randint(1, 3)):
        at = chance.randrange(len(data))
        match chance.randrange(8):
            case 0:
                del data[at : at + chance.randint(1, 9)]
            case 1:
                data[at:at] = data[chance.randrange(len(data)) :][:40]
            case 2:
                data[at : at + 4] = b"\xff" * 4
            case 3 | 4:
                data[at] = chance.randrange(256)
            case _:
                data[at] = chance.choice(b"\0\x40\x41\x43\x45\x52\x54\x72\x73\xa0\xa1\xa3\xc0\xc1\xd0\xe0\xf0")
    return bytes(data)


class FuzzTest(unittest.TestCase):
    ROUNDS = 100_000 if nodes.NIGHTLY else 1000

    def test_pieces_of_any_size_give_the_same_result(self):
        recording = record()
        for seed in range(50):
            result = replay(random.Random(seed), *recording)
            self.assertEqual(result, (Condition("a:b", "why", "c:d"), [b"one", b"two"], Condition("a:b", "over")))

    def test_damaged_bytes_at_worst_end_the_connection(self):
        recording = record()
        survived = 0
        for seed in range(self.ROUNDS):
            chance = random.Random(seed)
            parts = list(recording)
            parts[seed % 4 > 0] = damage(chance, parts[seed % 4 > 0])
            with self.subTest(seed), contextlib.suppress(ConnectionLost, LoginFailed, oncemq.Refused):
                self.assertIsInstance(replay(chance, *parts)[0], Condition | None)  # a refusal stays one
                survived += 1
        self.assertTrue(0.05 < survived / self.ROUNDS < 0.95, survived)

    def test_small_input_cannot_cost_much(self):
        for name, data in {
            "4 GiB": b"\xff\xff\xff\xff\2\0\0\0",
            "no size": bytes(8),
            "header beyond the end": b"\0\0\0\x08\3\0\0\0",
            "a million nulls": frame(frames.OPEN, b"\xf0\0\0\0\5\0\x0f\0\0\x40"),
            "deep nesting": frame(frames.OPEN, bytes(60_000)),
            "4 billion fields": frame(frames.OPEN, NULL)[:-5] + b"\xff\xff\xff\xff\x40",
        }.items():
            with self.subTest(name), self.assertRaises(ProtocolError):
                list(FrameReader().read(frames.SASL_HEADER + data))


class ScramTest(unittest.TestCase):
    """The values are the example of RFC 7677."""

    CHALLENGE = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"

    def setUp(self):
        self.scram = Scram("SCRAM-SHA-256", "user", "pen\N{SOFT HYPHEN}cil", "rOprNGfwEbeRWgbNEkqO")

    def test_both_proofs_are_those_of_the_standard(self):
        self.assertIn(b",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", self.scram.answer(self.CHALLENGE))
        self.assertRaises(ProtocolError, self.scram.verify, b"v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
        self.scram.verify(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")

    def test_unsafe_challenge_gets_no_proof(self):
        for change in [(b"4096", b"1"), (b"4096", b"2000000"), (b"r=rO", b"r=xO"), (b"r=", b"m=1,r=")]:
            self.assertRaises(ProtocolError, self.scram.answer, self.CHALLENGE.replace(*change))

    def test_success_without_the_nodes_proof_is_refused(self):
        login = Login(["SCRAM-SHA-256"], "user", "pencil")
        login.answer(frames.SASL_MECHANISMS, ["SCRAM-SHA-256"])
        self.assertRaisesRegex(ProtocolError, "not proved", login.answer, frames.SASL_OUTCOME, [0, None])
