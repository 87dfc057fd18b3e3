"""The project's source files and their syntax trees."""

import ast
import tomllib
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PRODUCT = ("hive", "cli", "simulations")
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
CONTRACTS = {each["id"]: each for each in PYPROJECT["tool"]["importlinter"]["contracts"]}


@dataclass(frozen=True)
class Source:
    """A Python file; `name` is its path in the repository."""

    name: str
    text: str

    @cached_property
    def tree(self):
        return ast.parse(self.text, self.name)

    @cached_property
    def nodes(self):
        return tuple(ast.walk(self.tree))


def python_files(*folders):
    """Fails for a folder without any, so that a scan cannot pass because its folder was renamed."""
    paths = []
    for folder in folders:
        found = list((ROOT / folder).rglob("*.py"))
        assert found, f"{folder} has no Python files"
        paths += found
    return sorted(paths)


def sources(*folders):
    paths = python_files(*folders)
    return [Source(path.relative_to(ROOT).as_posix(), path.read_text("utf-8")) for path in paths]
