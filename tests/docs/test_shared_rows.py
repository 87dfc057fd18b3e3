"""The references share a row only among entries for which all of it is true."""

import runpy

import pytest

from tests.docs.docs_pages import ROOT

SCRIPT = runpy.run_path(str(ROOT / "docs/shared_rows.py"))
SharedRows = SCRIPT["SharedRows"]


def row(name, meaning):
    return SCRIPT["Row"](name, name, (name, meaning))


COUNT = row("count", "Up to 100.")
LARGER_COUNT = row("count", "Up to 1,000.")
REACH = row("reach", "Whom to ask.")
TIMEOUT = row("timeout", "Up to 25 s.")


def test_a_name_with_two_frequent_meanings_is_shared_for_only_one():
    entries = {name: [COUNT] for name in "abcd"} | {name: [LARGER_COUNT] for name in "efg"}
    shared = SharedRows(entries, {})
    assert shared.singles == [COUNT]
    assert shared.split([COUNT]) == ([], [], [COUNT])
    assert shared.split([LARGER_COUNT]) == ([LARGER_COUNT], [], [])


def test_a_group_is_named_only_if_all_of_its_rows_are_equal():
    shared = SharedRows({"recall": [REACH, TIMEOUT]}, {"Reach": ("recall", "reach timeout")})
    assert shared.split([COUNT, REACH, TIMEOUT]) == ([COUNT], ["Reach"], [])
    for rows in ([REACH], [REACH, row("timeout", "Up to 240 s.")]):
        assert shared.split(rows) == (rows, [], [])


def test_a_group_whose_row_was_renamed_stops_the_generator():
    with pytest.raises(SystemExit, match="needs wait in recall"):
        SharedRows({"recall": [REACH, TIMEOUT]}, {"Reach": ("recall", "reach wait")})


def test_an_entry_refers_to_the_first_that_described_an_equal_row():
    long = row("source", "Where the text comes from, such as a file or a page.")
    described = SCRIPT["Descriptions"]()
    assert described.add("remember", [long, COUNT]) == ([long, COUNT], {})
    assert described.add("update", [long, LARGER_COUNT]) == ([LARGER_COUNT], {"remember": [long]})
    assert described.add("link", [long, COUNT]) == ([], {"remember": [long, COUNT]})
    assert described.add("list", [COUNT]) == ([COUNT], {})  # too short to be worth a link
