"""Drives the consume of oncemq.aio, with the parts of driver.py that need no await."""

import asyncio
import contextlib
import dataclasses
import os

import driver
import oncemq.aio
from driver import say


async def outcome_of(tx: oncemq.aio.Transaction) -> str:
    try:
        await tx.commit()
    except oncemq.RolledBack:
        return "rolled back"
    except oncemq.OutcomeUnknown:
        return "unknown"
    return "committed"


class Worker(driver.Worker):
    connect = staticmethod(oncemq.aio.connect)

    def run(self) -> None:
        asyncio.run(self.serve())

    async def serve(self) -> None:
        self.loop = asyncio.get_running_loop()
        async with self.client:
            try:
                await self.consume()
            except asyncio.CancelledError:  # by Ctrl-C
                self.stop()
            except SystemExit as error:
                if error.code == driver.EXIT_STATUS:
                    raise
            for attempt, tx in self.transactions.items():
                say("outcome", attempt, await outcome_of(tx))

    def produce(self) -> None:
        asyncio.run(self.send_all())

    async def send_all(self) -> None:
        async with self.client:
            await asyncio.gather(*(self.client.send(target, "text") for target in self.targets()))

    def is_connected(self) -> bool:
        return asyncio.run_coroutine_threadsafe(self.client.is_connected(), self.loop).result()

    async def unawaited(self, tx: oncemq.aio.Transaction, message: oncemq.Message) -> object:
        return self.handle(tx, message)

    def plain(self, tx: oncemq.aio.Transaction, message: oncemq.Message) -> None:
        self.handle(tx, message).close()

    async def handle(self, tx: oncemq.aio.Transaction, message: oncemq.Message) -> None:
        attempt = self.announce(tx, message, asyncio.Queue())
        while True:
            match await self.steps[attempt].get():
                case ["send", address, body]:
                    await tx.send(address, body)
                case ["post", address, body]:
                    tx.send(address, body).close()  # never awaited
                case ["resend", address, millis]:
                    await tx.send(address, dataclasses.replace(message, delay=int(millis) / 1000))
                case ["resend-alone", address]:
                    await self.client.send(address, message)
                case ["commit"]:
                    say("outcome", attempt, await outcome_of(tx))
                case ["rollback"]:
                    await tx.rollback()
                case ["run-child"]:
                    if os.fork() == 0:
                        with contextlib.suppress(oncemq.Error):
                            await tx.rollback()
                        os._exit(0)  # asyncio does not support a child that returns to its parent's loop
                    os.wait()
                case ["await-loss"]:
                    while not tx.lost:
                        await asyncio.sleep(0.01)
                case ["return"]:
                    return
                case step:
                    driver.do_without_client(attempt, step)

    def give_step(self, attempt: str, step: list[str]) -> None:
        with contextlib.suppress(RuntimeError):  # the worker has stopped, and its loop is closed
            self.loop.call_soon_threadsafe(self.steps[attempt].put_nowait, step)


driver.main(Worker)
