"""Real nodes for an application's tests, as child processes that a test can kill.

    with Cluster(3) as cluster, oncemq.connect(cluster.urls) as client:
        cluster.leader().kill()
        client.send("orders", "a plum")

With pytest, use the fixtures of oncemq.pytest_plugin instead.
"""

import contextlib
import http.client
import importlib.metadata
import itertools
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from http import HTTPStatus
from pathlib import Path
from typing import Any, Self, TypeVar
from urllib.parse import quote, urlencode

from . import Client, aio

__all__ = ["Cluster", "Node"]

_T = TypeVar("_T")
_ports = itertools.count(random.randrange(20_000))


class Node:
    """One node. It keeps its addresses and its data across restarts."""

    def __init__(self, id: int, directory: Path) -> None:
        """Use Cluster instead."""
        self.id = id
        self.address = _free_address()
        """host:port for clients."""
        self.admin = _free_address()
        """host:port of the admin API and the console."""
        self.log = directory / f"node{id}.log"
        self._peer = _free_address()
        self._data = directory / f"node{id}"
        self._command: list[str] = []
        self._process: subprocess.Popen[bytes] | None = None
        self._paused = False

    def start(self) -> None:
        """Restart a killed node, without waiting until it is ready. It does nothing if the node runs."""
        if self._process:
            return
        # That signal follows the end of the parent thread, so only the main thread can ask for it.
        guarded = shutil.which("setpriv") and threading.current_thread() is threading.main_thread()
        command = ["setpriv", "--pdeathsig", "KILL", *self._command] if guarded else self._command
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=_environ())

    def kill(self) -> None:
        """End the node as kill -9 does, and wait for that."""
        process = self._process
        self._process = None
        self._paused = False
        if process:
            process.kill()
            process.wait()

    def pause(self) -> None:
        """Freeze the node as kill -STOP does: its connections stay open, and nothing answers. Not on Windows."""
        if self._process and not self._paused:
            self._process.send_signal(signal.SIGSTOP)
            os.waitpid(self._process.pid, os.WUNTRACED)
            self._paused = True

    def resume(self) -> None:
        """End a pause."""
        if self._process:
            self._process.send_signal(signal.SIGCONT)
        self._paused = False

    def _check(self) -> None:
        if self._process and (status := self._process.poll()) is not None:
            log = self.log.read_text(errors="replace")[-4000:]
            raise RuntimeError(f"node {self.id} exited by itself with status {status}:\n{log}")

    def _get(self, path: str) -> tuple[int, bytes]:
        """Return the admin API's status and answer, or 0 if there is none."""
        token = self._data / "admin.token"
        headers = {"Authorization": f"Bearer {token.read_text().strip()}"} if token.exists() else {}
        try:
            with contextlib.closing(http.client.HTTPConnection(self.admin, timeout=5)) as connection:
                connection.request("GET", path, headers=headers)
                response = connection.getresponse()
                return response.status, response.read()
        except (OSError, http.client.HTTPException):
            return 0, b""


class Cluster:
    """Nodes on loopback, with their data in a temporary directory. Methods that wait raise TimeoutError."""

    def __init__(
        self,
        nodes: int = 3,
        *,
        binary: str | os.PathLike[str] | None = None,
        flags: Sequence[str] = (),
        definitions: str | os.PathLike[str] | None = None,
        dev: bool = True,
        timeout: float = 60,
    ) -> None:
        """Start 1, 3 or 5 nodes, and wait until they are ready. The caller must close the cluster.

        binary defaults to $ONCEMQ, then to the program of the package oncemq-server, then to oncemq on the PATH. flags
        are added to "oncemq serve". With dev, clients need no login. timeout is the most seconds that a method waits.

        definitions is a file for "oncemq def apply". A node applies it at each start, before it admits clients, and
        skips its users, roles and bridges. It needs dev. A bad file raises RuntimeError.
        """
        if nodes not in (1, 3, 5):
            raise ValueError(f"a cluster has 1, 3 or 5 nodes, not {nodes!r}")
        wanted = os.fspath(binary or os.environ.get("ONCEMQ") or _packaged_binary() or "oncemq")
        found = shutil.which(wanted)
        if not found:
            raise FileNotFoundError(
                f"cannot find the program {wanted!r}: put oncemq on the PATH, or set $ONCEMQ, or install the package "
                "oncemq-server from its file: https://github.com/oncemq/oncemq/blob/main/docs/start/install.md"
            )
        self._binary = os.path.abspath(found)
        self._timeout = timeout
        self._directory = Path(tempfile.mkdtemp(prefix="oncemq-"))
        self.nodes = [Node(id, self._directory) for id in range(1, nodes + 1)]
        self.urls = "amqp://" + ",".join(node.address for node in self.nodes)
        """The address list for oncemq.connect."""
        common = ["--dev", *flags] if dev else [*flags]
        if definitions is not None:
            common += ["--definitions", os.path.abspath(definitions)]
        if nodes > 1:
            common += ["--peers", ",".join(f"{node.id}={node._peer}" for node in self.nodes)]
        try:
            for node in self.nodes:
                node._command = [self._binary, "serve", "--node", str(node.id), "--data", str(node._data)]
                node._command += ["--listen", node.address, "--admin", node.admin, *common]
                node.start()
            self.wait_ready()
        except BaseException:
            self._remove()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *details: object) -> None:
        self.close()

    def wait_ready(self) -> None:
        """Wait until each node that is neither killed nor paused is ready. That needs a majority."""
        self._wait(
            "the nodes are ready",
            lambda: all(node._get("/readyz")[0] == HTTPStatus.OK for node in self._running()) or None,
        )

    def leader(self) -> Node:
        """Wait until a node that is neither killed nor paused leads, and return it."""

        def find() -> Node | None:
            terms = {}
            for node in self._running():
                code, answer = node._get("/api/v1/status")
                if code == HTTPStatus.OK and (status := json.loads(answer))["role"] == "leader":
                    terms[status["term"]] = node
            return terms[max(terms)] if terms else None

        return self._wait("there is a leader", find)

    def node_of(self, client: Client | aio.Client) -> Node:
        """Return the node of the client's oldest connection. Raises LookupError if it has none."""
        for runner in client._core.pool.runners.copy():
            for node in self.nodes:
                if str(runner.session.node) == node.address:
                    return node
        raise LookupError("the client is not connected to this cluster")

    def depth(self, queue: str) -> int:
        """Return the number of messages in a queue, or in the subscriptions "topic::name" of all users.

        That includes those that consumers hold. It is 0 if there is no such queue or subscription.
        """
        path = "/api/v1/queues/" + quote(queue, safe="")
        topic, separator, name = queue.removeprefix("topic://").partition("::")
        if separator:
            path = "/api/v1/subscriptions?" + urlencode([("where", f"topic={topic}"), ("where", f"name={name}")])

        def ask() -> Any:
            for node in self._running():
                code, answer = node._get(path)
                if code == HTTPStatus.NOT_FOUND:
                    return 0
                if code == HTTPStatus.OK:
                    found = json.loads(answer)
                    return sum(each["depth"] for each in found["subscriptions"] or []) if separator else found["depth"]
            return None

        return int(self._wait(f"a node reports the depth of {queue!r}", ask))

    def run(self, *arguments: str, stdin: str = "") -> str:
        """Run a command such as ("policy", "set", "orders", "max-failures=3"), and return its output.

        Raises RuntimeError if it fails.
        """
        node = (self._running() or self.nodes)[0]
        command = [self._binary, *arguments, "--admin", node.admin]
        if (token := node._data / "admin.token").exists():
            command += ["--admin-token-file", str(token)]
        result = subprocess.run(command, input=stdin, text=True, capture_output=True, env=_environ())
        if result.returncode:
            raise RuntimeError(f"oncemq {' '.join(arguments)}: {result.stderr.strip()}")
        return result.stdout

    def close(self) -> None:
        """Kill the nodes and delete their data. Raises RuntimeError if one had exited by itself."""
        try:
            self._running()
        finally:
            self._remove()

    def _remove(self) -> None:
        for node in self.nodes:
            node.kill()
        shutil.rmtree(self._directory, ignore_errors=True)

    def _running(self) -> list[Node]:
        for node in self.nodes:
            node._check()
        return [node for node in self.nodes if node._process and not node._paused]

    def _wait(self, what: str, find: Callable[[], _T | None]) -> _T:
        end = time.monotonic() + self._timeout
        while (found := find()) is None:
            if time.monotonic() > end:
                raise TimeoutError(f"waited {self._timeout:g} s until {what}; is a majority running?")
            time.sleep(0.02)
        return found


def _packaged_binary() -> str | None:
    """Return the program of the package oncemq-server, whose folder need not be on the PATH."""
    for package in importlib.metadata.distributions(name="oncemq-server"):
        name = "oncemq.exe" if sys.platform == "win32" else "oncemq"
        # "pip install --target" moves the program to bin, and does not correct the package's list of files.
        for file in [f"bin/{name}", *(str(file) for file in package.files or [] if file.name == name)]:
            if found := shutil.which(str(package.locate_file(file))):
                return found
    return None


def _environ() -> dict[str, str]:
    """Return the environment without the user's settings, which are meant for a real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("ONCEMQ_")} | {"ONCEMQ_CONFIG": ""}


def _free_address() -> str:
    """Return an address below the ephemeral ports. On Linux, each process has a loopback address of its own."""
    pid = os.getpid()
    host = f"127.{1 + pid // 62500}.{1 + pid // 250 % 250}.{1 + pid % 250}" if sys.platform == "linux" else "127.0.0.1"
    for number in itertools.islice(_ports, 1000):
        port = 10_000 + number % 20_000
        with contextlib.suppress(OSError), socket.create_server((host, port)):
            return f"{host}:{port}"
    raise OSError(f"cannot listen on any port of {host}")
