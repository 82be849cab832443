"""Starts the servers of one setting, and runs a system's program against them."""

import contextlib
import glob
import json
import os
import shutil
import subprocess
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

POSTGRES = max(glob.glob("/usr/lib/postgresql/*/bin"))
POSTGRES_USER = "postgres" if os.getuid() == 0 else None
PROGRAM_SECONDS = 300
MICROSECONDS_PER_TICK = 1_000_000 // os.sysconf("SC_CLK_TCK")

# Offsets from the first port. A node's ports add its number, and the proxy's port for one adds PROXIED too.
PRIMARY, STANDBY, FOR_CLIENTS, FOR_STANDBY = range(4)
AMQP, PEER, ADMIN, PROXIED = 10, 20, 30, 5


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout.strip()


def await_true(what, holds):
    end = time.monotonic() + 60
    while not holds():
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(0.1)


def cpu_of(processes):
    """Returns the microseconds that some processes have used."""
    ticks = (int(n) for p in processes for n in Path(f"/proc/{p.pid}/stat").read_text().split()[13:15])
    return sum(ticks) * MICROSECONDS_PER_TICK


class Setting(contextlib.ExitStack):
    """PostgreSQL and the broker. Unless the setting is local, each link takes 1 ms, and a standby confirms commits."""

    def __init__(self, name, binary, proxy, port, counts):
        super().__init__()
        self.name, self.binary, self.proxy_binary, self.port, self.counts = name, binary, proxy, port, counts
        self.is_far = name != "local"
        self.numbers = range(1, 4 if name == "three" else 2)
        self.plays = 0

    def __enter__(self):
        try:
            self.dir = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="job-queues.")))
            self.start_proxy()
            self.start_postgres()
            self.nodes = [self.start_node(number) for number in self.numbers]
            await_true("the nodes are ready", lambda: all(map(self.is_ready, self.numbers)))
        except BaseException:
            self.close()
            raise
        return self

    def address(self, offset):
        return f"127.0.0.1:{self.port + offset}"

    def spawn(self, *command, **options):
        child = self.enter_context(subprocess.Popen(command, text=True, **options))
        self.callback(child.kill)
        return child

    def start_proxy(self):
        delay = "1ms" if self.is_far and not self.counts else "0s"
        links = [(FOR_CLIENTS, PRIMARY), (FOR_STANDBY, PRIMARY)]
        links += [(kind + n + PROXIED, kind + n) for kind in (AMQP, PEER) for n in self.numbers]
        flags = ["-delay", delay, *(["-count", self.address(FOR_CLIENTS)] if self.counts else [])]
        pairs = [f"{self.address(near)}={self.address(far)}" for near, far in links]
        self.proxy = self.spawn(self.proxy_binary, *flags, *pairs, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def start_postgres(self):
        if POSTGRES_USER:
            shutil.chown(self.dir, POSTGRES_USER)
        self.tool("initdb", "primary", "-N", "-A", "trust", "-E", "UTF8", "--no-locale", "-U", "postgres")
        self.serve("primary", PRIMARY)
        if not self.is_far:
            return
        source = f"postgres://postgres@{self.address(FOR_STANDBY)}"
        self.tool("pg_basebackup", "standby", "-d", source, "-R", "-N", "-c", "fast")
        self.serve("standby", STANDBY)
        self.sql("postgres", "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()")
        state = "SELECT sync_state FROM pg_stat_replication"
        await_true("the standby is synchronous", lambda: self.sql("postgres", state) == "sync")

    def tool(self, program, server, *flags):
        run(f"{POSTGRES}/{program}", "-D", self.dir / server, *flags, user=POSTGRES_USER, cwd=self.dir)

    def serve(self, server, offset):
        options = f"-p {self.port + offset} -h 127.0.0.1 -k '' -N 200 -B 256MB"
        self.tool("pg_ctl", server, "-l", self.dir / f"{server}.log", "-o", options, "start")
        self.callback(self.tool, "pg_ctl", server, "-m", "immediate", "stop")

    def url(self, offset, database):
        return f"postgres://postgres@{self.address(offset)}/{database}?sslmode=disable"

    def sql(self, database, *statements):
        return run(f"{POSTGRES}/psql", "-XAtq", self.url(PRIMARY, database), *(f"-c{s}" for s in statements))

    def client_address(self, number):
        return self.address(AMQP + number + PROXIED * self.is_far)

    def start_node(self, number):
        flags = {
            "node": number,
            "data": self.dir / f"n{number}",
            "peers": ",".join(f"{n}={self.address(PEER + n + PROXIED * (n != number))}" for n in self.numbers),
            "listen": self.address(AMQP + number),
            "advertise": self.client_address(number),
            "admin": self.address(ADMIN + number),
            "disk-reserve": "16MiB",
        }
        arguments = (f"--{name}={value}" for name, value in flags.items())
        with open(self.dir / f"n{number}.log", "w") as log:
            return self.spawn(self.binary, "serve", "--dev", *arguments, stdout=log, stderr=log)

    def is_ready(self, number):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            direct.open(f"http://{self.address(ADMIN + number)}/readyz", timeout=2).close()
        except OSError:
            return False
        return True

    def counters(self, program):
        """Returns the round trips, the statements, and the CPU microseconds of the program and of the nodes."""
        print(file=self.proxy.stdin, flush=True)
        trips, statements = map(int, self.proxy.stdout.readline().split())
        return {"trips": trips, "statements": statements, "cpu": cpu_of([program]), "nodes_cpu": cpu_of(self.nodes)}

    def play(self, command, config):
        """Runs a system's workloads in a new database, and yields the results, with the counters for one operation."""
        self.plays += 1
        name = f"bench{self.plays}"
        self.sql("postgres", f"CREATE DATABASE {name}")
        self.sql(name, *(f"CREATE TABLE {table} (id bigint PRIMARY KEY, cents int)" for table in ("orders", "bills")))
        config = config | {
            "db": self.url(FOR_CLIENTS if self.is_far or self.counts else PRIMARY, name),
            "direct": self.url(PRIMARY, name),
            "broker": "amqp://" + ",".join(map(self.client_address, self.numbers)),
            "prefix": f"{name}_",
        }
        child = self.spawn(*command, json.dumps(config), stdout=subprocess.PIPE)
        limit = threading.Timer(PROGRAM_SECONDS, child.kill)
        limit.daemon = True
        limit.start()
        for line in child.stdout:
            if line == "begin\n":
                before = self.counters(child)
            elif line.startswith("{"):
                result, after = json.loads(line), self.counters(child)
                each = {key: round((after[key] - before[key]) / max(result["n"], 1), 2) for key in after}
                yield {"name": result["name"], "values": result["values"], "counted": self.counts, **each}
        limit.cancel()
        if child.wait():
            raise RuntimeError(f"{config['system']} has ended with the status {child.returncode}")
        self.sql("postgres", f"DROP DATABASE {name} WITH (FORCE)")
