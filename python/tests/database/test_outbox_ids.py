"""The duplicate IDs that an outbox derives from a received message. Equal IDs make the broker skip a message."""

import hashlib
import pickle
from dataclasses import replace

import pytest
from oncemq._onward import content_of
from oncemq._sections import decode


def ids(site):
    return [decode(bytes(each)).duplicate_id for each in site.ask("SELECT message FROM oncemq_outbox ORDER BY seq")]


def work_in_an_empty_inbox(site, message, records):
    """The empty inbox stands for a restored database, or for another one."""

    def work(db, message):
        site.outbox.add(db, "out", "done")
        site.outbox.add(db, "out", message)

    site.ask("DELETE FROM oncemq_inbox")
    if records:
        with site.transaction() as db:
            assert site.inbox.record(db, message)
            work(db, message)
    else:
        assert site.inbox.handle(site.db, message, work)


@pytest.mark.parametrize("records", [False, True])
def test_only_a_replay_repeats_the_ids_of_another_delivery(site, client, cluster, records):
    def deliver(commits):
        with client.transaction() as tx:
            work_in_an_empty_inbox(site, tx.receive(site.queue, timeout=600), records)
            if not commits:
                tx.rollback()

    cluster.run("policy", "set", site.queue, "history=1h", "max-failures=2")
    client.send(site.queue, "1")
    deliver(commits=False)
    deliver(commits=False)
    client.send("elsewhere", "")  # its commit follows the rollback on the same connection
    cluster.run("dlq", "retry", "DLQ." + site.queue)
    deliver(commits=True)
    assert len(set(ids(site))) == 6
    cluster.run("msg", "replay", "--same-work", site.queue)
    deliver(commits=True)
    assert ids(site)[6] == ids(site)[4]


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
def test_messages_can_be_added_while_rows_are_returned(site, client):
    client.send(site.queue, "1")
    with client.transaction() as tx, site.transaction() as db:
        message = tx.receive(site.queue, timeout=600)
        assert site.inbox.record(db, message)
        for _ in db.execute("INSERT INTO done VALUES (1), (2), (3) RETURNING n"):
            site.outbox.add(db, "out", message)
    assert len(set(ids(site))) == 3


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
@pytest.mark.parametrize("records", [False, True])
def test_each_load_of_a_pickled_message_gives_other_ids(site, client, records):
    client.send(site.queue, "1")
    with client.transaction() as tx:
        pickled = pickle.dumps(tx.receive(site.queue, timeout=600))
    for _ in range(2):
        work_in_an_empty_inbox(site, pickle.loads(pickled), records)
    assert len(set(ids(site))) == 4


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
def test_so_it_does_with_one_handler_while_the_original_exists(site, client):
    handler = site.inbox.handler(site.connect, lambda db, message: site.outbox.add(db, "out", "done"))
    client.send(site.queue, "1")
    with client.transaction() as tx:
        message = tx.receive(site.queue, timeout=600)
        for _ in range(2):
            site.ask("DELETE FROM oncemq_inbox")
            handler(tx, pickle.loads(pickle.dumps(message)))
    assert len(set(ids(site))) == 2


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
@pytest.mark.parametrize("way", ["purged", "consumed", "copy"])
def test_replay_of_unfinished_work_gives_other_ids(site, client, cluster, way):
    cluster.run("policy", "set", site.queue, "history=1h")
    client.send(site.queue, "1")
    if way == "copy":
        cluster.run("queue", "purge", "--yes", site.queue)
        cluster.run("msg", "replay", "--reason", "purged", site.queue)
    with client.transaction() as tx:
        work_in_an_empty_inbox(site, tx.receive(site.queue, timeout=600), records=False)
        tx.rollback()
    client.send("elsewhere", "")  # its commit follows the rollback on the same connection
    cluster.run(*(("queue", "purge", "--yes") if way == "purged" else ("msg", "recv")), site.queue)
    reason = "consumed" if way == "consumed" else "purged"
    cluster.run("msg", "replay", "--same-work", "--name", "again", "--reason", reason, site.queue)
    with client.transaction() as tx:
        work_in_an_empty_inbox(site, tx.receive(site.queue, timeout=600), records=False)
    assert len(set(ids(site))) == 4


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
def test_only_an_invented_id_is_marked_and_its_parts_stay_so(site, client):
    with site.transaction() as db:
        site.outbox.add(db, "out", "x")
        site.outbox.add(db, "out", "x", duplicate_id="own")
    invented, own = (decode(bytes(each)) for each in site.ask("SELECT message FROM oncemq_outbox ORDER BY seq"))
    assert own._invented_id is None
    # Derived IDs follow from the content, and must stay as in earlier releases.
    assert content_of("out", invented) == content_of("out", replace(invented, _invented_id=None))
    client.send(site.queue, invented)
    with client.transaction() as tx:
        whole = tx.receive(site.queue, timeout=600)
        for body in "ab":
            tx.send(site.queue + ".parts", replace(whole, body=body))
    with client.transaction() as tx:
        for _ in "ab":
            part = tx.receive(site.queue + ".parts", timeout=600)
            assert part.duplicate_id == part._invented_id


@pytest.mark.parametrize("records", [False, True])
def test_what_the_work_adds_names_its_cause(site, client, records):
    client.send(site.queue, "1", duplicate_id="order-1")
    with client.transaction() as tx:
        work_in_an_empty_inbox(site, tx.receive(site.queue, timeout=600), records)
    with site.transaction() as db:
        site.outbox.add(db, "out", "without a cause")
    cause = f"{hashlib.sha256(b'order-1').hexdigest()[:16]} {site.queue}".encode()
    rows = site.ask("SELECT message FROM oncemq_outbox ORDER BY seq")
    assert [cause in bytes(each) for each in rows] == [True, True, False]
