"""The package's codec, against Proton's."""

import collections
import enum
import random
import subprocess
import sys
import unittest
import uuid
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal

import nodes
import oncemq
import proton
from oncemq._sections import decode, encode
from oncemq._values import Reader, Writer
from proton import Array, Data, Described

SAMPLES = {
    Data.BOOL: [True, False],
    Data.UBYTE: [proton.ubyte(255)],
    Data.USHORT: [proton.ushort(65535)],
    Data.UINT: [proton.uint(n) for n in (0, 255, 2**32 - 1)],
    Data.ULONG: [proton.ulong(n) for n in (0, 255, 2**64 - 1)],
    Data.BYTE: [proton.byte(-128)],
    Data.SHORT: [proton.short(-32768)],
    Data.INT: [proton.int32(n) for n in (-1, -(2**31))],
    Data.LONG: [-129, -128, 0, 127, 128, 2**63 - 1],
    Data.FLOAT: [proton.float32(1.5)],
    Data.DOUBLE: [0.1, float("inf")],
    Data.DECIMAL32: [proton.decimal32(7)],
    Data.DECIMAL64: [proton.decimal64(7)],
    Data.DECIMAL128: [proton.decimal128(bytes(range(16)))],
    Data.CHAR: [proton.char("€")],
    Data.TIMESTAMP: [proton.timestamp(n) for n in (-1, 2**62)],
    Data.UUID: [uuid.UUID(int=5)],
    Data.BINARY: [b"", bytes(255), bytes(256)],
    Data.STRING: ["", "12.5", "ü" * 128],
    Data.SYMBOL: [proton.symbol("s"), proton.symbol("s" * 256)],
    Data.LIST: [[None, 1]],
    Data.MAP: [{"a": []}],
}


def any_value(chance, depth=0):
    kind = chance.choice(list(SAMPLES))
    size = chance.randrange(4)
    match chance.randrange(7) if depth < 4 else None:
        case 0:
            return [any_value(chance, depth + 1) for _ in range(size)]
        case 1:
            return {str(n): any_value(chance, depth + 1) for n in range(size)}
        case 2:
            # Proton misreads a described value directly inside another.
            return Described(proton.symbol("d"), [any_value(chance, depth + 1)])
        case 3:
            descriptor = chance.choice([proton.UNDESCRIBED, proton.ulong(9)])
            return Array(descriptor, kind, *chance.choices(SAMPLES[kind], k=size + 1))
    return chance.choice(SAMPLES[kind])


def round_trip(body, **fields):
    return decode(encode("q", oncemq.Message(body, **fields)))


class ValuesTest(unittest.TestCase):
    def test_each_codec_reads_what_the_other_writes(self):
        for seed in range(2000 if nodes.LONG else 300):
            value = any_value(random.Random(seed))
            theirs = Data()
            theirs.put_object(value)
            self.assertEqual(repr(Reader(bytes(theirs.encode())).value()), repr(value), seed)
            ours = Data()
            ours.decode(Writer().value(value))
            self.assertEqual(ours.encode(), theirs.encode(), seed)

    def test_every_type_is_passed_on_unchanged_without_proton(self):
        program = """import sys
sys.modules["proton"] = None
import copy, oncemq.aio, oncemq.sql.aio, oncemq.testing
from oncemq._values import Reader, Writer
sys.stdout.buffer.write(Writer().value(copy.deepcopy(Reader(sys.stdin.buffer.read()).value())))"""
        sent = Writer().value([any_value(random.Random(seed)) for seed in range(300)])
        self.assertEqual(subprocess.check_output([sys.executable, "-c", program], input=sent), sent)

    def test_body_is_checked_against_a_type(self):
        message = oncemq.Message[str]("x")
        self.assertEqual(oncemq.Message(**vars(message)).body_as(str), "x")
        self.assertRaisesRegex(TypeError, "str, not bytes", message.body_as, bytes)

    def test_proton_reads_every_field(self):
        fields = {"id": 7, "correlation_id": uuid.uuid4(), "reply_to": "r", "subject": "s", "content_type": "a/b"}
        fields |= {"group_id": "g", "priority": 0, "ttl": 1.5, "properties": {"n": 1}}
        sent = oncemq.Message("x", **fields)
        sent.timestamp = datetime.fromtimestamp(1000, UTC)
        read = proton.Message()
        read.decode(encode("q", sent))
        self.assertEqual({name: getattr(read, name) for name in fields}, fields)
        self.assertEqual((read.body, read.address, read.durable, read.creation_time), ("x", "q", True, 1000))

    def test_decimals_keep_their_digits_and_text_stays_text(self):
        values = {"a": Decimal("12.50"), "b": "12.50", "c": Decimal("-1E+400"), "d": "1" * 256}
        message = round_trip([values], properties=values)
        self.assertEqual(repr((message.body, message.properties)), repr(([values], values)))
        self.assertEqual(decode(b"\0\x53\x77\xb1\0\0\0\x011").body, "1")  # another client's wide string

    def test_time_arrives_in_utc_and_whole_milliseconds(self):
        sent = datetime(1969, 7, 20, 22, 17, 40, 123999, timezone(timedelta(hours=2)))
        self.assertEqual(round_trip(sent).body.isoformat(), "1969-07-20T20:17:40.123000+00:00")

    def test_subclasses_are_sent_as_their_values(self):
        text = enum.Enum("Kind", {"JSON": "a/json"}, type=str).JSON
        message = round_trip(collections.OrderedDict(a=text, b=enum.IntEnum("N", "ONE").ONE), content_type=text)
        self.assertEqual(repr((message.body, message.content_type)), "({'a': 'a/json', 'b': 1}, 'a/json')")

    def test_bad_value_is_named(self):
        endless = []
        endless.append(endless)
        for body, text in [
            (datetime(2030, 1, 1), "no time zone"),
            (Decimal("NaN"), "finite"),
            ({1}, "type set"),
            (2**63, "64 bits"),
            (endless, "nested"),
            ([bytes(64 << 20)], "too large.*64 MiB"),
        ]:
            self.assertRaisesRegex((TypeError, ValueError), text, round_trip, body)

    def test_array_of_billions_of_nulls_is_refused(self):
        self.assertRaisesRegex(ValueError, "too many", Reader(b"\xf0\0\0\0\x05\xff\xff\xff\xff\x40").value)

    def test_malformed_value_is_refused(self):
        for encoded, text in [
            ("a1 05 61", "cut off"),
            ("b0", "cut off"),
            ("a2 01 61", "not an AMQP type"),
            ("c1 02 01 40", "without a value"),
            ("c0 02 02 40 40", "stated size"),
            ("c0 03 01 40 40", "stated size"),
        ]:
            self.assertRaisesRegex(ValueError, text, Reader(bytes.fromhex(encoded)).value)

    def test_section_may_have_a_name_instead_of_a_number(self):
        section = Described(proton.symbol("amqp:application-properties:map"), {"a": 1})
        self.assertEqual(decode(Writer().value(section)).properties, {"a": 1})

    def test_duplicate_id_may_be_a_bytearray(self):
        self.assertEqual(round_trip("x", duplicate_id=bytearray(b"d")).properties, {"_AMQ_DUPL_ID": b"d"})
