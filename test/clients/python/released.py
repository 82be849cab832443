"""Runs a release's tests, from the directory in its argument, against today's package.

Their code is unchanged. A test is left out only if it, or a function that it calls, uses a private name of the package.
"""

import ast
import re
import sys
import tomllib
import unittest
from pathlib import Path
from unittest import mock

import oncemq._channel
import pytest

PRIVATE = re.compile(r"oncemq(\.\w+)*\._[a-z]|\._(core|commits)\b")
EXCEPTIONS = Path(__file__).resolve().parents[2] / "release/behaviour/exceptions.txt"


def corrected(release: str) -> dict[str, str]:
    """Return the release's tests that must now fail, each with its reason."""
    rows = [line.split(maxsplit=3) for line in EXCEPTIONS.read_text().splitlines()]
    return {row[2]: row[3] for row in rows if row[:2] == [release, "python/tests"]}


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
        project = next(each for each in directory.parents if each.name == "python") / "pyproject.toml"
        self.corrected = corrected(tomllib.loads(project.read_text())["project"]["version"])

    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Function]) -> None:
        left_out = [item for item in items if self.private[item.path] & {item.originalname, "setUp"}]
        config.hook.pytest_deselected(items=left_out)
        items[:] = [item for item in items if item not in left_out]
        for item in items:
            if reason := self.corrected.get(item.name.partition("[")[0]):
                item.add_marker(pytest.mark.xfail(reason=reason, strict=True))


def main() -> int:
    directory = Path(sys.argv[1]).resolve()
    sys.dont_write_bytecode = True
    oncemq._channel.SILENCE = 120  # a busy machine must not cause a failover
    # Two tests expect a login to fail for lack of SCRAM, and skip themselves if the client has it.
    with mock.patch("proton.SASL.extended", return_value=True):
        return pytest.main([str(directory), *sys.argv[2:]], plugins=[OnlyPublic(directory)])


status = main()
unittest.doModuleCleanups()  # pytest does not, and they stop the nodes
sys.exit(status)
