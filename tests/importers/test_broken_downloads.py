"""A sync of a table that ends in the middle of a row needs a confirmation."""

import pytest

from tests.support.importers.spaces import write

TABLES = {
    "ids": ("id,name,stock,site", "{n},Part {n},1250,Linz"),
    "no ids": ("name;stock;site", "Part {n};1250;Linz"),
    "text": ("id,text,site", "{n},Part {n} is in stock,Linz"),
    "text last": ("id\ttext", "{n}\tPart {n} is in stock"),
    "links": ("subject,relation,object", "Part {n},stored_in,Linz"),
}


@pytest.fixture
def is_named():
    return False


def lines_of(kind):
    header, row = TABLES[kind]
    return [header, *(row.format(n=n) for n in range(1, 21))]


def command_for(kind):
    return ["kg"] * (kind == "links") + ["import", "parts.csv", "--sync"]


@pytest.mark.parametrize("lost_count", [2, 7], ids=["last cell", "earlier cell"])
@pytest.mark.parametrize("kind", TABLES)
def test_a_cut_table_ends_no_rows_without_yes(space, kind, lost_count):
    lines, command = lines_of(kind), command_for(kind)
    write("parts.csv", "\r\n".join(lines) + "\r\n")
    space.said(*command)
    before = space.texts(), space.objects()
    write("parts.csv", "\r\n".join(lines[:15])[:-lost_count])
    if kind == "links" and lost_count == 7:  # it has lost its object
        assert "parts.csv, line 15: object is missing" in space.fail(*command)
        command.append("--skip-invalid")
    assert "parts.csv:15 ends in the middle of a row" in space.fail(*command)
    assert (space.texts(), space.objects()) == before
    space.said(*command, "--yes")
    assert len(space.texts() + space.objects()) <= 14


@pytest.mark.parametrize("kind", TABLES)
def test_a_table_without_a_final_line_break_is_synced(space, kind):
    lines, command = lines_of(kind), command_for(kind)
    write("parts.csv", "\n".join(lines))
    space.said(*command)
    write("parts.csv", "\n".join(lines[:19]))
    space.said(*command)
    write("parts.csv", "\n".join(lines[:18])[:-2] + "mz")
    space.said(*command)
    assert len(space.texts() + space.objects()) == 17


def test_a_changed_row_that_is_cut_in_its_last_cell_is_noticed_by_the_line_break(space):
    lines, command = lines_of("ids"), command_for("ids")
    write("parts.csv", "\n".join(lines) + "\n")
    space.said(*command)
    write("parts.csv", "\n".join([*lines[:15], "15,Part 15,900,Li"]))
    assert "parts.csv:16 ends in the middle of a row" in space.fail(*command)
    space.said(*command, "--yes")
    write("parts.csv", "\n".join([*lines[:14], "14,Part 14,900,Ulm"]))
    space.said(*command)
    assert len(space.texts()) == 14


def test_rows_that_omit_their_empty_cells_are_not_cut(space):
    space.load("a.csv", "id,text,site\n1,Fan\n2,Pump,Linz\n3,Belt\n4,Hose", "--sync")
    report = space.load("a.csv", "id,text,site\n1,Fan\n2,Pump,Linz\n4,Pipe", "--sync")
    assert (report["removed"], report.get("warnings")) == (1, None)


def test_a_short_last_row_that_is_unchanged_is_not_cut(space):
    space.load("a.csv", "id,text,site\n1,Fan,Ulm\n2,Pump,Linz\n3,Belt", "--sync")
    assert space.load("a.csv", "id,text,site\n1,Fan,Ulm\n3,Belt", "--sync")["removed"] == 1


def test_a_first_import_names_the_cut_row(space):
    report = space.load("a.csv", "Stock\nid,text,site\n1,Fan,\n2,Pu")
    assert report["warnings"] == ["a.csv:4 ends in the middle of a row"]


def test_an_edited_row_that_is_cut_is_noticed_in_a_table_without_a_final_line_break(space):
    lines, command = lines_of("ids"), command_for("ids")
    write("parts.csv", "\n".join(lines))
    space.said(*command)
    write("parts.csv", "\n".join([*lines[:15], "15,Part 15,900,Li"]))
    assert "parts.csv:16 ends in the middle of a row" in space.fail(*command)
