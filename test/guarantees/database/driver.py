"""The Python driver of the table. test/guarantees/database/databases.md has its protocol.

It also runs with the released package. The steps are coroutines, which suspend only with an asynchronous library.
"""

import asyncio
import collections
import contextlib
import dataclasses
import functools
import inspect
import json
import logging
import signal
import sys
import threading
import types
from importlib import import_module

import integrations
import oncemq.aio
import oncemq.sql
from libraries import open_library, run_aside, with_primary
from oncemq._waiting import block

logging.disable()  # most scenarios cause errors
for module in ("_channel", "_connection", "_wire"):
    import_module("oncemq." + module).SILENCE = 3600  # a silent node is only slow


async def done(result):
    return await result if inspect.isawaitable(result) else result


@contextlib.asynccontextmanager
async def entered(manager):
    async with contextlib.AsyncExitStack() as stack:
        if hasattr(manager.__class__, "__aenter__"):  # a tracer's proxy always has it
            await stack.enter_async_context(manager)
        else:
            stack.enter_context(manager)
        yield


class Worker:
    def __init__(self, command):
        self.command = command
        failover = bool(command["NoPrimary"])
        limits = eval(f"dict({command['Limits']})")
        self.library = open_library(command["Library"], command["Database"], command["DSN"], failover, **limits)
        sql = import_module("oncemq.sql.aio") if self.library.awaited else oncemq.sql
        self.inbox = sql.Inbox(command["Inbox"], table=command["Table"] or "oncemq_inbox")
        self.outbox = sql.Outbox(table=command["Outbox"] or "oncemq_outbox")
        self.own = contextlib.AsyncExitStack()  # closes the connections that the handler keeps
        self.connections = {}  # those connections, by DSN
        self.attempts = collections.Counter()
        self.plays = {}  # by the id of a message in hand
        self.stopped = threading.Event()
        self.client = None

    def stop(self):
        self.stopped.set()
        if self.client:
            self.client.stop()

    async def run(self):
        command = self.command
        adapt = (lambda function: function) if self.library.awaited else (lambda f: functools.partial(block, f))
        module = oncemq.aio if self.library.awaited else oncemq
        async with entered(self.library.connector()), entered(client := module.connect(command["Nodes"], timeout=600)):
            self.client = client
            if self.stopped.is_set():
                return
            if command["CreateTable"]:
                with contextlib.closing(self.library.connect()) as db:
                    self.inbox.create_table(db)
            self.function = adapt(self.work)
            connect = self.library.connect
            if command["NoPrimary"]:
                connect = with_primary(connect, command["NoPrimary"])
            self.behind_inbox = self.inbox.handler(connect, self.function)
            options = {"subscription": command["Subscription"] or None, "concurrency": command["Concurrency"]}
            async with self.own:
                await done(client.consume(command["From"], adapt(self.handle), **options))

    async def handle(self, tx, message):
        """Play the steps of one attempt. Those after "then" follow the inbox's commit, outside it."""
        steps = self.next_attempt(message)
        inside, _, outside = "\n".join(steps).partition("then\n")
        self.plays[id(message)] = functools.partial(self.play, tx, inside)
        if inside != "skip\n":
            with integrations.span():
                await self.call_inbox(tx, message, steps[0])
        await self.play(tx, outside, None, message)

    def next_attempt(self, message):
        attempts = json.loads(message.body)["Attempts"]
        self.attempts[message.body] += 1
        return attempts[min(self.attempts[message.body], len(attempts)) - 1]

    async def call_inbox(self, tx, message, first):
        """The attempt's first step may choose a tenant, on a connection that the handler keeps."""
        verb, _, argument = first.partition(" ")
        if verb not in ("enter", "connect"):
            await done(self.behind_inbox(tx, message))
            return
        db = await self.connection(argument if verb == "connect" else self.command["DSN"])
        if verb == "enter":
            await done(self.library.run(db, argument))
        await done(self.inbox.handle(db, message, self.function))

    async def connection(self, dsn):
        if dsn not in self.connections:
            library = open_library(self.command["Library"], self.command["Database"], dsn)
            await self.own.enter_async_context(entered(library.connector()))
            db = await done(library.connect())
            self.own.push_async_callback(lambda: done(db.close()))
            self.connections[dsn] = db
        return self.connections[dsn]

    async def work(self, db, message):
        await self.plays[id(message)](db, message)

    async def play(self, tx, lines, db, message):
        for line in lines.splitlines():
            await self.step(tx, db, message, line)

    async def step(self, tx, db, message, line):
        verb, _, argument = line.partition(" ")
        book = "INSERT INTO bookings (account, n) VALUES ('{Account}', {N})".format(**json.loads(message.body))
        if verb in ("run", "try"):
            argument = argument.replace("{book}", book)
        match verb:
            case "enter" | "connect":  # call_inbox has played it
                pass
            case "aside":
                run_aside(self.command["Database"], self.command["DSN"], argument)
            case "report" | "cache" | "enqueue" | "copy":
                getattr(integrations, verb)(db, message)
            case "successor":
                await done(self.outbox.add(db, self.command["From"], message.body))
            case "book":
                await done(self.library.run(db, book))
            case "run":
                await done(self.library.run(db, argument))
            case "try":
                with contextlib.suppress(Exception):
                    await done(self.library.run(db, argument))
            case "nest":
                with contextlib.suppress(Exception):
                    async with entered(self.library.nested(db)):
                        await done(self.library.run(db, argument))
            case "with":
                async with entered(db):
                    await self.play(tx, argument.replace(", ", "\n"), db, message)
            case "commit" | "rollback" | "close":
                await done(getattr(db, verb)())
            case "tidy":
                import_module("django.db").close_old_connections()
            case "outbox" | "send" | "send-alone":
                address, _, body = argument.partition(" ")
                part = dataclasses.replace(message, body=body) if body else message
                sender = tx if verb == "send" else self.client
                await done(self.outbox.add(db, address, part) if verb == "outbox" else sender.send(address, part))
            case "send-same" | "send-rebuilt":
                copy = message if verb == "send-same" else oncemq.Message(message.body)
                await done(tx.send(argument, copy, duplicate_id=message.duplicate_id))
            case "die-after":
                await self.step(tx, db, message, argument)
                await self.step(tx, db, message, "die fail")
            case "die":
                if self.command["Victim"]:
                    for step in argument.split(", "):
                        with contextlib.suppress(Exception):
                            await self.step(tx, db, message, step)
                    signal.raise_signal(signal.SIGKILL)
            case "hand-over":
                if not message.redelivered:
                    self.stop()
                    raise oncemq.RetryLater("another worker takes over")
            case "later":
                raise oncemq.RetryLater("not now")
            case "reject":
                raise oncemq.Reject("not ever")
            case _:
                raise RuntimeError(line)


class ServiceWorker(Worker):
    """It keeps the released tables, as a program does that has moved over."""

    async def run(self):
        command, awaited = self.command, self.library.awaited
        sql = import_module("oncemq.sql.aio") if awaited else oncemq.sql
        tables = {"inbox_table": "oncemq_inbox", "outbox_table": "oncemq_outbox"}
        async with entered(self.library.connector()):
            service = sql.Service(command["Inbox"], command["Nodes"], self.library.for_service(), **tables)
            self.outbox = types.SimpleNamespace(add=lambda db, to, body: service.send(db, to, oncemq.Message(body)))

            async def work(db, message: oncemq.Message):
                await self.play(None, "\n".join(self.next_attempt(message)), db, message)

            function = work if awaited else functools.wraps(work)(lambda db, message: block(work, db, message))
            service.handle(command["From"], concurrency=command["Concurrency"])(function)
            if command["NoPrimary"]:
                service._pool.connect = with_primary(service._pool.connect, command["NoPrimary"])
            async with entered(service):
                await asyncio.to_thread(self.stopped.wait) if awaited else self.stopped.wait()


def serve(worker):
    error = ""
    try:
        asyncio.run(worker.run()) if worker.library.awaited else block(worker.run)
    except Exception as caught:
        error = repr(caught)
    report(worker.command, error)


def report(command, error):
    sys.stdout.write(json.dumps({"Worker": command["Worker"], "Error": error}) + "\n")
    sys.stdout.flush()


def start(command):
    try:
        workers[command["Worker"]] = (ServiceWorker if "/service" in command["Library"] else Worker)(command)
    except ImportError as error:  # a release may have no inbox for asyncio
        report(command, repr(error))
    else:
        threading.Thread(target=serve, args=[workers[command["Worker"]]], daemon=True).start()


integrations.instrument(sys.argv[1])
workers = {}
for line in sys.stdin:
    command = json.loads(line)
    if command["From"]:
        start(command)
    elif command["Worker"] in workers:
        workers.pop(command["Worker"]).stop()
