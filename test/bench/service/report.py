"""Turns results into tables in Markdown."""

import collections
from statistics import median

PEERS = {
    "go": ["river", "river-tuned"],
    "node": ["pg-boss", "pg-boss-tuned", "pg-boss-single", "graphile", "graphile-tuned"],
    "python": ["procrastinate", "procrastinate-tuned"],
}
# These systems only drain, in batches of 100. Those "by hand" lack that feature, and are not exactly-once.
BATCHING = {
    "go": ["oncemq-batch", "river-by-hand"],
    "node": ["oncemq-batch", "pg-boss-batch", "graphile-by-hand"],
    "python": ["oncemq-batch"],
}
RATES = ["enqueue1", "enqueue16", "drain4", "drain32"]
LANGUAGES = {"go": "Go", "node": "Node.js", "python": "Python"}
TITLES = {
    "enqueue1": "Enqueue, 1 client",
    "enqueue16": "Enqueue, 16 clients",
    "drain4": "Drain, concurrency 4",
    "drain32": "Drain, concurrency 32",
    "latency": "Latency",
    "chain": "A chain of three steps",
    "fanout": "2,000 sends, until the commit",
    "fanout-grouped": "The same in 2,000 groups",
    "fanout-ready": "2,000 sends, until a worker can get all",
}


def table(heading, rows):
    lines = [heading, ["---", *["--:"] * (len(heading) - 1)], *rows]
    return "".join("| " + " | ".join(cells) + " |\n" for cells in lines)


def group(results):
    """Returns the results by language, setting and whether they are counts; then by workload; then by system."""
    groups = collections.defaultdict(lambda: collections.defaultdict(lambda: collections.defaultdict(list)))
    for r in results:
        groups[r["language"], r["setting"], r["counted"]][r["name"]][r["system"]].append(r)
    return groups


def figure(results):
    """Returns the median: operations a second for a rate, and otherwise milliseconds."""
    return median(value for result in results for value in result["values"])


def is_rate(workload):
    return workload in RATES or workload == "backfill"


def ratio(workload, row, others, ours="oncemq"):
    """Returns our speed as a multiple of the best of the others, or None if one side is missing."""
    speeds = {name: figure(results) ** (1 if is_rate(workload) else -1) for name, results in row.items()}
    best = max((speeds[name] for name in others if name in speeds), default=0)
    return speeds[ours] / best if best and ours in speeds else None


def text_of(value):
    return "" if value is None else f"{value:.2f}"


def details(results):
    """Returns every system's figures."""
    text = ""
    for (language, setting, counted), rows in group(results).items():
        systems = list(dict.fromkeys(system for row in rows.values() for system in row))
        lines = []
        for name, row in rows.items():
            if counted:
                cells = {system: "{trips:.1f} / {statements:.1f}".format(**row[system][0]) for system in row}
                lines.append([name, *(cells.get(system, "") for system in systems)])
                continue
            cells = (f"{figure(row[system]):,.1f}" if system in row else "" for system in systems)
            ratios = (text_of(ratio(name, row, others)) for others in (PEERS[language], ["oncemq-before"]))
            lines.append([name + (" /s" if is_rate(name) else " ms"), *cells, *ratios])
        title, more = (": round trips / statements", []) if counted else ("", [": best peer", ": before"])
        text += f"\n{language}, {setting}{title}\n\n" + table(["workload", *systems, *more], lines)
    return text


def summary(results):
    """Returns the manual's table of ratios."""
    groups = group(results)
    settings = dict.fromkeys(result["setting"] for result in results)
    columns = [(language, setting) for language in LANGUAGES for setting in settings]

    def cells(workload, peers, ours="oncemq"):
        for language, setting in columns:
            value = ratio(workload, groups[language, setting, False][workload], peers or PEERS[language], ours)
            yield f"**{text_of(value)}**" if value and round(value, 2) < 1 else text_of(value)

    rows = [[title, *cells(name, None)] for name, title in TITLES.items()]
    for name in ("drain4", "drain32"):
        rows.append([f"{TITLES[name]}, against pg-boss with single jobs", *cells(name, ["pg-boss-single"])])
    with_own_features = [name for peers in PEERS.values() for name in peers] + ["pg-boss-batch"]
    for title, others in (
        ("Drain in batches of 100, concurrency 4", with_own_features),
        ("The same, against job queues that are batched by hand", ["river-by-hand", "graphile-by-hand"]),
        ("The same, against a single handler", ["oncemq"]),
    ):
        rows.append([title, *cells("drain4", others, "oncemq-batch")])
    return table(["Workload", *(f"{LANGUAGES[language]}, {setting}" for language, setting in columns)], rows)
