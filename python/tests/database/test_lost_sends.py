"""A function's sends that are rolled back after the database's commit."""

import contextlib

import pytest
from oncemq import Reject

pytestmark = pytest.mark.parametrize("site", ["postgres-dbapi"], indirect=True)


def handle_next(site, tx):
    def work(db, message):
        tx.send("ship", "it")
        tx.send("bill", "it")

    return site.inbox.handle(site.db, tx.receive(site.queue, timeout=600), work)


@pytest.fixture(autouse=True)
def lose_sends(site, client):
    client.send(site.queue, "1")
    with contextlib.suppress(InterruptedError), client.transaction() as tx:
        assert handle_next(site, tx)
        raise InterruptedError


@pytest.mark.parametrize(("second", "enough"), [("audit", False), ("queue://bill", True)])
def test_only_sends_to_the_same_addresses_make_up_for_them(site, client, second, enough):
    outcome = contextlib.nullcontext() if enough else pytest.raises(Reject, match="sends were rolled back")
    with outcome, client.transaction() as tx:
        assert not handle_next(site, tx)
        tx.send("ship", "it")
        tx.send(second, "it")


def test_work_for_another_message_does_not(site, client):
    client.send(site.queue, "2")
    with pytest.raises(Reject, match="sends were rolled back"), client.transaction() as tx:
        assert [handle_next(site, tx), handle_next(site, tx)] == [False, True]


def test_nothing_does_if_the_addresses_are_unknown(site, client):
    site.ask("DELETE FROM oncemq_inbox WHERE id ~ '^sent[.].*[.]'")
    with pytest.raises(Reject, match="sends were rolled back"), client.transaction() as tx:
        handle_next(site, tx)
        tx.send("ship", "it")
        tx.send("bill", "it")
