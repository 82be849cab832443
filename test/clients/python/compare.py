"""Measures the Python package on three nodes, beside pika on a quorum queue of three RabbitMQ nodes.

"make bench-python" gives it network and process namespaces of its own, so RabbitMQ has fixed ports and ends with it.
"""

import argparse
import datetime
import os
import re
import signal
import statistics
import subprocess
import tempfile
import textwrap
import time
from pathlib import Path

import oncemq
import pika
from oncemq.testing import Cluster

BODY = os.urandom(1024)
BATCH = 100
PERSISTENT = pika.BasicProperties(delivery_mode=2)

# Each has its method, the messages of one run, whether they must be there first, and what the two clients do.
WORKLOADS = [
    ("send", 1200, False, "`client.send`", "publish with a confirm"),
    ("send_batches", 10_000, False, "100 sends in a transaction", "the same"),
    ("work", 1000, True, "`consume`, with a send", "publish with a confirm, then ack"),
    ("receive_batches", 10_000, True, "`receive_batch` of 100", "100 messages, then one ack"),
    ("receive", 1500, True, "`consume`, without a send", "ack each, without waiting"),
]


class Ours:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        for queue in ("in", "out"):
            cluster.run("queue", "create", queue)
        self.client = oncemq.connect(cluster.leader().address)

    def send(self, count: int) -> None:
        for _ in range(count):
            self.client.send("in", BODY)

    def send_batches(self, count: int) -> None:
        for _ in range(count // BATCH):
            with self.client.transaction() as tx:
                for _ in range(BATCH):
                    tx.send("in", BODY)

    def work(self, count: int, forward: bool = True) -> None:
        def handle(tx: oncemq.Transaction, message: oncemq.Message) -> None:
            nonlocal count
            if forward:
                tx.send("out", message.body)
            count -= 1
            if not count:
                self.client.stop()

        self.client.consume("in", handle)

    def receive(self, count: int) -> None:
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

    def close(self) -> int:
        left = sum(self.channel.queue_delete(queue).method.message_count for queue in ("in", "out"))
        self.connection.close()
        return left


def start_rabbit(installation: Path, scratch: Path) -> None:
    programs = installation / "lib/rabbitmq/sbin"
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
        if not any("completed with" in line for line in server.stdout):
            raise SystemExit("RabbitMQ did not start")
    subprocess.run([programs / "rabbitmqctl", "-q", "await_online_nodes", "3"], env=environment, check=True)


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


def compare(cluster: Cluster, pairs: int) -> str:
    lines = ["| Ours | pika's | Messages a second | Ratio (range) | Client's CPU, µs |", "|---|---|---|---|---|"]
    for method, count, filled, our_way, its_way in WORKLOADS:
        ours = []
        theirs = []
        turns = [(ours, lambda: Ours(cluster)), (theirs, Pika)]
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
    parser.add_argument("--page", type=Path, help="the page whose figures to replace")
    options = parser.parse_args()
    if os.getpid() != 1:
        parser.error("run this with make bench-python")
    about = describe(options.rabbit, options.pairs)
    tempfile.tempdir = "/var/tmp"  # /tmp may be a tmpfs
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch, Cluster(3) as cluster:
        start_rabbit(options.rabbit, Path(scratch))
        figures = f"\n{compare(cluster, options.pairs)}\n\n{about}\n\n"
        for file in Path(scratch).glob("rabbit*/pid"):
            os.kill(int(file.read_text()), signal.SIGKILL)  # or it would write while its directory is deleted
    if options.page:
        between = r"(?s)(?<=<!-- figures -->\n).*(?=<!-- end of figures -->)"
        options.page.write_text(re.sub(between, lambda _: figures, options.page.read_text()))


main()
