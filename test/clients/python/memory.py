"""Measures whether one client's memory stays level over many calls, of which some time out or are cancelled.

It fails if a client keeps more than 5,000 of Python's memory blocks. One block for each round would be 12,500.
"""

import argparse
import asyncio
import contextlib
import gc
import logging
import os
import signal
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path

import oncemq.aio
from oncemq import _channel
from oncemq.testing import Cluster

CALLS_PER_ROUND = 8
MOST_BLOCKS = 5_000  # a transaction token notes up to 1,000 cancelled commits before it is replaced
ROUNDS_PER_LONG_WAIT = 50  # a call that really waits takes 0.1 s to time out or to be cancelled


def blocking_round(client: oncemq.Client, lasting: oncemq.Transaction, number: int) -> None:
    """Make the calls of one round. SIGALRM stands in for Ctrl-C."""
    client.send("orders", "a pear")
    with client.transaction() as tx:
        tx.receive("orders")
        tx.receive("empty", timeout=0)
    lasting.receive("empty", timeout=0)
    client.is_connected()
    waits = number % ROUNDS_PER_LONG_WAIT == 0
    with contextlib.suppress(oncemq.Error):
        client.request("unserved" if waits else "echo", "x", timeout=0.05 if waits else None)
    with contextlib.suppress(KeyboardInterrupt):
        signal.signal(signal.SIGALRM, interrupt_once)
        signal.setitimer(signal.ITIMER_REAL, 0.0001)
        lasting.receive("empty", timeout=1 if waits else 0)
        ignore_alarms()


def interrupt_once(*details: object) -> None:
    ignore_alarms()
    raise KeyboardInterrupt


def ignore_alarms() -> None:
    signal.signal(signal.SIGALRM, lambda *details: None)


async def asyncio_round(client: oncemq.aio.Client, lasting: oncemq.aio.Transaction, number: int) -> None:
    """Make the calls of one round."""
    await client.send("orders", "a pear")
    async with client.transaction() as tx:
        await tx.receive("orders")
        await tx.receive("empty", timeout=0)
    await lasting.receive("empty", timeout=0)
    await cancel(client.send("topic://unheard", "x"))
    waits = number % ROUNDS_PER_LONG_WAIT == 0
    with contextlib.suppress(oncemq.Error):
        await client.request("unserved" if waits else "echo", "x", timeout=0.05 if waits else None)
    await cancel(lasting.receive("empty", timeout=None if waits else 0))


async def cancel(call: Awaitable[object]) -> None:
    """Cancel a call at its first wait."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(0):
            await call


def usage() -> tuple[int, int]:
    """Return the number of memory blocks in use, and the resident KiB."""
    gc.collect()
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return sys.getallocatedblocks(), pages * os.sysconf("SC_PAGE_SIZE") // 1024


def stays_level(name: str, play_round: Callable[[int], None], calls: int) -> bool:
    """Print the growth over that many calls after a warm-up, and return whether it is small enough."""
    for number in range(200):
        play_round(number)
    blocks_before, kib_before = usage()
    for number in range(calls // CALLS_PER_ROUND):
        play_round(number)
    blocks, kib = usage()
    print(f"{name}: {calls:,} calls, {blocks - blocks_before:+,} blocks, {kib - kib_before:+,} KiB", flush=True)
    return blocks - blocks_before <= MOST_BLOCKS


def measure_blocking(urls: str, calls: int) -> bool:
    with ThreadPoolExecutor() as threads, oncemq.connect(urls) as client, client.transaction() as lasting:
        threads.submit(client.consume, "echo", lambda tx, request: tx.reply(request, "y"))
        return stays_level("blocking", lambda number: blocking_round(client, lasting, number), calls)


def measure_asyncio(urls: str, calls: int) -> bool:
    client = oncemq.aio.connect(urls)
    lasting = client.transaction()
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        run = loop.run_until_complete
        service = loop.create_task(client.consume("echo", lambda tx, request: tx.reply(request, "y")))
        is_level = stays_level("asyncio", lambda number: run(asyncio_round(client, lasting, number)), calls)
        run(lasting.commit())
        run(client.close())
        run(service)
    return is_level


def on_own_node(measure: Callable[[str, int], bool], calls: int) -> bool:
    logging.getLogger("oncemq").setLevel(logging.ERROR)
    _channel.SILENCE = 120  # a busy machine must not cause a failover
    with Cluster(1) as cluster:
        return measure(cluster.urls, calls)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--calls", type=int, default=100_000, help="for each interface")
    calls = parser.parse_args().calls
    with ProcessPoolExecutor(2) as processes:
        results = list(processes.map(on_own_node, [measure_blocking, measure_asyncio], [calls, calls]))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
