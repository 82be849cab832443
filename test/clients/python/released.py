"""Runs the last release's tests, from the directory in its argument, against today's package.

Their code is unchanged. A test is left out only if it, or a function that it calls, uses a private name of the package.
"""

import ast
import re
import sys
import unittest
from pathlib import Path

import oncemq._channel
import pytest

PRIVATE = re.compile(r"oncemq(\.\w+)*\._[a-z]|\._(core|commits)\b")
BREAKS = Path(__file__).resolve().parents[2] / "release/breaks.txt"


def broken_tests() -> dict[str, str]:
    """Return the release's tests that must now fail, each with its upgrade step."""
    tests = {}
    step = ""
    for line in BREAKS.read_text().splitlines():
        match line.split(maxsplit=1):
            case ["step", phrase]:
                step = phrase
            case ["python/tests", name]:
                tests[name.strip()] = step
    return tests


def private_functions(file: Path) -> set[str]:
    """Return the names that lead to a private one. An import of a private name that is gone gets a placeholder."""
    nodes = list(ast.walk(ast.parse(file.read_text())))
    names = set()
    for node in nodes:
        if isinstance(node, ast.ImportFrom) and PRIVATE.match(node.module):
            names |= {alias.name for alias in node.names}
            stand_in(node)
    functions = [node for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    while found := {each.name for each in functions if each.name not in names and uses(each, names)}:
        names |= found
    return names


def uses(function: ast.AST, names: set[str]) -> bool:
    used = {node.id for node in ast.walk(function) if isinstance(node, ast.Name)}
    text = ast.unparse(function)
    return bool(PRIVATE.search(text) or names & used.union(re.findall(r"\bself\.(\w+)\(", text)))


def stand_in(statement: ast.ImportFrom) -> None:
    try:
        __import__(statement.module)
    except ModuleNotFoundError:
        sys.modules[statement.module] = type(sys)(statement.module)
    for alias in statement.names:
        vars(sys.modules[statement.module]).setdefault(alias.name, None)


class OnlyPublic:
    """A pytest plug-in."""

    def __init__(self, directory: Path) -> None:
        self.private = {file: private_functions(file) for file in directory.rglob("test_*.py")}
        self.broken = broken_tests()
        tests = next(each for each in (directory, *directory.parents) if each.name == "tests")
        source = "".join(file.read_text() for file in tests.rglob("test_*.py"))
        if unknown := [name for name in self.broken if f"def {name.partition('[')[0]}(" not in source]:
            sys.exit(f"{BREAKS} names tests that the release does not have: {unknown}")

    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Function]) -> None:
        left_out = [item for item in items if self.private[item.path] & {item.originalname, "setUp"}]
        config.hook.pytest_deselected(items=left_out)
        items[:] = [item for item in items if item not in left_out]
        for item in items:
            if reason := self.broken.get(item.name) or self.broken.get(item.originalname):
                item.add_marker(pytest.mark.xfail(reason=reason, strict=True))


def main() -> int:
    directory = Path(sys.argv[1]).resolve()
    sys.dont_write_bytecode = True
    oncemq._channel.SILENCE = 120  # a busy machine must not cause a failover
    return pytest.main([str(directory), *sys.argv[2:]], plugins=[OnlyPublic(directory)])


status = main()
unittest.doModuleCleanups()  # pytest does not, and they stop the nodes
sys.exit(status)
