"""The output of `hive log`, all of which goes to stdout."""

from __future__ import annotations

from cli.memory.log import shown

FORK = {"author_name": "me", "org_name": "corp", "namespace": "commons/notes", "sequence": 2}
FORK |= {"first": "aa" * 32, "second": "bb" * 32}


def test_proven_forks_are_printed_with_the_entries() -> None:
    entry = {
        "id": "ab" * 32,
        "namespace": "commons/notes",
        "sequence": 1,
        "hlc_ms": 0,
        "author_name": "me",
        "org_name": "corp",
        "kind": "memory",
        "state": "live",
        "text": "otters hold hands",
    }
    text = shown({"entries": [entry], "forks": [FORK], "healed_forks": []})
    assert text.index("otters hold hands") < text.index("Fork proven:")
    assert "as entry 2 in commons/notes" in text
    assert shown({"entries": [], "forks": [FORK], "healed_forks": []}).startswith("Fork proven:")
