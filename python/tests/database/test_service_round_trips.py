"""The round trips of a service, counted on the wire, and what must still hold where statements share one."""

import asyncio
import contextlib
import socket
import threading

import oncemq.sql
import pytest
import sqlalchemy.orm
from oncemq._connection import Connection
from oncemq._driver import sleep
from oncemq.sql import _relay, _relay_turn
from test_service import NO_BROKER, PATIENCE, done, entered, on


class Meter:
    """A proxy in front of a shop's database. trips has the commands that each round trip has completed."""

    def __init__(self, shop):
        self.trips = []
        self._server = shop.url.host, shop.url.port
        listener = socket.create_server(("127.0.0.1", 0))
        shop.url = shop.url.set(port=listener.getsockname()[1]).update_query_dict({"sslmode": "disable"})
        shop.text = shop.url.render_as_string(hide_password=False)
        shop.ends += [listener.close, lambda: listener.shutdown(socket.SHUT_RDWR)]
        _in_thread(self._accept, listener)

    def _accept(self, listener):
        while client := listener.accept()[0]:
            server = socket.create_connection(self._server)
            _in_thread(self._forward, client, server)
            _in_thread(self._count, server, client)

    def _forward(self, client, server):
        with client, server:
            while sent := client.recv(1 << 16):
                server.sendall(sent)
            server.shutdown(socket.SHUT_RDWR)

    def _count(self, server, client):
        commands, answer = [], b""
        with server.makefile("rb") as answers:
            while header := answers.read(5):
                body = answers.read(int.from_bytes(header[1:]) - 4)
                answer += header + body
                if header.startswith(b"C"):
                    commands.append(body.decode().rstrip("\0").partition(" ")[0])
                if header.startswith(b"Z"):
                    self.trips.append(commands)
                    commands = []
                if header.startswith((b"Z", b"R", b"E")):
                    client.sendall(answer)
                    answer = b""


def _in_thread(function, *arguments):
    def run():
        with contextlib.suppress(OSError):  # a socket is closed
            function(*arguments)

    threading.Thread(target=run, daemon=True).start()


@on("url async-url", long=["url"])
async def test_a_transaction_takes_few_round_trips(shop):
    meter, service = Meter(shop), shop.service(NO_BROKER)

    async def cost(messages):
        before = len(meter.trips)
        async with entered(service.transaction()) as db:
            await shop.run(db, "INSERT INTO done VALUES (1)")
            await done(service.send_all(db, messages))
        return len(meter.trips) - before

    await shop.place(service, "sales")
    assert await cost([("sales", 1)]) == 4
    assert await cost([("sales", oncemq.json_message(1, group_id="g"))]) == 5
    assert await cost(("sales", oncemq.json_message(n, group_id=str(n))) for n in range(2000)) <= 20
    assert shop.count("oncemq.outbox") == 2003


@on("url", long=["async-url"])
async def test_a_handler_takes_five_round_trips_and_an_idle_relay_one_statement(shop):
    meter, queue = Meter(shop), shop.queue("sales")
    sender, worker = shop.service(), shop.service(relay=False)

    @shop.handle(worker, queue)
    async def book(db, sale):
        await shop.run(db, "INSERT INTO done VALUES (1)")

    await shop.place(sender, queue)
    async with entered(sender):
        await shop.until(lambda: meter.trips[-5:] == [["SELECT"]] * 5 and shop.cluster.depth(queue))
    async with entered(worker):
        await shop.until(lambda: not shop.cluster.depth(queue))
    assert [each[0] for each in meter.trips[-5:]] == ["BEGIN", "SELECT", "INSERT", "SELECT", "COMMIT"]


@on("url async-url")
async def test_a_worker_goes_on_during_the_brokers_commit(shop):
    service, queue = shop.service(), shop.queue("sales")
    may_commit, real_commit = threading.Event(), Connection.commit

    @shop.handle(service, queue, concurrency=2)
    async def book(db, sale):
        await shop.run(db, "INSERT INTO done VALUES (1)")

    async def commit(*arguments):
        await sleep(PATIENCE, may_commit.is_set)
        await real_commit(*arguments)

    with oncemq.connect(shop.cluster.urls) as client:
        for n in range(6):
            client.send(queue, oncemq.json_message(n))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Connection, "commit", commit)
        patch.setattr(Connection, "has_arrived", lambda *_: True)  # it need not win a race with the database's commit
        async with entered(service):
            await shop.until(lambda: shop.count("done") == 4)
            assert shop.cluster.depth(queue) == 6
            may_commit.set()
            await shop.until(lambda: not shop.cluster.depth(queue))
    assert shop.count("done") == 6


@on("url async-url", long=["django", "asyncpg"])
async def test_each_commit_wakes_the_relay_also_during_a_pass(shop):
    service, first, second = shop.service(), shop.queue("first"), shop.queue("second")
    polls, real_poll, real_relay = [], _relay.poll, _relay.Relay

    @shop.handle(service, first)
    async def forward(db, sale):
        await done(service.send(db, second, sale))

    async def poll(*arguments):
        found = await real_poll(*arguments)
        polls.append(found)
        if len(polls) == 1:  # the relay has just found nothing
            await service._pool.wait([service._pool.spawn(lambda: shop.place(service, first))], PATIENCE)
        return found

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_relay, "poll", poll)
        patch.setattr("oncemq.sql._service.Relay", lambda *given: real_relay(*given[:-1], 2 * PATIENCE))
        async with entered(service):
            await shop.until(lambda: shop.cluster.depth(second))


@on("engine", long=["engine"])
async def test_its_own_begin_has_the_engines_options(shop):
    engine = shop.database(1).execution_options(isolation_level="SERIALIZABLE", postgresql_deferrable=True)
    with oncemq.sql.Service("shop", NO_BROKER, engine).transaction() as db:
        query = "SELECT current_setting('transaction_isolation'), current_setting('transaction_deferrable')"
        assert db.execute(sqlalchemy.text(query)).one() == ("serializable", "on")
    with pytest.raises(sqlalchemy.exc.InternalError, match="read-only"):
        reader = engine.execution_options(postgresql_readonly=True)
        with oncemq.sql.Service("shop", NO_BROKER, reader).transaction() as db:
            await shop.run(db, "INSERT INTO done VALUES (1)")


@on("engine", long=["engine"])
async def test_the_pool_gets_its_connection_back_as_it_was(shop):
    engine, seen = sqlalchemy.create_engine(shop.database(1).url, pool_reset_on_return=None), []
    shop.ends.append(engine.dispose)
    service = oncemq.sql.Service("shop", NO_BROKER, engine)

    @sqlalchemy.event.listens_for(engine, "checkin")
    def note(driver, _):
        seen.append((driver.info.transaction_status.name, {"commit", "rollback"} & set(vars(driver))))

    def veto(_):
        raise KeyError

    await shop.place(service, "sales")
    with pytest.raises(KeyError), service.transaction() as db:
        sqlalchemy.event.listen(db, "before_commit", veto)
    with pytest.raises(oncemq.sql.NoTransaction), service.transaction() as db:
        db.connection().connection.cursor().execute("ROLLBACK AND CHAIN; INSERT INTO done VALUES (1)")
    assert seen == [("IDLE", set())] * 4 and not shop.count("done")


@on("url async-url", long=["url"])
async def test_a_connection_that_is_lost_before_the_commit_leaves_no_doubt(shop):
    with pytest.raises(sqlalchemy.exc.OperationalError):
        async with entered((service := shop.service(NO_BROKER)).transaction()) as db:
            await done(service.send(db, "sales", 1))
            pid = await done(db.scalar(sqlalchemy.text("SELECT pg_backend_pid()")))
            shop.own.execute("SELECT pg_terminate_backend(%s, 60000)", [pid])
    await shop.place(service, "sales")
    assert shop.count("oncemq.outbox") == 1


@on("async-url", long=["async-url"])
async def test_a_cancellation_during_begin_costs_only_its_own_connection(shop):
    service = shop.service(NO_BROKER)

    async def connection_id(others):
        async with service.transaction() as db:
            await others.wait()
            return await db.scalar(sqlalchemy.text("SELECT pg_backend_pid()"))

    async def connection_ids():
        both = asyncio.Barrier(2)
        return set(await asyncio.gather(connection_id(both), connection_id(both)))

    async def cancel(*_):
        raise asyncio.CancelledError

    await shop.place(service, "sales")
    before = await connection_ids()
    with pytest.MonkeyPatch.context() as patch, pytest.raises(asyncio.CancelledError):
        patch.setattr("oncemq.sql._libpq._readable", cancel)
        while True:  # an answer may be there before the wait
            await shop.place(service, "sales")
    assert len(before & await connection_ids()) == 1


@on("url", long=["async-url"])
async def test_in_a_backlog_only_a_commit_that_reaches_the_standby_confirms_the_next_turn(shop):
    service, queue = shop.service(), shop.queue("sales")
    confirmations, real_confirm = [], _relay.confirm

    async def confirm(*arguments):
        confirmations.append(shop.cluster.depth(queue))
        await real_confirm(*arguments)

    @contextlib.contextmanager
    def confirmed_commit(driver):
        yield
        if not shop.errors and shop.cluster.depth(queue):
            raise oncemq.RetryLater("the first delete is committed, but its wait for the standby was cancelled")

    async with entered(service.transaction()) as db:
        await done(service.send_all(db, [(queue, n) for n in range(2 * _relay.BATCH_ROWS + 1)]))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_relay, "confirm", confirm)
        patch.setattr("oncemq.sql._connections.confirmed_commit", confirmed_commit)
        patch.setattr(_relay_turn, "_LOCK", _relay_turn._LOCK.replace("<> '' AS has_standby", "= '' AS has_standby"))
        async with entered(service):
            await shop.until(lambda: not shop.count("oncemq.outbox"))
    assert confirmations == [0, _relay.BATCH_ROWS] and shop.cluster.depth(queue) == 2 * _relay.BATCH_ROWS + 1
