"""Measures the Python package on three nodes, beside pika on a quorum queue of three RabbitMQ nodes.

"make bench-python" gives it network and process namespaces of its own, so RabbitMQ has fixed ports and ends with it.
"""

import argparse
import asyncio
import datetime
import itertools
import os
import re
import signal
import statistics
import subprocess
import tempfile
import textwrap
import time
from functools import partial
from pathlib import Path

import oncemq.aio
import pika
from oncemq.testing import Cluster

BODY = os.urandom(1024)
BATCH = 100
PERSISTENT = pika.BasicProperties(delivery_mode=2)

# Each has its method, the messages of one run, whether they must be there first, and what the two clients do.
WORKLOADS = [
    ("send", 1200, False, "`client.send`", "pika: publish with a confirm"),
    ("send_batches", 10_000, False, "100 sends in a transaction", "pika: the same"),
    ("work", 1000, True, "`consume`, with a send", "pika: publish with a confirm, then ack"),
    ("receive_batches", 10_000, True, "`receive_batch` of 100", "pika: 100 messages, then one ack"),
    ("receive", 10_000, True, "`consume` without a send, `prefetch=100`", "pika: ack each, without waiting"),
    ("receive_singly", 1000, True, "`consume` without a send", "pika: ack each in a transaction"),
]
ASYNCIO_WORKLOADS = [
    ("work", 1000, True, "asyncio's `consume`, with a send", "our blocking one"),
    ("receive", 10_000, True, "asyncio's `consume`, `prefetch=100`", "our blocking one"),
]


class Ours:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        for queue in ("in", "out"):
            cluster.run("queue", "create", queue)
        self.address = cluster.leader().address
        self.client = oncemq.connect(self.address)

    def send(self, count: int) -> None:
        for _ in range(count):
            self.client.send("in", BODY)

    def send_batches(self, count: int) -> None:
        for _ in range(count // BATCH):
            with self.client.transaction() as tx:
                for _ in range(BATCH):
                    tx.send("in", BODY)

    def work(self, count: int, forward: bool = True, prefetch: int = 1) -> None:
        def handle(tx: oncemq.Transaction, message: oncemq.Message) -> None:
            nonlocal count
            if forward:
                tx.send("out", message.body)
            count -= 1
            if not count:
                self.client.stop()

        self.client.consume("in", handle, prefetch=prefetch)

    def receive(self, count: int) -> None:
        self.work(count, forward=False, prefetch=BATCH)

    def receive_singly(self, count: int) -> None:
        self.work(count, forward=False)

    def receive_batches(self, count: int) -> None:
        while count:
            with self.client.transaction() as tx:
                count -= len(tx.receive_batch("in", BATCH))

    def close(self) -> int:
        """Delete the queues, and return how many messages they had."""
        self.client.close()
        left = self.cluster.depth("in") + self.cluster.depth("out")
        for queue in ("in", "out"):
            self.cluster.run("queue", "delete", queue, "--yes")
        return left


class OursWithAsyncio(Ours):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.runner = asyncio.Runner()
        self.async_client = oncemq.aio.connect(self.address)

    def send_batches(self, count: int) -> None:
        """Like the blocking client's, this leaves a connection open for the worker."""

        async def send_batch() -> None:
            async with self.async_client.transaction() as tx:
                for _ in range(BATCH):
                    await tx.send("in", BODY)

        for _ in range(count // BATCH):
            self.runner.run(send_batch())

    def work(self, count: int, forward: bool = True, prefetch: int = 1) -> None:
        async def handle(tx: oncemq.aio.Transaction, message: oncemq.Message) -> None:
            nonlocal count
            if forward:
                await tx.send("out", message.body)
            count -= 1
            if not count:
                self.async_client.stop()

        self.runner.run(self.async_client.consume("in", handle, prefetch=prefetch))

    def close(self) -> int:
        self.runner.run(self.async_client.close())
        self.runner.close()
        return super().close()


class Pika:
    def __init__(self) -> None:
        """Connect to the first node, which therefore leads the queues."""
        self.connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", 6200))
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        self.channel.basic_qos(prefetch_count=BATCH)
        self.transacted = self.connection.channel()
        self.transacted.tx_select()
        for queue in ("in", "out"):
            self.channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "quorum"})

    def send(self, count: int) -> None:
        for _ in range(count):
            self.channel.basic_publish("", "in", BODY, PERSISTENT)

    def send_batches(self, count: int) -> None:
        for _ in range(count // BATCH):
            for _ in range(BATCH):
                self.transacted.basic_publish("", "in", BODY, PERSISTENT)
            self.transacted.tx_commit()

    def work(self, count: int, forward: bool = True, batch: int = 1) -> None:
        for number, (method, _, body) in enumerate(self.channel.consume("in"), 1):
            if forward:
                self.channel.basic_publish("", "out", body, PERSISTENT)
            if number % batch == 0:
                self.channel.basic_ack(method.delivery_tag, multiple=batch > 1)
            if number == count:
                break
        self.channel.cancel()

    def receive(self, count: int) -> None:
        self.work(count, forward=False)

    def receive_batches(self, count: int) -> None:
        self.work(count, forward=False, batch=BATCH)

    def receive_singly(self, count: int) -> None:
        self.transacted.basic_qos(prefetch_count=BATCH)
        for method, _, _ in itertools.islice(self.transacted.consume("in"), count):
            self.transacted.basic_ack(method.delivery_tag)
            self.transacted.tx_commit()
        self.transacted.cancel()

    def close(self) -> int:
        left = sum(self.channel.queue_delete(queue).method.message_count for queue in ("in", "out"))
        self.connection.close()
        return left


def start_rabbit(installation: Path, scratch: Path) -> None:
    programs = installation / "lib/rabbitmq/sbin"
    # A node that starts the port mapper itself does not wait for it, and fails on a busy machine.
    subprocess.Popen([installation / "bin/epmd"])
    settings = "cluster_formation.peer_discovery_backend = classic_config\n"
    for number in range(3):
        directory = scratch / f"rabbit{number}"
        directory.mkdir()
        settings += f"cluster_formation.classic_config.nodes.{number + 1} = r{number}@localhost\n"
        (directory / "rabbitmq.conf").write_text(settings)
        environment = {
            "HOME": scratch,
            "LANG": "C.UTF-8",
            "PATH": f"{installation}/bin:{os.environ['PATH']}",
            "RABBITMQ_NODENAME": f"r{number}@localhost",
            "RABBITMQ_NODE_PORT": str(6200 + number),
            "RABBITMQ_DIST_PORT": str(6210 + number),
            "RABBITMQ_MNESIA_BASE": directory,
            "RABBITMQ_LOG_BASE": directory,
            "RABBITMQ_PID_FILE": directory / "pid",
            "RABBITMQ_CONFIG_FILE": directory / "rabbitmq.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": directory / "plugins",
        }
        server = subprocess.Popen([programs / "rabbitmq-server"], env=environment, stdout=subprocess.PIPE, text=True)
        await_start(server)
    subprocess.run([programs / "rabbitmqctl", "-q", "await_online_nodes", "3"], env=environment, check=True)


def await_start(server: subprocess.Popen[str]) -> None:
    output = ""
    for line in server.stdout:
        if "completed with" in line:
            return
        output += line
    raise SystemExit(f"RabbitMQ did not start:\n{output}")


def measure(side: Ours | Pika, method: str, count: int, filled: bool) -> tuple[float, float]:
    """Return the messages per second, and the client's µs of CPU for each."""
    if filled:
        side.send_batches(count)
    time.sleep(0.3)  # for the background work of earlier runs
    began = time.perf_counter()
    used = time.process_time()
    getattr(side, method)(count)
    result = count / (time.perf_counter() - began), (time.process_time() - used) / count * 1e6
    left = side.close()
    if left != (0 if method.startswith("receive") else count):
        raise SystemExit(f"{type(side).__name__}.{method} of {count} messages left {left}")
    return result


def compare(cluster: Cluster, pairs: int, scale: float, only: str) -> str:
    lines = ["| Ours | Compared with | Messages a second | Ratio (range) | Client's CPU, µs |", "|---|---|---|---|---|"]
    rows = [(partial(Ours, cluster), Pika, *each) for each in WORKLOADS]
    rows += [(partial(OursWithAsyncio, cluster), partial(Ours, cluster), *each) for each in ASYNCIO_WORKLOADS]
    for our_side, its_side, method, full_count, filled, our_way, its_way in rows:
        if not re.search(only, our_way):
            continue
        count = max(round(full_count * scale / BATCH), 1) * BATCH
        ours = []
        theirs = []
        turns = [(ours, our_side), (theirs, its_side)]
        for _, connect in turns:
            measure(connect(), method, 3 * BATCH, filled)  # warms up
        for _ in range(pairs):
            for results, connect in turns:
                results.append(measure(connect(), method, count, filled))
            turns.reverse()
        ratios = [our[0] / their[0] for our, their in zip(ours, theirs, strict=True)]
        ratio = f"{statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f})"
        lines.append(f"| {our_way} | {its_way} | {medians(0, ours, theirs)} | {ratio} | {medians(1, ours, theirs)} |")
        print(lines[-1], flush=True)
    return "\n".join(lines)


def medians(column: int, *sides: list[tuple[float, float]]) -> str:
    return " / ".join(f"{statistics.median(run[column] for run in runs):,.0f}" for runs in sides)


def describe(installation: Path, pairs: int) -> str:
    model = re.search(r"model name\s*: (.*)|$", Path("/proc/cpuinfo").read_text())[1]
    rabbit = next(installation.glob("conda-meta/rabbitmq-server-*")).name.split("-")[2]
    return textwrap.fill(
        f"Medians of {pairs} interleaved pairs, ours first, with pika {pika.__version__} and RabbitMQ {rabbit}. "
        f"Measured on {datetime.date.today()}, on {os.cpu_count()} cores ({model}) "
        f"with a load average of {os.getloadavg()[0]:.1f} beforehand.",
        100,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rabbit", type=Path, help="the conda environment with RabbitMQ")
    parser.add_argument("--pairs", type=int, default=5)
    parser.add_argument("--scale", type=float, default=1, help="a factor for the number of messages")
    parser.add_argument("--only", default="", help="a pattern for the first column of the rows to measure")
    parser.add_argument("--page", type=Path, help="the page whose figures to replace")
    options = parser.parse_args()
    if os.getpid() != 1:
        parser.error("run this with make bench-python")
    about = describe(options.rabbit, options.pairs)
    tempfile.tempdir = "/var/tmp"  # /tmp may be a tmpfs
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch, Cluster(3) as cluster:
        start_rabbit(options.rabbit, Path(scratch))
        figures = f"\n{compare(cluster, options.pairs, options.scale, options.only)}\n\n{about}\n\n"
        for file in Path(scratch).glob("rabbit*/pid"):
            os.kill(int(file.read_text()), signal.SIGKILL)  # or it would write while its directory is deleted
    if options.page:
        between = r"(?s)(?<=<!-- figures -->\n).*(?=<!-- end of figures -->)"
        options.page.write_text(re.sub(between, lambda _: figures, options.page.read_text()))


main()
