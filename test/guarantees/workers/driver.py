"""Drives the Python client's consume. test/guarantees/workers/workers.md describes the protocol."""

import dataclasses
import itertools
import logging
import multiprocessing
import os
import queue
import signal
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import oncemq
from oncemq import _channel

PID = os.getpid()
EXIT_STATUS = 3
SILENCE = _channel.SILENCE
ERRORS = {"fail": ValueError, "panic": AssertionError, "retry": oncemq.RetryLater, "reject": oncemq.Reject}
numbers = itertools.count(1)


def say(*words: object) -> None:
    """Write a line in one system call, which is safe in any thread and in a signal handler."""
    os.write(1, " ".join(map(str, words)).replace("\n", " ")[:4000].encode() + b"\n")


class Reporter(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        say("error", self.format(record))


def linger() -> None:
    os.close(1)
    time.sleep(600)


def outcome_of(tx: oncemq.Transaction) -> str:
    """Commit a transaction, or repeat its result if it has ended."""
    try:
        tx.commit()
    except oncemq.RolledBack:
        return "rolled back"
    except oncemq.OutcomeUnknown:
        return "unknown"
    return "committed"


def seconds(settings: dict[str, str], name: str) -> float | None:
    """Return a setting that is given in ms, or None if it is absent or 0."""
    return int(settings.get(name, 0)) / 1000 or None


class Worker:
    """One consume or produce command."""

    connect = staticmethod(oncemq.connect)

    def __init__(self, settings: dict[str, str]) -> None:
        self.settings = settings
        self.steps: dict[str, queue.SimpleQueue[list[str]]] = {}
        self.transactions: dict[str, oncemq.Transaction] = {}
        _channel.SILENCE = seconds(settings, "silence") or SILENCE  # connect has no such option
        self.client = self.connect(
            "amqp://" + settings["nodes"],
            user=settings.get("user"),
            password=settings.get("password"),
            name=settings.get("name"),
            heartbeat=seconds(settings, "heartbeat"),
            timeout=seconds(settings, "timeout") or 30,
        )
        self.stop_client = self.client.stop
        self.client.stop = self.stop  # shows when the client has noticed SIGTERM

    def stop(self) -> None:
        self.stop_client()
        if os.getpid() == PID:
            say("stopping")

    def run(self) -> None:
        with self.client:
            try:
                self.consume()
            except KeyboardInterrupt:
                self.stop()
            except SystemExit as error:
                if error.code == EXIT_STATUS or os.getpid() != PID:
                    raise
            for attempt, tx in self.transactions.items():
                say("outcome", attempt, outcome_of(tx))

    def consume(self) -> object:
        get = self.settings.get
        handler = getattr(self, get("handler", "handle"))
        options = {"selector": get("selector"), "subscription": get("subscription"), "concurrency": int(get("workers"))}
        options["prefetch"] = int(get("prefetch", 1))
        options["durable"] = get("listen") != "true"
        address = get("from") if options["durable"] else "topic://" + get("from")
        return self.client.consume(address, handler, on_subscribed=lambda: say("subscribed"), **options)

    def targets(self) -> list[str]:
        return [f"{self.settings['to']}{number}" for number in range(int(self.settings["count"]))]

    def produce(self) -> None:
        targets = self.targets()
        with self.client, ThreadPoolExecutor(len(targets)) as threads:
            list(threads.map(self.client.send, targets, itertools.repeat("text")))

    def is_connected(self) -> bool:
        return self.client.is_connected()

    def generator(self, tx: oncemq.Transaction, message: oncemq.Message) -> Iterator[None]:
        yield self.handle(tx, message)

    async def asyncgenerator(self, tx: oncemq.Transaction, message: oncemq.Message) -> AsyncIterator[None]:
        yield self.handle(tx, message)

    async def coroutine(self, tx: oncemq.Transaction, message: oncemq.Message) -> None:
        self.handle(tx, message)

    def wrapped(self, tx: oncemq.Transaction, message: oncemq.Message) -> Iterator[None]:
        return self.generator(tx, message)

    def announce(self, tx: oncemq.Transaction, message: oncemq.Message, steps: object) -> str:
        attempt = str(next(numbers))
        self.steps[attempt] = steps
        self.transactions[attempt] = tx
        order = int(message.properties["order"]) if "order" in message.properties else message.body.split()[0]
        say("handling", attempt, order, message.delivery_count, str(message.redelivered).lower())
        return attempt

    def handle(self, tx: oncemq.Transaction, message: oncemq.Message) -> None:
        attempt = self.announce(tx, message, queue.SimpleQueue())
        while True:
            match self.next_step(attempt):
                case ["send" | "post", address, body]:
                    tx.send(address, body)
                case ["resend", address, millis]:
                    tx.send(address, dataclasses.replace(message, delay=int(millis) / 1000))
                case ["resend-alone", address]:
                    self.client.send(address, message)
                case ["commit"]:
                    say("outcome", attempt, outcome_of(tx))
                case ["rollback"]:
                    tx.rollback()
                case ["await-loss"]:
                    while not tx.lost:
                        time.sleep(0.01)
                case ["return"]:
                    return
                case step:
                    do_without_client(attempt, step)

    def give_step(self, attempt: str, step: list[str]) -> None:
        self.steps[attempt].put(step)

    def next_step(self, attempt: str) -> list[str]:
        while True:
            try:
                return self.steps[attempt].get(timeout=0.1)
            except queue.Empty:
                continue  # Python does not notice a signal that arrives just before a wait, until the wait ends

    def send_late(self, attempt: str, address: str, body: str) -> None:
        try:
            self.transactions[attempt].send(address, body)
            say("late accepted")
        except oncemq.Error:
            say("late refused")


def do_without_client(attempt: str, words: list[str]) -> None:
    match words:
        case ["ping"]:
            say("pong", attempt)
        case ["block", millis]:
            time.sleep(int(millis) / 1000)
        case ["run-child"]:
            if os.fork() == 0:
                sys.exit()  # unwinds through the child's copy of consume
            os.wait()
        case ["leave-child"]:
            multiprocessing.get_context("fork").Process(target=linger).start()
        case ["retry-after", millis]:
            raise oncemq.RetryAfter(int(millis) / 1000)
        case ["exit"]:
            sys.exit(EXIT_STATUS)
        case ["end-thread"]:
            sys.exit()
        case [step, *text]:
            raise ERRORS[step](*text)


def read_commands(kind: type[Worker], tasks: queue.SimpleQueue[Callable[[], None] | None]) -> None:
    # A forked child closes sys.stdin, and would wait for ever for the lock that this thread holds.
    with open(os.dup(0), "rb", buffering=0) as lines:
        for line in lines:
            match line.decode().split():
                case ["consume" | "produce" as command, *settings]:
                    try:
                        worker = kind(dict(setting.split("=", 1) for setting in settings))
                        tasks.put(worker.run if command == "consume" else worker.produce)
                    except oncemq.Error as error:
                        say("stopped", repr(error))
                case ["connected"]:
                    say("connected", str(worker.is_connected()).lower())
                case ["stop"]:
                    worker.stop()
                case ["interrupt"]:
                    os.kill(PID, signal.SIGINT)
                case ["late", *words]:
                    worker.send_late(*words)
                case [attempt, *step]:
                    worker.give_step(attempt, step)
    tasks.put(None)


def main(kind: type[Worker]) -> None:
    logging.getLogger("oncemq").addHandler(Reporter())
    tasks: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
    threading.Thread(target=read_commands, args=[kind, tasks], daemon=True).start()
    while task := tasks.get():
        try:
            task()
            say("stopped")
        except (oncemq.Error, TypeError) as error:
            say("stopped", repr(error))


if __name__ == "__main__":
    main(Worker)
