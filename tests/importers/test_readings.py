"""What a source remembers about its table, and what happens to its rows when that changes."""

from pathlib import Path
from unittest.mock import patch

import pytest

from cli.memory.import_job import Job
from hive.importers.model import Reading, Rules
from hive.importers.rows.changes import Changes
from hive.importers.rows.history import History
from tests.support.importers.spaces import write

PRICES = "part,price\npump,120\nhose,15\n"


@pytest.fixture
def is_named():
    return False


def load_legacy(space, name, content):
    with (
        patch.object(Job, "reading", Reading(Rules.LEGACY)),
        patch.object(History, "note_reading"),
        patch.object(History, "note_fingerprint"),  # it covers the readers' code
    ):
        space.load(name, content)


def id_of(space, part):
    return next(each["id"] for each in space.memories() if part in each["text"])


def test_the_result_names_the_header(space):
    write("a.csv", "Ann,Linz\nBo,Graz\n")
    assert "Took a.csv:1 as the header: Ann, Linz." in space.said("import", "a.csv")
    report = space.load("a.csv", None, "--columns", "name,city")
    assert (report["imported"], report["updated"]) == (2, 1)
    assert report["headers"] == [
        {"file": "a.csv", "line": 0, "columns": ["name", "city"], "text_column": ""}
    ]
    assert space.load("a.csv", None, "--sync")["known"] == 2
    assert "give --text one of name, city" in space.fail("import", "a.csv", "--text", "typo")


def test_a_moved_table_keeps_its_options(space):
    space.load("a/b.csv", "note;day, local\nOil it;1,2\n", "--delimiter", ";", "--text", "note")
    Path("a").rename("c")
    assert (space.load("c")["imported"], space.texts()) == (0, ["Oil it"])


@pytest.mark.parametrize("edited", [PRICES.replace("120", "150"), "part,price\nhose,15\n"])
def test_an_edited_table_without_ids_needs_a_choice(space, edited):
    space.load("a.csv", PRICES)
    write("a.csv", f"{edited}fan,40\n")
    assert "--keep-old" in space.fail("import", "a.csv")
    assert len(space.texts()) == 2
    space.load("a.csv", None, "--keep-old")
    assert space.load("a.csv", f"{edited}belt,9\n")["outdated"] == 2
    space.load("a.csv", None, "--sync", "--yes")
    write("a.csv", edited)
    assert "--sync" in space.fail("import", "a.csv")


@pytest.mark.parametrize("header", ["part,version", "text,version"])
def test_appended_rows_need_no_choice_even_if_they_turn_a_column_into_text(space, header):
    space.load("a.csv", f"{header}\npump,1.10\n")
    assert space.load("a.csv", f"{header}\npump,1.10\nfan,1.1\n")["updated"] == 1
    assert [each["metadata"]["version"] for each in space.memories()] == ["1.10", "1.1"]


@pytest.mark.parametrize("first", ["id", "part"])
def test_a_skipped_row_keeps_its_memory(space, first):
    table = (
        f"{first},text,site,valid_from\na,Oil it,Linz,2024-02-28\nb,Vent it,Ulm,\nc,Dry it,Rom,\n"
    )
    space.load("a.csv", f"{table}d,Sell it,Kiel,\n")
    write("a.csv", table.replace("28", "30"))
    assert "a.csv:2: valid_from" in space.fail("import", "a.csv", "--sync")
    space.load("a.csv", None, "--sync", "--skip-invalid")
    assert space.texts() == ["Dry it", "Oil it", "Vent it"]


def test_an_unreadable_row_may_be_any_record(space):
    space.load("a.csv", PRICES)
    report = space.load("a.csv", PRICES.replace("120", '"1"20'), "--sync", "--skip-invalid")
    assert (report["removed"], len(report["warnings"])) == (0, 1)


@pytest.mark.parametrize("key", ["id", "no"])
@pytest.mark.parametrize(
    "copy",
    [
        ("b.csv", "{key},name,note\n7,Dora Vogel,{note}\n8,Max Roth,{note}", "--key", "{key}"),
        ("b.csv", "id,name,note\n7,Dora Vogel,{note}\n8,Max Roth,{note}"),
        ("b.txt", "Dora Vogel, {note}\n\nMax Roth, {note}"),
    ],
    ids=["same key", "id", "text"],
)
def test_a_running_number_is_no_part_of_an_erased_row(space, key, copy):
    values = {"key": key, "note": "has diabetes and rests at noon"}
    space.load(
        "a.csv", "{key},name,note\n1,Ida,pays\n2,Dora Vogel,{note}".format(**values), "--key", key
    )
    space.client.forget([id_of(space, "Dora")])
    report = space.load(*(word.format(**values) for word in copy))
    assert (report["imported"], report["forgotten"]) == (1, 1)


@pytest.mark.parametrize("ids", [("ann", "bo", "cy"), ("48213", "59107", "71530")])
def test_another_key_says_whose_row_it_is(space, ids):
    note = "has diabetes and rests at noon"
    space.load("a.csv", f"who,note\n{ids[0]},{note}\n{ids[1]},pays", "--key", "who")
    space.client.forget([id_of(space, "diabetes")])
    other = f"who,note\n{ids[2]},{note}\n9,new"
    assert space.load("b.csv", other, "--key", "who")["imported"] == 2


LEGACY_TABLES = {
    "text column": ("host,memory", "{n}-host,{n} GB"),
    "booleans": ("text,done", "{n},TRUE"),
    "dates": ("id,text,date", "{n}1,{n},15-Jan-2026"),
    "ambiguous dates": ("text,date", "{n},01/02/2024"),
    "delimiter": ("Teil;Preis;Rest\nPumpe;1,5;\nVentil;3,2;defekt", "{n};12,50;"),
    "tie": ("part;price, EUR", "{n};12,50"),
    "title": ("Staff, May\nname,city", "{n},Linz"),
    "short header": ("name,city\nAnn,Graz,cook", "{n},Linz,porter"),
    "doubtful header": ("Who,Where\nAnn,Graz,cook", "{n},Linz,porter"),
    "one column": ("name\nWeller, Ann", "{n}, Bo"),
    "dotted dates": ("text,valid_from", "{n},01.02.2024"),
    "oversized": ("text,title", "{n}," + "t" * 2_000),
}


@pytest.mark.parametrize("is_moved", [False, True], ids=["same path", "moved"])
@pytest.mark.parametrize("kind", LEGACY_TABLES)
def test_a_legacy_source_loses_duplicates_and_reveals_nothing(space, kind, is_moved):
    header, row = LEGACY_TABLES[kind]
    rows = [row.format(n=name) for name in ("plain", "other", "secret", "typo")]
    load_legacy(space, "a/t.csv", "\n".join([header, *rows, ""]))
    space.client.forget([id_of(space, "secret")])
    space.client.update(id_of(space, "typo"), text="corrected")
    first = id_of(space, "plain")
    if is_moved:
        Path("a").rename("b")
    for _ in range(2):
        report = space.load("b/t.csv" if is_moved else "a/t.csv", None, "--sync")
        counts = [str(space.texts()).count(x) for x in ("plain", "corrected", "secret", "typo")]
        assert (counts, report["removed"], report["forgotten"]) == ([1, 1, 0, 0], 0, 1)
    assert report["imported"] == 0
    assert space.client.history(id_of(space, "plain"))["memories"][-1]["id"] == first


def test_only_a_legacy_source_of_links_assumes_that_the_day_is_first(space):
    links = "subject,relation,object,valid_from\n{},r,b,01.02.2024\n"
    with patch.object(Changes, "_require_settled_dates"):
        write("old.csv", links.format("a"))
        space.load_links("old.csv")
    assert space.load_links("old.csv", None, "--sync")["written"] == 0
    write("new.csv", links.format("c"))
    for _ in range(2):
        said = space.fail("kg", "import", "new.csv")
        assert "line 2: valid_from '01.02.2024' is ambiguous" in said
        space.load_links("new.csv", None, "--date-order", "mdy")


@pytest.mark.parametrize(("options", "count"), [((), 1), (("--keep-old",), 0)])
def test_a_legacy_row_gets_its_boolean_unless_the_import_only_adds(space, options, count):
    load_legacy(space, "a.csv", "text,done\nOil it,TRUE\n")
    space.load("a.csv", None, *options)
    found = list(space.client.memories(prefix=space.name, where={"done": True}))
    assert (space.texts(), len(found)) == (["Oil it"], count)


def test_all_rows_stay_out_that_quotes_had_joined_into_an_erased_one(space):
    load_legacy(space, "a.tsv", 'part\tsize\tuse\nPipe\t12"\tlong\nBolt\t"\tsame\nNut\t3"\tshort\n')
    space.client.forget([id_of(space, "Bolt")])
    assert space.load("a.tsv", None, "--sync")["withheld"] == ["a.tsv:3", "a.tsv:4"]
