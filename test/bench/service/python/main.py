"""Plays the workloads for one system in Python, with asyncio and SQLAlchemy's sessions. It follows ../go."""

import asyncio
import contextlib
import itertools
import json
import logging
import os
import random
import sys
import types
from time import perf_counter as now

import procrastinate
import psycopg
from sqlalchemy import text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

cfg = types.SimpleNamespace(**json.loads(sys.argv[1]))
is_ours, is_tuned = cfg.system.startswith("oncemq"), cfg.system.endswith("-tuned")
engines = {
    url: create_async_engine(url.replace("postgres:", "postgresql+psycopg:"), pool_size=40, max_overflow=0)
    for url in (cfg.db, cfg.direct)
}
ORDER, BILL = (text(f"INSERT INTO {table} VALUES (:id, 100)") for table in ("orders", "bills"))
BILLS = text("INSERT INTO bills SELECT unnest(CAST(:ids AS bigint[])), 100")
ids, count, arrivals = itertools.count(1), 0, asyncio.Queue()
logging.disable(logging.WARNING)


async def handle(s, db, job):
    global count
    await db.execute(BILL, {"id": job["id"]})
    count += 1
    if job.get("next"):
        await s.send(db, job["next"][0], {"id": next(ids), "next": job["next"][1:]}, None)
    else:
        arrivals.put_nowait(now())


@contextlib.asynccontextmanager
async def start_service(url, concurrency=4, queues=(), relay=True):
    sys.path.insert(0, cfg.library)
    import oncemq.sql.aio

    def send(db, queue, job, group):
        return service.send(db, queue, job, **({"group_id": group} if group else {}))

    def send_many(db, queue, jobs):
        return service.send_all(db, [(queue, oncemq.json_message(job, group_id=group)) for job, group in jobs])

    async def handler(db, job):
        await handle(s, db, job)

    async def batch_handler(db, jobs):
        global count
        await db.execute(BILLS, {"ids": [job["id"] for job in jobs]})
        count += len(jobs)

    service = oncemq.sql.aio.Service("bench", cfg.broker, engines[url], relay=relay)
    for queue in queues:
        if cfg.system == "oncemq-batch":
            service.handle_batch(queue, size=100, concurrency=concurrency)(batch_handler)
        else:
            service.handle(queue, concurrency=concurrency)(handler)
    s = types.SimpleNamespace(transact=service.transaction, send=send, send_many=send_many)
    async with service:
        yield s


@contextlib.asynccontextmanager
async def start_procrastinate(url, concurrency=4, queues=(), relay=True):
    pool_options = {"max_size": concurrency + 4} if is_tuned else {}
    app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=url, **pool_options))

    @app.task(name="job")
    async def task(**job):  # it cannot complete a job in that transaction
        async with s.transact() as db:
            await handle(s, db, job)

    async def within(db, queue, group=None):
        raw = await (await db.connection()).get_raw_connection()
        return task.configure(queue=queue, lock=group, connection=raw.driver_connection)

    async def send(db, queue, job, group):
        await (await within(db, queue, group)).defer_async(**job)

    async def send_many(db, queue, jobs):
        deferrer = await within(db, queue)
        made = [deferrer.make_new_job(**job).evolve(lock=group) for job, group in jobs]
        await app.job_manager.batch_defer_jobs_async(made, connection=deferrer.connection)

    s = types.SimpleNamespace(transact=async_sessionmaker(engines[url]).begin, send=send, send_many=send_many)
    async with app.open_async():
        if not await sql("SELECT FROM pg_class WHERE relname = 'procrastinate_jobs'"):
            await app.schema_manager.apply_schema_async()
        options = {"queues": list(queues) or ["other"], "concurrency": concurrency, "install_signal_handlers": False}
        if is_tuned:
            options["delete_jobs"] = "successful"
        worker = asyncio.create_task(app.run_worker_async(**options))
        await asyncio.sleep(0.1)
        yield s
        worker.cancel()
        await asyncio.wait([worker], timeout=5)


start = start_service if is_ours else start_procrastinate


async def sql(statement):
    return (await direct.execute(statement)).rowcount > 0


async def order(s, queue, steps=(), group=None):
    async with s.transact() as db:
        id = next(ids)
        await db.execute(ORDER, {"id": id})
        await s.send(db, queue, {"id": id, "next": steps}, group)
        return now()


async def send_all(s, queue, n, grouped, in_bulk):
    async with s.transact() as db:
        await db.execute(ORDER, {"id": next(ids)})
        jobs = [({"id": next(ids)}, f"g{i}" if grouped else None) for i in range(n)]
        if in_bulk and s.send_many:
            return await s.send_many(db, queue, jobs)
        for job, group in jobs:
            await s.send(db, queue, job, group)


async def settle():
    while is_ours and await sql("SELECT FROM oncemq.outbox LIMIT 1"):
        await asyncio.sleep(0.01)


def report(name, n, *values):
    print(json.dumps({"name": name, "n": n, "values": values}), flush=True)


async def rate(name, end):
    while not count:
        await asyncio.sleep(0.002)
    began = now()
    while now() - began < 0.5 and count < end / 4:
        await asyncio.sleep(0.005)
    print("begin", flush=True)
    began, first = now(), count
    while now() - began < cfg.seconds and count < end:
        await asyncio.sleep(0.005)
    report(name, count - first, (count - first) / (now() - began))


async def enqueue(name, clients):
    global count
    count, is_over = 0, False

    async def client():
        global count
        while not is_over:
            await order(s, cfg.prefix + name)
            count += 1

    async with start(cfg.db) as s:
        running = asyncio.gather(*(client() for _ in range(clients)))
        await rate(name, 1 << 40)
        is_over = True
        await running


async def drain(name, concurrency):
    global count
    async with start(cfg.direct) as filler:
        await send_all(filler, cfg.prefix + name, cfg.backlog, False, True)
        await settle()
    if not is_ours:
        await sql("ANALYZE procrastinate_jobs")
    count = 0
    async with start(cfg.db, concurrency, [cfg.prefix + name]):
        await rate(name, cfg.backlog - 2 * concurrency)


async def latency(name, steps):
    async def once():
        await asyncio.sleep(cfg.gap * (1 + random.random()))
        while not arrivals.empty():
            arrivals.get_nowait()
        before = await order(s, queues[0], queues[1:])
        return (await arrivals.get() - before) * 1000

    queues = [f"{cfg.prefix}{name}{i}" for i in range(steps)]
    async with start(cfg.db, 4, queues) as s:
        await once()
        print("begin", flush=True)
        began, samples = now(), []
        while now() - began < 1.5 * cfg.seconds or len(samples) < 4:
            samples.append(await once())
        report(name, len(samples), *samples)


async def fan_out(name, grouped):
    async with start(cfg.db) as s:
        await send_all(s, cfg.prefix + name, 3, grouped, is_ours or is_tuned)
        await settle()
        print("begin", flush=True)
        began = now()
        await send_all(s, cfg.prefix + name, cfg.fanout, grouped, is_ours or is_tuned)
        report(name, 1, (now() - began) * 1000)
        await settle()
        report(name + "-ready", 1, (now() - began) * 1000)


async def idle(name, _):
    async with start(cfg.db, 4, [cfg.prefix + name]):
        await asyncio.sleep(2)
        print("begin", flush=True)
        await asyncio.sleep(6)
        report(name, 6)


async def alone(name, group):
    async with start(cfg.db, relay=False) as s:
        for i in range(120):
            if i == 20:
                print("begin", flush=True)
            await order(s, cfg.prefix + name, group=group)
        report(name, 100)


async def main():
    global direct
    direct = await psycopg.AsyncConnection.connect(cfg.direct, autocommit=True)
    workloads = {
        "enqueue1": (enqueue, 1),
        "enqueue16": (enqueue, 16),
        "drain4": (drain, 4),
        "drain32": (drain, 32),
        "latency": (latency, 1),
        "chain": (latency, 3),
        "fanout": (fan_out, False),
        "fanout-grouped": (fan_out, True),
        "idle": (idle, 0),
        "send": (alone, None),
        "send-grouped": (alone, "g"),
    }
    for name in cfg.workloads:
        await workloads[name][0](name, workloads[name][1])
        await sql(f"TRUNCATE {'oncemq.outbox' if is_ours else 'procrastinate_jobs'} CASCADE")
    os._exit(0)


asyncio.run(main())
