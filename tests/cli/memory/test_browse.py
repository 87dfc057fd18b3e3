"""The commands that list, update and filter memories."""

import pytest

from hive.graph.model import format_time


def test_a_memory_is_updated_listed_and_forgotten_by_filter(laptop):
    fields = ("--title", "P7\x1b[2J", "--confidence", "0", "--metadata", '{"n": 1}', "-t", "old")
    id = laptop.ask("remember", "pump in May", *fields)["id"]
    other = laptop.ask("remember", "valve", "--valid-until", "2020-01-01")["id"]
    current = laptop.ask("update", id[:8], "pump in June", "--clear", "tags")["id"]
    shown = laptop.type("get", id).stdout
    assert all(each in shown for each in ("June", "P7", "Confidence  0.0", '{"n": 1}'))
    assert "\x1b" not in shown
    assert "tags" not in shown
    assert "May" in laptop.type("history", id).stdout
    assert laptop.type("namespaces").stdout.split()[-1] == "2"
    assert "supersede" in laptop.type("changes", "--from-start").stdout
    page = laptop.type("list", "-c", "1")
    assert page.stdout.startswith(current[:12])
    assert laptop.type("list", *page.stderr.split()[-2:]).stdout.startswith(other[:12])
    assert laptop.ask("search", "valve", "--valid-at", "2019-01-01", "--org", "home")["hits"]
    assert not laptop.ask("recall", "valve", "--as-of", "2019-01-01")["hits"]
    assert "--yes" in laptop.type("forget", "--contains", "june").stderr
    forgotten = laptop.type("forget", "--contains", "june", "--yes").stdout
    assert forgotten.startswith("Forgot 1 memory and 1 update in ")


def test_a_long_list_says_how_many_memories_it_has(laptop):
    ids = [laptop.ask("remember", f"pump {n}", "--tag", "x")["id"] for n in range(4)]
    laptop.ask("remember", "valve", "-n", "commons", "--valid-from", "2999-01-01")
    laptop.ask("update", ids[0], "pump zero")
    laptop.ask("kg", "invalidate", ids[1])
    laptop.ask("forget", ids[2])
    whole = laptop.type("list")
    assert not whole.stderr
    total = len(whole.stdout.splitlines())
    assert f"Listed 1 of {total} memories." in laptop.type("list", "-c", "1").stderr
    assert f"Listed 1 of {total - 1} " in laptop.type("list", "-c", "1", "-n", "home").stderr
    assert "Listed 1 memory." in laptop.type("list", "-c", "1", "--tag", "x").stderr


def test_a_list_of_an_empty_namespace_names_those_with_memories(laptop):
    laptop.ask("remember", "pump", "-n", "commons/plant")
    listed = laptop.type("list", "-n", "home")
    assert not listed.stdout
    assert "These namespaces have memories: commons/plant." in listed.stderr
    assert "These namespaces" not in laptop.type("list", "-n", "commons", "--tag", "x").stderr


@pytest.mark.parametrize(
    "words",
    [
        ("forget",),
        ("forget", "abcdef", "--tag", "a"),
        ("forget", "--prefix", "home", "--contains", "", "--yes"),
        ("remember", "a", "--metadata", "[1]"),
        ("remember", "a", "--confidence", "nan"),
        ("list", "--as-of", "someday"),
        ("token", "create", "--expires-in", "30"),
    ],
)
def test_bad_options_exit_2(laptop, words):
    assert laptop.type(*words).exit_code == 2


def test_an_invalidated_memory_is_marked(laptop):
    written = laptop.ask("remember", "the pump runs")
    laptop.ask("kg", "invalidate", written["id"])
    for words in ("recall", "pump"), ("list",), ("get", written["id"]):
        assert "invalidated" in laptop.type(*words).stdout
    (then,) = laptop.ask("list", "--as-of", format_time(written["hlc_ms"]))["memories"]
    assert "invalidated_from_ms" not in then
