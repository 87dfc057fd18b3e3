import json

import pytest

from hive.errors import ConfigError
from hive.importers.formats import tables
from tests.importers.formats.helpers import MAY, texts


@pytest.mark.parametrize("delimiter", ",;\t|")
def test_tables(parsed, delimiter):
    table = 'Hives\n\nText~Tags~Date~Yard\n"a, ""b""\nc"~"x;y"~2024-05-01~east\n~~~\n'
    (item,) = parsed("a.csv", table.replace("~", delimiter)).items
    assert (item.text, item.tags, item.source) == ('a, "b"\nc', ("x", "y"), "a.csv:4")
    assert (item.created_at_ms, item.metadata) == (MAY, '{"Yard":"east"}')
    plain = parsed("b.csv", "Name~Hives\nAda~3".replace("~", delimiter))
    assert texts(plain) == ["Name: Ada\nHives: 3"]


@pytest.mark.parametrize("rows", ["a,01/05/2024\nb,13/05/2024", "a,5/1/2024\nb,5/13/2024"])
def test_a_pasted_table_with_grouped_columns_and_local_dates(parsed, rows):
    document = parsed("a.csv", f"```csv\nNote,,More\ntext,date,tags\n{rows}\n```\n")
    assert (texts(document), document.items[0].created_at_ms) == (["a", "b"], MAY)


def test_only_a_column_called_text_is_the_whole_text(parsed):
    table = "host,memory\nalder,16 GB"
    assert texts(parsed("a.csv", table)) == ["host: alder\nmemory: 16 GB"]
    named = parsed("a.csv", table, text="Memory")
    assert (texts(named), named.header.text_column) == (["16 GB"], "memory")
    assert texts(parsed("a.csv", "host,text\nalder,up", text="")) == ["host: alder\ntext: up"]


def test_values_keep_their_meaning(parsed):
    document = parsed("a.csv", "text,done,version,priority\na,TRUE,1.1,250\nb,false,1.10,3")
    assert [json.loads(item.metadata) for item in document.items] == [
        {"done": True, "version": "1.1", "priority": 250},
        {"done": False, "version": "1.10"},
    ]
    assert "to tell 1.1 from 1.10" in str(document.left_out)


def test_an_oversized_cell_is_invalid_or_stored_in_pieces(parsed):
    table = f"text,notes\nshort,{'word ' * 20_000}"
    with pytest.raises(ConfigError, match=r"a.csv:2: .*metadata over") as refused:
        parsed("a.csv", table)
    assert "--text ''" in refused.value.hint
    assert " ".join(texts(parsed("a.csv", table, text=""))).count("word") == 20_000


def test_each_piece_of_a_wide_row_has_only_its_own_cells(parsed):
    names = [f"Question {at}: {'how so ' * 12}?" for at in range(900)]
    cells = [f"{at}" if at % 2 else f"a{at}" for at in range(900)]
    document = parsed("a.csv", f"{','.join(names)}\n{','.join(cells)}")
    stored = [tables.with_cells(item, document.shown_cells[item]) for item in document.items]
    assert len(stored) > 1
    assert sorted(name for item in stored for name in json.loads(item.metadata)) == sorted(names)


def test_the_export_of_a_form_has_room_for_its_questions(parsed):
    header = ",".join(f"{at} {'q' * 5_000}" for at in range(10))
    assert len(parsed("a.csv", header + "\na,b,c,d,e,f,g,h,i,j" * 1_400).items) == 1_400


def test_a_table_past_a_limit_is_refused_before_it_has_memories(parsed, monkeypatch):
    monkeypatch.setattr(tables, "_add_row", lambda *_: pytest.fail("it was read"))
    with pytest.raises(ConfigError, match=r"a.csv:\d+: .* times as large"):
        parsed("a.csv", f"a,{'q' * 900_000}" + "\nx,y" * 400, skips_invalid=True)


@pytest.mark.parametrize("header", ["text,note", "note,text", "a,b"])
def test_the_limit_on_combining_marks_applies(parsed, header):
    with pytest.raises(ConfigError, match=r"a.csv:2: .* combining marks"):
        parsed("a.csv", f"{header}\nx,a" + "\u0301\u0316" * 300)
