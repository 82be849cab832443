"""The short cuts for the usual frames and messages, against the general codec."""

import contextlib
import unittest
from unittest import mock

import nodes
import oncemq
from oncemq import _sections
from oncemq._amqp import frames
from oncemq._values import MALFORMED

BODIES = ["", "zwölf", "x" * 256, b"\n", bytes(256)]


def variants(data):
    """Yield the bytes, then with each of the first 100 changed, and cut off there."""
    yield data
    yield data + b"\x40"
    for at in range(min(len(data), 100)):
        yield data[:at]
        for byte in (0x40, data[at] ^ 1):
            yield data[:at] + bytes([byte]) + data[at + 1 :]


def result(function, *arguments):
    with contextlib.suppress(frames.ProtocolError, *MALFORMED):
        return function(*arguments)


def attributes(sections):
    return vars(_sections.decode(sections, "q"))


class UsualFormsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        nodes.tolerate_silence(cls.addClassCleanup, 120)
        with oncemq.connect(nodes.cluster(cls.addClassCleanup, 1).urls) as client:
            client.send("other", "takes a token")
            with mock.patch.object(frames, "_decode", wraps=frames._decode) as decode:
                for body in BODIES:
                    client.send("q", body)
                with client.transaction() as tx:
                    tx.receive_batch("q", len(BODIES))
        heard = [call.args[1] for call in decode.mock_calls]
        cls.frames = [each for each in heard if each[2] in (frames.TRANSFER, frames.DISPOSITION)]
        cls.messages = [frames._decode(0, each)[2] for each in heard if each[2] == frames.TRANSFER]

    def test_nodes_frames_and_messages_need_no_reader(self):
        with mock.patch.object(frames.Reader, "section", side_effect=AssertionError):
            codes = {frames._decode(0, each)[0] for each in self.frames}
            self.assertEqual(codes, {frames.TRANSFER, frames.DISPOSITION})
            self.assertEqual([_sections.decode(each).body for each in self.messages], BODIES)

    def test_frames_read_the_same(self):
        for frame in self.frames:
            for each in variants(frame):
                self.assertEqual(result(frames._decode, 0, each), result(frames._decode_any, 0, each), each)

    def test_messages_read_the_same(self):
        samples = [each for message in self.messages for each in variants(message)]
        fast = [result(attributes, each) for each in samples]
        with mock.patch.multiple(_sections, _USUAL_START=mock.Mock(match=lambda _: None), _BODY_STARTS={}):
            for each, got in zip(samples, fast, strict=True):
                self.assertEqual(got, result(attributes, each), each)

    def test_bare_body_is_written_like_a_message(self):
        with mock.patch("os.urandom", bytes), mock.patch("time.time_ns", return_value=1 << 60):
            for body in BODIES:
                self.assertEqual(_sections.encode_body("ü", body), _sections.encode("ü", oncemq.Message(body)))
