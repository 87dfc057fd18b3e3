"""A read and a forget cannot disagree about a filter."""

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import ConfigError, NotFound
from tests.support.importers.spaces import run

DAYS = ("2026-05-17", "2026-05-18", "2026-06-01")
TIMES = [*DAYS, "2026-05", "2026", "2026-05-17T12:00Z", "now", 1_779_019_200_000, 1_779_019_200, 0]
VALUES = {
    "scope_id": ["ann", "bo", ["ann", "s1"], ["ann", ""], []],
    "org": ["home", "nobody"],
    "author": ["me", "nobody"],
    "source": ["notes.md", "notes.md:3", "chat"],
    "tags": [["a"], ["a", "b"], ["a", ""], [""], []],
    "kinds": [["fact"], ["fact", "plan"], [""], []],
    "key_prefix": ["k", "k1"],
    "where": [
        *({"user": value} for value in ("ann", "", None, {}, {"ne": "ann"})),
        *({"user": {name: value}} for name in ("$eq", "$ne") for value in ("ann", None)),
        *({"user": {name: value}} for name in ("$in", "$nin") for value in (["bo"], [None], [])),
        {"$or": [{"user": "bo"}, {"row": {"$gte": 6}}]},
        {"$or": [{"user": "bo"}, {"row": None}]},
        {},
    ],
    **dict.fromkeys(("since", "until", "valid_at"), TIMES),
    "on": [*DAYS, "2026-05"],
}


def imported_sources(folder):
    """Names, files, folders and paths. None of them is in a `source` field."""
    paths = (folder, folder / "hr", folder / "parts.csv")
    return ["parts", "parts.csv", "hr", "people.csv", *map(str, paths)]


def drawn_filter(draw, imported):
    names = draw.sample(sorted(VALUES), draw.randint(1, 3))
    found = {
        name: draw.choice([None, ""] if draw.random() < 0.15 else VALUES[name]) for name in names
    }
    if draw.random() < 0.25:
        found = {**dict(list(found.items())[1:2]), "source": draw.choice(imported)}
    if "since" in found and draw.random() < 0.4:
        found["until"] = found["since"]
    return found


def drawn_fields(draw, number):
    return {
        "text": f"memory {number}",
        "source": draw.choice(["", "notes.md:3", "notes.md:4", "chat"]),
        "tags": draw.sample("ab", draw.randint(0, 2)),
        "kind": draw.choice(["", "fact", "plan"]),
        "metadata": draw.choice([{}, {"user": "ann"}, {"user": "bo", "row": number}]),
        "created_at_ms": f"{draw.choice(DAYS)}T{draw.choice(['00', '12'])}:00Z",
        "valid_until_ms": draw.choice([0, "2026-05-18"]),
    }


def fill(hive, draw, namespace):
    for number, scope in enumerate(([], ["ann"], ["ann", "s1"], ["bo"])):
        place = {"namespace": namespace, **({"scope_id": scope} if scope else {})}
        keys = (None, None, "k1", "k2")
        items = [drawn_fields(draw, 4 * number + n) | {"key": key} for n, key in enumerate(keys)]
        first, *_ = hive.remember_many(items, **place)
        hive.update(first, **drawn_fields(draw, 4 * number))


def import_tables(served, draw, namespace, folder):
    """Imports a named file and a folder, and then updates one memory of each."""
    hive = served.operator
    (folder / "hr").mkdir(exist_ok=True)
    imports = {"parts.csv": ("parts.csv", "--source", "parts"), "hr/people.csv": ("hr",)}
    for number, (file, (path, *options)) in enumerate(imports.items()):
        rows = [f"{row},row {row} of {file},chat" for row in range(3)]
        (folder / file).write_text("\n".join(["id,text,source", *rows]))
        run(served.home, "import", folder / path, "-n", namespace, *options)
        (newest,) = hive.list(namespace=namespace, count=1)["memories"]
        hive.update(newest["id"], **drawn_fields(draw, 100 + number))


def texts(hive, **arguments):
    return {memory["text"] for memory in hive.list(count=100, **arguments)["memories"]}


@pytest.mark.integration
@settings(max_examples=2, deadline=None)
@given(draw=st.randoms(use_true_random=True))
def test_a_forget_erases_exactly_what_a_list_shows_or_is_refused(served, tmp_path_factory, draw):
    hive, outcomes = served.operator, Counter()
    folder = tmp_path_factory.mktemp("tables")
    imported = imported_sources(folder)
    before = set()
    for _ in range(150):
        if len(before) < 10:
            namespace = f"home/drawn-{served.rows}"
            fill(hive, draw, namespace)
            import_tables(served, draw, namespace, folder)
            before = texts(hive, namespace=namespace)
        wanted = {"namespace": namespace, **drawn_filter(draw, imported)}
        try:
            shown = texts(hive, **wanted)
        except ConfigError, NotFound:
            shown = None
        try:
            hive.forget_matching(**wanted)
        except ConfigError, NotFound:
            outcomes["refused"] += 1
            shown = set()
        else:
            assert None not in wanted.values()
            outcomes["some" if shown else "none"] += 1
            outcomes["imported"] += bool(shown) and wanted.get("source") in imported
        after = texts(hive, namespace=namespace)
        assert before - after == shown, wanted
        before = after
    assert min(outcomes[name] for name in ("refused", "some", "none", "imported")) >= 3, outcomes
