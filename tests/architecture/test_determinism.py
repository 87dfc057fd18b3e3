"""Sans-I/O code does not depend on the order of a set, and calls no built-in that does I/O."""

import ast

import pytest

from tests.architecture.set_scan import SetFinder
from tests.support.architecture.source_tree import CONTRACTS, Source, sources


@pytest.fixture(scope="module")
def pure() -> list[Source]:
    prefixes = tuple(name.replace(".", "/") for name in CONTRACTS["pure"]["source_modules"])
    return [source for source in sources("hive") if source.name.startswith(prefixes)]


def test_pure_code_never_iterates_over_a_set(pure) -> None:
    found = [f"{s.name}:{line}" for s in pure for line in SetFinder(s.tree).found()]
    assert found == []


@pytest.mark.parametrize(
    "text",
    [
        "for x in {1, 2}: pass",
        "def f(a: set[int]):\n    return [x for x in a]",
        "def f(a: frozenset[int] | None):\n    yield from iter(a)",
        "class C:\n    a: set[int]\n    def f(self):\n        for x in self.a: pass",
        "a = set(); a.pop()",
        "a = {x for x in y}\nb = tuple(a)",
        "for x in a.keys() & b.keys(): pass",
        "print(*set(y))",
    ],
)
def test_scan_finds_set_iteration(text: str) -> None:
    assert list(SetFinder(ast.parse(text)).found()) != []


@pytest.mark.parametrize(
    "text",
    [
        "for x in sorted({1, 2}): pass",
        "def f(a: set[int]):\n    return len(a), any(x for x in a)",
        "for x in {1: 2}: pass",
        "a = {x for x in y}\nb = x in a",
        "def f(a: list[int]):\n    a.pop()\n    return tuple(a)",
    ],
)
def test_scan_accepts_order_independent_code(text: str) -> None:
    assert list(SetFinder(ast.parse(text)).found()) == []


COMPILES = {"hive/wire/codec.py": "compiles record schemas, never input"}


def test_pure_code_does_not_open_print_or_eval(pure) -> None:
    calls = [
        f"{source.name}:{node.lineno}"
        for source in pure
        for node in source.nodes
        if isinstance(node, ast.Call)
        and isinstance(node.func, ast.Name)
        and node.func.id in {"open", "print", "input", "exec", "eval", "__import__"}
        and not (node.func.id == "eval" and source.name in COMPILES)
    ]
    assert calls == []
