"""The examples that the clients of all languages share."""

import inspect
import json
import pathlib
import sqlite3
import unittest

from oncemq._identity import Onward, Place, Sending, decide
from oncemq.sql import Inbox, Outbox, Service, _outbox_claim
from oncemq.sql._body_hash import body_hash
from oncemq.sql._classify import is_transient
from oncemq.sql._database import Dialect
from oncemq.sql._service_limits import limits_to_set
from oncemq.sql._service_tables import Tables
from oncemq.sql._silence import SILENCE

# The classes of a driver whose package nobody knows.
OperationalError = type("OperationalError", (type("DatabaseError", (type("Error", (Exception,), {}),), {}),), {})


def driver_error(example):
    """Return an error with the shape that the database's usual driver gives it."""
    if example["database"] == "postgresql":
        return type("Error", (Exception,), {"__module__": "psycopg", "sqlstate": example["state"]})()
    if example["database"] == "mysql":
        return type("Error", (Exception,), {"__module__": "pymysql"})(example["number"])
    error = sqlite3.Error(example["text"])
    error.sqlite_errorcode = example["number"]
    return error


class Examples(unittest.TestCase):
    def read(self, file):
        examples = json.loads((pathlib.Path(__file__).parents[2] / "testdata" / file).read_text())
        self.assertTrue(examples)
        return examples

    def test_identity_of_a_message_that_is_sent_on(self):
        for example in self.read("identity.json"):
            name, want = example.pop("name"), example.pop("want")
            example["place"] = Place(**{"address": ""} | example["place"])
            self.assertEqual(decide(Sending(**example)), Onward(**want), name)

    def test_hashes_of_bodies(self):
        for example in self.read("body-hashes.json"):
            for sections in example["messages"]:
                self.assertEqual(body_hash(bytes.fromhex(sections)), example["hash"], example["name"])

    def test_statements_that_create_the_tables(self):
        for example in self.read("sql-ddl.json"):
            table, database = example["table"] or None, example["database"]
            tables = {
                "inbox": Inbox("c", table=table),
                "outbox": Outbox(table=table),
                "service": Tables({"inbox": None, "outbox": None}, False, False, False, Dialect.named(database)),
            }
            if example["of"] != "commits":  # Python has no last resource
                got, want = tables[example["of"]].ddl(database), example["statements"]
                self.assertEqual([each.split() for each in got], [each.split() for each in want])

    def test_limits_of_a_service(self):
        limits, defaults = self.read("sql-limits.json"), inspect.signature(Service).parameters
        for example in limits["transactions"]:
            got = limits_to_set(example["server"], example["limit_ms"] / 1000)
            self.assertEqual(got, example["sets"], example["name"])
        seconds = {
            "transaction": defaults["timeout"].default,
            "stop_grace": defaults["stop_grace"].default,
            "relay_silence": SILENCE,
            "claim_check": _outbox_claim.CHECK_EVERY,
            "claim_broker_wait": _outbox_claim.BROKER_WAIT,
            "claim_owner_wait": _outbox_claim.OWNER_WAIT,
        }
        self.assertEqual({name: each * 1000 for name, each in seconds.items()}, limits["times_ms"])
        self.assertEqual({Dialect.named(name): each for name, each in limits["place"].items()}, _outbox_claim.HERE)

    def test_sql_errors_that_count_a_failure(self):
        for example in self.read("sql-errors.json"):
            self.assertEqual(is_transient(driver_error(example)), not example.get("counts"), example["name"])

    def test_errors_of_an_unknown_driver_are_judged_by_their_codes(self):
        for example in self.read("sql-errors.json"):
            shapes = {
                "postgresql": [(example.get("state"), "text"), ({"C": example.get("state")},)],
                "mysql": [(example.get("number"), "text")],
            }
            for arguments in shapes.get(example["database"], []):
                self.assertEqual(is_transient(OperationalError(*arguments)), not example["counts"], example["name"])

    def test_operational_error_without_a_code_is_a_lost_connection_except_on_sqlite(self):
        self.assertTrue(is_transient(OperationalError("the server has gone")))
        self.assertFalse(is_transient(sqlite3.OperationalError("Could not decode to UTF-8")))
        self.assertFalse(is_transient(type("DatabaseError", (Exception,), {})(1213)))  # a program's own
