"""Batch handlers. Unless a test says otherwise, its messages are in the queue before its one worker starts."""

import asyncio
import contextlib
import itertools
import json
import threading
import time
import tracemalloc

import django.db.transaction
import oncemq.sql
import pytest
import sqlalchemy
from oncemq._sections import decode
from oncemq._waiting import block
from oncemq.sql._service_guard import latest
from test_service import NO_BROKER, PATIENCE, Sale, done, entered, on
from test_service_round_trips import Meter


class Till:
    """A service with a batch handler for a new queue. calls has the numbers of each call, and attempts theirs."""

    def __init__(self, shop, *settings, service=None, **options):
        self.shop, self.service = shop, service or shop.service(relay=False)
        self.queue = shop.queue("sales", *settings)
        self.calls, self.attempts = [], []
        self._options = {"concurrency": 1} | options

    def handle(self, function):
        async def book(db, sales: list[Sale]):
            self.calls.append([each.n for each in sales])
            self.attempts.append([(each.number, each.message.delivery_count) for each in self.service.attempts])
            await self.shop.run(db, "INSERT INTO done VALUES " + ", ".join(f"({each.n})" for each in sales))
            await done(function(db, sales))

        def plain(db, sales: list[Sale]):
            block(book, db, sales)

        self.service.handle_batch(self.queue, **self._options)(book if self.shop.awaited else plain)

    def fill(self, messages):
        fill(self.shop.cluster, self.queue, messages)

    async def drain(self):
        async with entered(self.service):
            await self.shop.until(lambda: not self.shop.cluster.depth(self.queue))

    def booked(self):
        return [n for (n,) in self.shop.own.execute("SELECT n FROM done ORDER BY ctid")]

    def dead_letters(self):
        with oncemq.connect(self.shop.cluster.urls) as client, client.transaction() as tx:
            return tx.receive_batch("DLQ." + self.queue, 100, timeout=0)


def fill(cluster, queue, messages):
    with oncemq.connect(cluster.urls) as client, client.transaction() as tx:
        for each in messages:
            tx.send(queue, each)


def sale(n, **fields):
    return oncemq.json_message(Sale(n), **fields)


def stored(shop):
    return [decode(row) for (row,) in shop.own.execute("SELECT message FROM oncemq.outbox ORDER BY seq")]


async def pause(shop):
    await done((asyncio.sleep if shop.awaited else time.sleep)(0.02))


def test_bad_options_and_annotations_are_refused():
    service = oncemq.sql.Service("shop", NO_BROKER, "sqlite:///unused.db")
    for name, value in ("size", 0), ("size", 1001), ("max_bytes", 0), ("wait", -1), ("wait", float("inf")):
        with pytest.raises(ValueError, match=name):
            service.handle_batch("sales", **{name: value})

    def book(db, sale: Sale): ...

    with pytest.raises(TypeError, match=r"list\[Order\]"):
        service.handle_batch("sales")(book)


@on("url async-url", long=["engine"])
async def test_a_batch_and_its_sends_take_a_fixed_number_of_round_trips(shop):
    meter = Meter(shop)
    till = Till(shop, size=40)

    @till.handle
    async def announce(db, sales):
        for index, each in enumerate(sales):
            await done(till.service.send(db, "receipts", each, group_id=f"g{each.n}", cause=index))

    till.fill(sale(n, group_id=f"g{n % 3}") for n in range(80))
    await till.drain()
    assert till.calls == [list(range(40)), list(range(40, 80))]
    assert [each.read_json(Sale).n for each in stored(shop)] == till.booked() == list(range(80))
    if shop.way.endswith("url"):
        last = [each[0] for each in meter.trips[-7:]]
        assert last == ["BEGIN", "SELECT", "INSERT", "SELECT", "INSERT", "SELECT", "COMMIT"]
    assert shop.count("oncemq.inbox WHERE handled_at < 1e15") == 160


@on("url async-url django")
async def test_bad_messages_fail_alone(shop):
    till = Till(shop, "max-failures=1")

    @till.handle
    async def check(db, sales):
        numbers = [each.n for each in sales]
        sales[0].n = -1  # no later call may see these changes
        sales.clear()
        if 2 in numbers:
            raise oncemq.Reject("two")
        if 5 in numbers:
            await shop.run(db, "SELECT 1 / 0")

    till.fill([*map(sale, range(8)), oncemq.Message("no JSON"), sale(9), sale(10)])
    await till.drain()
    assert till.booked() == [0, 1, 3, 4, 6, 7, 9, 10]
    reasons = [(each.body, each.dead_letter.reason) for each in till.dead_letters()]
    assert reasons == [('{"n":2}', "rejected"), ('{"n":5}', "max-failures"), ("no JSON", "rejected")]
    assert set(itertools.chain(*till.attempts)) == {(1, 0)}


@on("url async-url", long=["url"])
async def test_only_its_own_group_waits_for_a_message(shop):
    till = Till(shop, size=8)
    is_repaired = threading.Event()

    @till.handle
    async def check(db, sales):
        if not is_repaired.is_set() and Sale(4) in sales:
            raise oncemq.RetryAfter(PATIENCE)
        if not is_repaired.is_set() and Sale(6) in sales:
            await shop.run(db, "SELECT missing FROM done")

    till.fill(sale(n, group_id=f"g{n % 3}") for n in range(21))
    async with entered(till.service):
        await shop.until(lambda: shop.count("done") >= 10)
        assert sorted(till.booked()) == [0, 1, 2, 3, 5, 8, 11, 14, 17, 20]
        is_repaired.set()
        shop.cluster.run("queue", "retry", till.queue)
        await shop.until(lambda: not shop.cluster.depth(till.queue))
    assert sorted(till.booked(), key=lambda n: n % 3) == sorted(range(21), key=lambda n: n % 3)
    assert {failures for _, failures in itertools.chain(*till.attempts)} == {0}


@on("async-url", long=["url"])
async def test_no_message_of_an_exclusive_queue_passes_a_failed_one(shop):
    till = Till(shop, "exclusive=true", size=4)
    errors = [RuntimeError("again"), oncemq.RetryLater("later")] * 3

    @till.handle
    def check(db, sales):
        if Sale(1) in sales and errors:
            raise errors.pop()

    till.fill(map(sale, range(10)))
    await till.drain()
    assert till.booked() == list(range(10)) and not errors


@on("url", long=["async-url"])
async def test_a_failed_commit_returns_the_next_batch_first(shop):
    till = Till(shop, size=3)
    shop.own.execute("ALTER TABLE done ADD UNIQUE (n) DEFERRABLE INITIALLY DEFERRED; INSERT INTO done VALUES (2)")

    @till.handle
    def repair(db, sales):
        if till.service.attempts[0].message.delivery_count:
            shop.own.execute("DELETE FROM done WHERE n = 2")

    till.fill(sale(n, group_id="g") for n in range(9))
    await till.drain()
    assert till.booked() == list(range(9))
    assert till.calls[:6] == [[0, 1, 2], [0], [1, 2], [1], [2], [2]]


@on("url async-url django")
async def test_a_known_id_is_a_repeat_only_with_its_body(shop):
    till = Till(shop)
    till.handle(lambda db, sales: None)
    ids = [(1, "a"), (2, "b"), (1, "a"), (3, "c"), (4, "b"), (5, "é \"'\\%?:{}"), (2, "b"), (6, "d")]
    till.fill(sale(n, id=id) for n, id in ids)
    await till.drain()
    assert till.calls == [[1, 2], [3], [5], [6]]
    assert [each.read_json(Sale).n for each in till.dead_letters()] == [4]


@on("url", long=["url"])
async def test_a_batch_of_repeats_writes_so_that_it_waits_for_a_standby(shop):
    meter = Meter(shop)
    till = Till(shop, size=3)
    till.handle(lambda db, sales: None)
    till.fill(sale(n % 3, id=str(n % 3)) for n in range(6))
    await till.drain()
    assert till.calls == [[0, 1, 2]] and sum(each == ["DO"] for each in meter.trips) == 1


@on("url async-url", long=["django"])
async def test_a_send_gets_the_id_and_lineage_that_a_single_handler_gives_it(shop):
    till, single = Till(shop, size=3), shop.service(relay=False)
    errors = [RuntimeError("the halves must get the same IDs")]

    @till.handle
    async def announce(db, sales):
        for _, index in itertools.product(range(2), range(len(sales))):
            await done(till.service.send(db, "receipts", "the same", cause=index))
        if errors:
            raise errors.pop()

    @shop.handle(single, till.queue)
    async def announce_one(db, sale):
        await done(single.send_all(db, [("receipts", "the same")] * 2))

    async def sent_by(service):
        """A new queue and an empty inbox stand for a restore and a replay."""
        till.fill(sale(n, id=str(n)) for n in range(5))
        async with entered(service):
            await shop.until(lambda: not shop.cluster.depth(till.queue))
        sent = {(each.duplicate_id, each._inbox_notes.rpartition(":")[2]) for each in stored(shop)}
        rows = shop.own.execute("SELECT consumer, id FROM oncemq.inbox ORDER BY 1, 2").fetchall()
        shop.own.execute("TRUNCATE oncemq.inbox, oncemq.outbox")
        shop.cluster.run("queue", "rm", till.queue, "-y")
        shop.queue("sales")
        return sent, rows

    sent, rows = await sent_by(till.service)
    assert len(sent) == 10 and (sent, rows) == await sent_by(single)


@on("url async-url django")
async def test_a_send_needs_a_cause_and_goes_with_its_savepoint(shop):
    till = Till(shop)
    send = till.service.send

    @till.handle
    async def announce(db, sales):
        for cause, error in (None, TypeError), (1, ValueError), (-1, ValueError):
            with pytest.raises(error, match="oncemq.sql.BATCH"):
                await done(send(db, "receipts", "refused", cause=cause))
        await done(send(db, "receipts", "before", cause=oncemq.sql.BATCH))
        for word in "undone", "kept":
            savepoint = django.db.transaction.atomic(db.alias) if shop.way == "django" else db.begin_nested()
            with contextlib.suppress(KeyError):
                async with entered(savepoint):
                    await done(send(db, "receipts", word, cause=0))
                    if word == "undone":
                        raise KeyError

    result = await done(till.service.deliver(till.queue, Sale(1)))
    assert [each.read_json() for each in result.sent] == ["before", "kept"], result.error
    assert not shop.count("oncemq.inbox WHERE id LIKE 'ended.%'")


@on("url", long=["async-url"])
async def test_batches_that_send_to_the_same_groups_do_not_deadlock(shop):
    till = Till(shop, size=2, wait=PATIENCE, concurrency=2)
    halfway = []

    @till.handle
    async def announce(db, sales):
        first, second = "ab" if Sale(0) in sales else "ba"
        await done(till.service.send(db, "receipts", 1, group_id=first, cause=0))
        halfway.append(first)
        await shop.until(lambda: len(halfway) >= 2)
        await done(till.service.send(db, "receipts", 2, group_id=second, cause=1))

    till.fill(map(sale, range(4)))
    await till.drain()
    assert sorted(halfway) == ["a", "b"] and len(stored(shop)) == 4 and not shop.errors


@on("url async-url", long=["django"])
async def test_after_the_time_limit_each_message_comes_alone_with_no_failure(shop):
    till = Till(shop, "max-failures=1", timeout=PATIENCE, concurrency=2, size=4, wait=PATIENCE)
    may_return = threading.Event()

    @till.handle
    async def hang(db, sales):
        if len(sales) > 1:
            latest.get().renew(0)  # a short limit would also strike the later calls on a slow machine
        while len(sales) > 1 and not may_return.is_set():  # only asyncio can cancel it
            await pause(shop)

    till.fill(sale(n, group_id="g") for n in range(4))
    async with entered(till.service):
        await shop.until(lambda: not shop.cluster.depth(till.queue))
        may_return.set()
    assert till.calls == [[0, 1, 2, 3], [0], [1], [2], [3]] and till.booked() == [0, 1, 2, 3]


@on("url", long=["async-url"])
async def test_a_part_that_hangs_holds_up_neither_earlier_nor_later_ones(shop):
    till, other = Till(shop, timeout=PATIENCE), shop.service(relay=False)
    may_return = threading.Event()

    @till.handle
    async def hang(db, sales):
        if Sale(2) in sales and len(sales) > 1:
            raise RuntimeError("cut it")
        while sales == [Sale(2)] and not may_return.is_set():
            await pause(shop)

    @shop.handle(other, till.queue)
    async def book(db, sale: Sale):
        await shop.run(db, f"INSERT INTO done VALUES ({sale.n})")

    till.fill(map(sale, range(8)))
    async with entered(till.service):
        await shop.until(lambda: [2] in till.calls)
        async with entered(other):
            await shop.until(lambda: shop.cluster.depth(till.queue) == 1)
        may_return.set()
    assert sorted(till.booked()) == list(range(8))


@on("url async-url", long=["django"])
async def test_a_database_that_cannot_be_used_needs_no_search(shop):
    till = Till(shop, "max-failures=1")
    till.handle(lambda db, sales: None)
    async with entered(till.service):
        shop.own.execute("ALTER TABLE oncemq.inbox RENAME TO away")
        till.fill(sale(n, group_id="g") for n in range(64))
        await shop.until(lambda: len(shop.errors) >= 2)
        shop.own.execute("ALTER TABLE oncemq.away RENAME TO inbox")
        await shop.until(lambda: not shop.cluster.depth(till.queue))
    assert till.booked() == list(range(64))
    assert till.attempts[0][0][0] > 2  # each error has cost a whole delivery, where a search would take seven


@on("url", long=["async-url"])
async def test_a_batch_ends_at_max_bytes_even_while_it_may_wait(shop):
    till = Till(shop, max_bytes=25_000, wait=PATIENCE)
    till.handle(lambda db, sales: None)
    till.fill(oncemq.Message(json.dumps({"n": n, "padding": "x" * 10_000})) for n in range(6))
    await till.drain()
    assert till.calls == [[0, 1, 2], [3, 4, 5]]


@on("async-url", long=["url"])
async def test_a_wait_ends_at_its_deadline(shop):
    till = Till(shop, wait=0.05)
    till.handle(lambda db, sales: None)
    till.fill([sale(1)])
    await till.drain()
    assert till.calls == [[1]]


@pytest.mark.parametrize("site", ["sqlite-session", "mariadb-session", "mysql-session"], indirect=True)
def test_other_databases_take_batches_with_a_fixed_number_of_statements(site, cluster):
    service, statements, counts = oncemq.sql.Service("tests", cluster.urls, site.engine, relay=False), [], []
    finished = threading.Event()

    @service.handle_batch(site.queue, size=20, concurrency=1)
    def book(db, numbers):
        counts.append(len(statements))
        site.run(db, "INSERT INTO done VALUES " + ", ".join(f"({n})" for n in numbers))
        for index, n in enumerate(numbers):
            service.send(db, "receipts", n, group_id=str(n), cause=index)
        if 49 in numbers:
            finished.set()

    def note(*arguments):
        statements.append(arguments[2])

    fill(cluster, site.queue, (oncemq.json_message(n, id=str(n)) for n in [*range(40), *range(30, 50)]))
    sqlalchemy.event.listen(site.engine, "before_cursor_execute", note)
    with service:
        assert finished.wait(PATIENCE)
    sqlalchemy.event.remove(site.engine, "before_cursor_execute", note)
    assert site.done() == list(range(50)) and len(site.ask("SELECT seq FROM oncemq_outbox")) == 50
    assert site.ask("SELECT count(*) FROM oncemq_inbox WHERE handled_at < 1e15") == [100]
    assert sum("oncemq_inbox" in each for each in statements[counts[0] : counts[1]]) == 3


@on("url", long=["async-url"])
async def test_a_backlog_of_large_messages_takes_the_memory_of_a_few_batches(shop):
    size, count, max_bytes = 1 << 20, 60, 4 << 20
    till = Till(shop)
    till.handle(lambda db, sales: None)
    for n in range(count):
        till.fill([oncemq.Message(json.dumps({"n": n, "padding": "x" * size}))])
    tracemalloc.start()
    try:
        await till.drain()
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert till.booked() == list(range(count)) and peak < 10 * max_bytes


@on("url async-url", long=["url"])
async def test_workers_open_their_connections_before_they_take_messages(shop):
    till = Till(shop, concurrency=4)
    till.handle(lambda db, sales: None)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("oncemq.sql._service_call._WARM_UP", PATIENCE)
        async with entered(till.service):
            await shop.until(lambda: till.service._attached)
            assert shop.count("pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()") >= 4
