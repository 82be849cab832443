"""Compares the services with River, pg-boss, Graphile Worker and Procrastinate, in interleaved rounds.

"make bench-job-queues" runs it. docs/reference/benchmarks.md has the method. A ratio above 1 means that the service
is faster.
"""

import argparse
import json
import os
import shutil
import signal
import sys
import time
from pathlib import Path

from report import BATCHING, PEERS, RATES, details, summary
from setting import Setting, run

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
CACHE = ROOT / ".cache/job-queues"

TIMED = [*RATES, "latency", "chain", "fanout", "fanout-grouped", "backfill"]
COUNTED = ["send", "send-grouped", "enqueue16", "drain4", "drain32", "latency", "fanout", "fanout-grouped", "idle"]
BACKLOG = {"go": 4000, "node": 2500, "python": 800}
BATCH_BACKLOG = {"go": 30_000, "node": 20_000, "python": 10_000}
BACKFILL = 50_000
LEFT_OUT = {
    "river": ("fanout", "drain"),
    "pg-boss": ("fanout", "drain", "latency", "chain"),
    "pg-boss-single": ("fanout", "enqueue", "latency", "chain"),
    "graphile": ("fanout", "drain"),
    "procrastinate": ("fanout",),
}


def parse_arguments():
    def words(text):
        return text.split(",")

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", action="store_true", help="count round trips, which needs no idle machine")
    parser.add_argument("--languages", type=words, default=list(PEERS))
    parser.add_argument("--settings", type=words, default=["local", "deployed"], help="local, deployed, or three")
    parser.add_argument("--systems", type=words, help="only these")
    parser.add_argument("--workloads", type=words, help="only these")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1.0, help="how long a rate is measured")
    parser.add_argument("--before", type=Path, help="another checkout, whose libraries run as oncemq-before")
    parser.add_argument("--port", type=int, default=12700, help="the first of 40 ports")
    parser.add_argument("--save", type=Path, help="append each result to this file")
    parser.add_argument("--show", type=Path, help="measure nothing, and use the results in this file")
    parser.add_argument("--table", type=Path, help="write the manual's table to this file")
    return parser.parse_args()


def build(language, name, checkout):
    """Returns the command of a language's program, and the library that it loads."""
    home = CACHE / language
    shutil.copytree(HERE / language, home, dirs_exist_ok=True)
    if language == "go":
        if not any((checkout / "oncesql").glob("*batch*.go")):
            (home / "batch.go").unlink(missing_ok=True)  # that release has no batch handlers
        run("go", "mod", "edit", f"-replace=github.com/oncemq/oncemq={checkout}", cwd=home)
        run("go", "build", "-mod=mod", "-trimpath", "-buildvcs=false", "-o", name, cwd=home)
        return [home / name], ""
    if language == "node":
        if not (home / "node_modules").exists():
            run("npm", "install", "--silent", "--ignore-scripts", cwd=home)
        built = shutil.ignore_patterns("lib", "node_modules", "test")
        shutil.copytree(checkout / "javascript", home / name, dirs_exist_ok=True, ignore=built)
        run("node", "node_modules/typescript/bin/tsc", "--noCheck", "--project", name, cwd=home)
        return ["node", home / "main.mjs"], home / name / "lib/index.js"
    if not (home / "venv").exists():
        run(sys.executable, "-m", "venv", home / "venv")
        run(home / "venv/bin/pip", "-q", "install", "-r", home / "requirements.txt")
    return [home / "venv/bin/python", "-B", home / "main.py"], checkout / "python"


def workloads_of(args, language, system):
    """A system plays no workload in which it takes seconds for what another setting does at once."""
    workloads = args.workloads or (COUNTED if args.count else TIMED)
    if system in BATCHING[language]:
        return [name for name in workloads if name == "drain4"]
    left_out = () if args.count else LEFT_OUT.get(system, ())
    if not system.startswith("oncemq"):
        left_out += ("backfill",)  # it measures a relay
    return [name for name in workloads if not name.startswith(left_out)]


def play(setting, command, config, workloads):
    """Yields a program's results. A backfill is a large fanout, of which only the relay's part counts."""
    if usual := [name for name in workloads if name != "backfill"]:
        yield from setting.play(command, {**config, "workloads": usual})
    if "backfill" in workloads:
        stored, ready = setting.play(command, {**config, "workloads": ["fanout"], "fanout": BACKFILL})
        yield {**ready, "name": "backfill", "values": [BACKFILL * 1000 / (ready["values"][0] - stored["values"][0])]}


def measure(args, setting, language, programs):
    """Yields the results of all rounds of a language."""
    everyone = [*programs, *PEERS[language], *BATCHING[language]]
    systems = [name for name in everyone if not args.systems or name in args.systems]
    for turn in range(1 if args.count else args.rounds):
        for system in reversed(systems) if turn % 2 else systems:
            command, library = programs.get(system, programs["oncemq"])
            # The pause between samples must cover a system's timer, or they would all meet it in the same phase.
            has_timer = system in ("river", "pg-boss") or (system in programs and language != "go")
            config = {
                "system": system,
                "library": str(library),
                "seconds": args.seconds,
                "gap": 0.105 if has_timer or args.count else 0.02,
                "backlog": (BATCH_BACKLOG if system in BATCHING[language] else BACKLOG)[language],
                "fanout": 2000,
            }
            began = time.monotonic()
            for result in play(setting, command, config, workloads_of(args, language, system)):
                yield {"language": language, "setting": setting.name, "system": system, **result}
            took = time.monotonic() - began
            print(f"{setting.name}, {language}, round {turn + 1}, {system}: {took:.0f} s", file=sys.stderr)


def measure_all(args):
    checkouts = {"oncemq": ROOT, **({"oncemq-before": args.before.resolve()} if args.before else {})}
    programs = {
        language: {name: build(language, name, checkout) for name, checkout in checkouts.items()}
        for language in args.languages
    }
    run("go", "build", "-o", CACHE / "proxy", ".", cwd=HERE / "proxy")
    for name in args.settings:
        with Setting(name, os.environ["ONCEMQ"], CACHE / "proxy", args.port, args.count) as setting:
            for language in args.languages:
                for result in measure(args, setting, language, programs[language]):
                    if args.save:
                        with args.save.open("a") as saved:
                            print(json.dumps(result), file=saved)
                    yield result


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    args = parse_arguments()
    results = list(map(json.loads, args.show.read_text().splitlines()) if args.show else measure_all(args))
    print(details(results))
    if args.table:
        args.table.write_text(summary(results))


if __name__ == "__main__":
    main()
