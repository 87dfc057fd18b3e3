import pytest

from tests.importers.formats.helpers import MAY, texts


@pytest.mark.parametrize("delimiter", ",;\t|")
def test_tables(parsed, delimiter):
    table = 'Hives\n\nText~Tags~Date~Yard\n"a, ""b""\nc"~"x;y"~01.05.2024~east\n~~~\n'
    (item,) = parsed("a.csv", table.replace("~", delimiter)).items
    assert (item.text, item.tags, item.source) == ('a, "b"\nc', ("x", "y"), "a.csv:4")
    assert (item.created_at_ms, item.metadata) == (MAY, '{"Yard":"east"}')
    plain = parsed("b.csv", "Name~Hives\nAda~3".replace("~", delimiter))
    assert texts(plain) == ["Name: Ada\nHives: 3"]


@pytest.mark.parametrize("rows", ["a,01/05/2024\nb,13/05/2024", "a,5/1/2024\nb,5/13/2024"])
def test_a_pasted_table_with_grouped_columns_and_local_dates(parsed, rows):
    document = parsed("a.csv", f"```csv\nNote,,More\ntext,date,tags\n{rows}\n```\n")
    assert (texts(document), document.items[0].created_at_ms) == (["a", "b"], MAY)
