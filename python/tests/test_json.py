"""Bodies that are JSON."""

import enum
import unittest
from dataclasses import dataclass
from datetime import UTC, datetime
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
