"""Bodies that are JSON."""

import enum
import unittest
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from uuid import UUID

import pydantic
from oncemq import Message, Reject, json_message


class Size(enum.Enum):
    LARGE = "large"


class Line(pydantic.BaseModel):
    unit_price: Decimal = pydantic.Field(alias="unitPrice")


@dataclass
class Order:
    id: UUID
    size: Size
    placed: datetime
    total: Decimal
    lines: list[Line]


class JSON(unittest.TestCase):
    def test_typed_value_comes_back_from_text_and_bytes(self):
        total = Decimal("12345678901234567.80")
        order = Order(UUID(int=7), Size.LARGE, datetime.now(UTC), total, [Line(unitPrice=total)])
        sent = json_message(order, group_id="alice")
        self.assertEqual((sent.content_type, sent.group_id), ("application/json", "alice"))
        for body in (sent.body, "\ufeff" + sent.body, sent.body.encode("utf-8-sig")):
            self.assertEqual(Message(body).read_json(Order), order)
            self.assertEqual(Message(body).read_json()["total"], "12345678901234567.80")

    def test_decimal_gets_the_digits_of_a_number(self):
        class Payment(pydantic.BaseModel, strict=True):
            lines: tuple[Line, ...]
            day: date
            rate: float
            cents: int = 0

        for number in ("1.123456789012345678", "12.50", "0.10000000000000001", "1E+30", "0.00", "9" * 30, "0.1"):
            body = f'{{"lines": [{{"unitPrice": {number}}}], "day": "2027-01-05", "rate": 0.333333333333333333333}}'
            payment = Message(body).read_json(Payment)
            self.assertEqual((str(payment.lines[0].unit_price), payment.rate), (number, 1 / 3))
            self.assertEqual(str(Message(number).read_json(Decimal | None)), number)
        with self.assertRaisesRegex(Reject, "cents"):
            Message(body[:-1] + ', "cents": "1"}').read_json(Payment)

    def test_fraction_without_a_type_is_a_decimal_only_if_no_float_holds_it(self):
        body = "[12.50, 0.0, 0.30000000000000004, 0.10000000000000001, 1.123456789012345678, 1e400, 1e-400]"
        wanted = [12.5, 0.0, 0.1 + 0.2, 0.1, Decimal("1.123456789012345678"), Decimal("1e400"), Decimal("1e-400")]
        for kind in (None, list, list[object]):
            self.assertEqual(repr(Message(body).read_json(kind)), repr(wanted))
        self.assertRaises(Reject, Message("1e" + "9" * 30).read_json)

    def test_long_floats_are_read_alike_beside_any_other_value(self):
        others = {"0.30000000000000005": Decimal("0.30000000000000005"), "1e-07": 1e-7, '"a b"': "a b"}
        others |= {"9007199254740993.0": Decimal("9007199254740993.0"), '"\\ud800"': "\ud800", "9" * 30: 10**30 - 1}
        for text, value in others.items():
            self.assertEqual(repr(Message(f"[0.30000000000000004,\n {text}]").read_json()), repr([0.1 + 0.2, value]))
        for text in ("NaN", "1 2", "1,"):
            self.assertRaises(Reject, Message(f"[0.30000000000000004, {text}]").read_json)

    def test_long_fraction_that_is_sent_on_stays_a_number(self):
        body = '{"avg":33.3333333333333333,"text":"33.3333333333333333"}'
        self.assertEqual(json_message(Message(body).read_json()).body, body)
        self.assertEqual(json_message(Message("33.3333333333333333").read_json(Decimal)).body, '"33.3333333333333333"')

    def test_bad_body_is_rejected_with_the_reason(self):
        bad = [("pears", "Expecting value"), ("{}{}", "Extra data"), ("[NaN]", "NaN"), (b'"\xff"', "utf-8")]
        bad += [({}, "neither text nor bytes"), (None, "neither"), ("[" * 100_000, "not JSON")]
        for body, reason in bad:
            with self.assertRaisesRegex(Reject, reason):
                Message(body).read_json()
        with self.assertRaisesRegex(Reject, r"does not fit list\[Line\]: 0.unitPrice: Field required$"):
            Message("[{}]").read_json(list[Line])

    def test_value_that_json_cannot_hold_is_refused(self):
        self.assertRaises(ValueError, json_message, float("nan"))
        self.assertRaisesRegex(TypeError, "bytes", json_message, [b""])
