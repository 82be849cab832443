"""The examples that the clients of all languages share."""

import json
import pathlib
import sqlite3
import unittest

from oncemq._identity import Onward, Place, Sending, decide
from oncemq.sql._body_hash import body_hash
from oncemq.sql._classify import is_transient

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
