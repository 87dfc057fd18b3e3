from __future__ import annotations

import pytest

from tests.support.cli.shell import Laptop


def test_an_empty_path_is_refused(laptop: Laptop) -> None:
    """An unset shell variable must not select the current directory."""
    laptop.ask("remember", "Otters hold hands")
    for words in (("export", "--namespace", "home", "-o", ""), ("init", "--home", "")):
        refused = laptop.type(*words)
        assert (refused.exit_code, "the path is empty" in refused.stderr) == (2, True)


@pytest.mark.parametrize(
    ("words", "stdin"),
    [
        (("remember", "-"), "x" * 10_000_000),
        (("remember", ""), None),
        (("remember", " \n "), None),
        (("remember", "-"), b"\xff\xfe"),
        (("remember", "Hello", "--namespace", "Bad Name!"), None),
        (("remember", "Hello", "--valid-from", "yesterday"), None),
        (("remember", "Hello", "--valid-from", "2026-02-02", "--valid-until", "2026-01-01"), None),
        (("remember", "Hello", "--parent", "xyz"), None),
        (("remember", "Hello", "--source", "s" * 2_000), None),
        (("remember", "Hello", *("--tag", "t") * 33), None),
        (("remember", "Hello", "--nonsense"), None),
        (("recall", ""), None),
        (("recall", "x", "--count", "0"), None),
        (("recall", "x", "--prefix", "Bad!"), None),
        (("agent", "issue", "a", "--allow", "home=fly"), None),
        (("agent", "issue", "a", "--allow", "home"), None),
        (("agent", "issue", "a", "--hours", "25"), None),
        (("invite", "scout", "--kind", "agent"), None),
        (("revoke", "me", "--reason", "because"), None),
        (("forget", "12"), None),
        (("export", "-o", "x"), None),
        (("export", "-n", "home", "-o", "-", "--json"), None),
        (("import", "absent.md"), None),
        (("verify", "absent.bundle"), None),
        (("bench", "storage", "--set", "nonsense=1"), None),
        (("init", "--listen", "nowhere"), None),
        (("init", "--founder", "."), None),
        (("found", "card", "--org", "Bad!", "-n", "a", "--dir", "d", "-o", "c"), None),
    ],
    ids=lambda value: " ".join(value)[:60] if isinstance(value, tuple) else "",
)
def test_bad_input_is_refused_before_anything_is_written(
    empty: Laptop, words: tuple[str, ...], stdin: str | bytes | None
) -> None:
    done = empty.type(*words, stdin=stdin)
    assert done.exit_code == 2, done.output
    assert "rror" in done.stderr
    assert not empty.home.exists()
