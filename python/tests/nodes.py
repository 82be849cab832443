"""Nodes of the binary in $ONCEMQ, and programs that use the package, as child processes."""

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile

BINARY = os.environ["ONCEMQ"]


def free_addresses(count):
    """Return addresses below the ephemeral ports, on a loopback address that no other test process uses."""
    host = f"127.{1 + os.getpid() // 62500}.{1 + os.getpid() // 250 % 250}.{1 + os.getpid() % 250}"
    found = []
    while len(found) < count:
        free_addresses.port += 1
        with contextlib.suppress(OSError), socket.create_server((host, free_addresses.port)):
            found.append(f"{host}:{free_addresses.port}")
    return found


free_addresses.port = 10000


class Cluster:
    """Running nodes. add_cleanup registers the function that kills them."""

    def __init__(self, add_cleanup, size, *flags):
        self.directory = tempfile.TemporaryDirectory()
        add_cleanup(self.directory.cleanup)
        self.addresses, self.admins, peers = (free_addresses(size) for _ in range(3))
        self.urls = "amqp://" + ",".join(self.addresses)
        self.processes = []
        for i in range(size):
            command = [BINARY, "serve", "--node", str(i + 1), "--data", f"{self.directory.name}/{i}", *flags]
            command += ["--listen", self.addresses[i], "--admin", self.admins[i], "--log-level", "error"]
            if size > 1:
                command += ["--peers", ",".join(f"{n + 1}={peer}" for n, peer in enumerate(peers))]
            self.processes.append(start(add_cleanup, command))
        self.ready = [process.stdout.readline() for process in self.processes][0]
        assert self.ready, "a node did not start"

    def run(self, *arguments, stdin=""):
        """Run a command of the binary against the first node, and return its output."""
        token = f"{self.directory.name}/0/admin.token"
        login = ["--admin-token-file", token] if os.path.exists(token) else []
        command = [BINARY, *arguments, "--admin", self.admins[0], *login]
        return subprocess.run(command, input=stdin, text=True, check=True, stdout=subprocess.PIPE).stdout

    def depth(self, queue):
        return json.loads(self.run("queue", "show", queue, "-o", "json"))["depth"]

    def freeze(self, *indexes):
        for i in indexes:
            self.processes[i].send_signal(signal.SIGSTOP)
            os.waitpid(self.processes[i].pid, os.WUNTRACED)

    def thaw(self):
        for process in self.processes:
            process.send_signal(signal.SIGCONT)


def start(add_cleanup, command):
    command = ["setpriv", "--pdeathsig", "KILL", *command]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    add_cleanup(process.communicate)
    add_cleanup(process.kill)
    return process


def python(add_cleanup, program, *arguments):
    """Start a program that has oncemq and sys imported."""
    return start(add_cleanup, [sys.executable, "-u", "-c", f"import oncemq, sys\n{program}", *arguments])
