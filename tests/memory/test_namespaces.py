from __future__ import annotations

import pytest

from hive.memory.namespaces import is_namespace


@pytest.mark.parametrize(
    ("name", "is_good"),
    [
        ("acme", True),
        ("acme/research", True),
        ("a/b/c/d/e/f/g/h", True),
        ("a/b/c/d/e/f/g/h/i", False),
        ("acme/r-1.x_y", True),
        ("", False),
        ("/acme", False),
        ("acme/", False),
        ("acme//x", False),
        ("Acme", False),
        ("acme/é", False),
        ("acme/-x", False),
        ("acme/x-", False),
        ("acme/..", False),
        ("acme/x\n", False),
        ("a" * 64, True),
        ("a" * 65, False),
        ("/".join(["a" * 62] * 4), True),
        ("/".join(["a" * 64] * 4), False),
    ],
)
def test_namespaces_follow_the_grammar(name: str, is_good: bool) -> None:
    assert is_namespace(name) is is_good
