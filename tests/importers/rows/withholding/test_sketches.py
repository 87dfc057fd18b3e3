"""What releases before 0.13 erased stays out, although the node has no digests of it."""

from contextlib import contextmanager
from unittest.mock import AsyncMock, patch

import pytest

from hive.importers.rows.withholding import sketches
from hive.store.import_digests import digest_of

pytestmark = pytest.mark.integration
GUESTS = "- Ann Weller: peanuts\n- Bob Tanaka: shellfish"
PEOPLE = "name,city,visits\nAnn,Linz,1\nBo,Linz,7\nCy,Wien,8\n"
ALLERGIES = "# Allergies\n\n## Ann\n\nNone\n\n## Bo\n\nNone\n"


@pytest.fixture
def is_named():
    return False


@contextmanager
def earlier_release(*, has_items=True):
    """Writes the sketches of 0.11, or without list items those of 0.10."""
    present = sketches.sketch_of

    def sketch_of(row):
        if row.passages:
            lines = row.passages[0].split("\n") if has_items else ()
            return ",-".join([present(row), *(digest_of(x[2:]) for x in lines if x[0] == "-")])
        values = [value.casefold() for name, value in row.cells.items() if name not in row.key]
        if row.key:
            return f"k{digest_of(*sorted(values))}"
        main, *others = (digest_of(value)[:8] for value in values)
        return f"c{main};{','.join(others)}"

    with (
        patch.object(sketches, "sketch_of", sketch_of),
        patch("hive.api.erasure.steps.writing.record_passages", AsyncMock()),
    ):
        yield


def erase_earlier(space, name, content, **release):
    with earlier_release(**release):
        space.load(name, content)
        space.client.forget([x["id"] for x in space.memories() if "Ann" in x["text"]])


@pytest.mark.parametrize(
    ("name", "before", "after", "line"),
    [
        ("a.md", "# A\n\nAnn is ill.", "# B\n\nAnn is ill.", 3),
        ("a.md", ALLERGIES, ALLERGIES.replace("Allergies", "Food"), 5),
        ("a.md", GUESTS, "1. Bob Tanaka: shellfish\n2. Cy\n3. [x] Ann Weller:\n   peanuts", 1),
        ("a.csv", PEOPLE, PEOPLE.replace("Linz,1", "Linz,2"), 2),
    ],
    ids=["paragraph", "short paragraph", "list item", "cells"],
)
@pytest.mark.parametrize("prefix", ["", "copy-"])
def test_a_changed_entry_stays_out(space, name, before, after, line, prefix):
    erase_earlier(space, name, before)
    assert space.load(prefix + name, after)["withheld"] == [f"{prefix}{name}:{line}"]
    assert "Ann" not in str(space.texts())


def test_a_row_stays_out_when_its_table_loses_its_ids(space):
    erase_earlier(space, "a.csv", "id,name,city\n1,Ann,Linz\n2,Bo,Ulm")
    assert space.load("a.csv", "name,city\nAnn,Linz\nBo,Ulm")["withheld"] == ["a.csv:2"]


def test_a_list_that_was_recorded_without_its_items_stays_out(space):
    erase_earlier(space, "a.md", GUESTS, has_items=False)
    assert space.load("a.md", GUESTS.replace("\n", "\n- Cleo: milk\n"))["withheld"] == ["a.md:1"]


def test_a_row_stays_out_while_its_cells_change_in_turn(space):
    erase_earlier(space, "a.csv", PEOPLE)
    for name, cells in (("a", "Linz,2"), ("a", "Graz,2"), ("b", "Graz,3")):
        report = space.load(f"{name}.csv", PEOPLE.replace("Linz,1", cells))
        assert report["withheld"] == [f"{name}.csv:2"]
    assert space.load("b.csv", None, "--again")["imported"] == 1


def test_the_edit_of_another_row_is_imported(space):
    erase_earlier(space, "a.csv", PEOPLE)
    assert space.load("a.csv", PEOPLE + "Max,Linz,1")["withheld"] == ["a.csv:2"]
