from __future__ import annotations

from pathlib import Path

import pytest

from tests.cli.memory.helpers import texts_of
from tests.importers.formats.helpers import texts


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
def test_a_byte_order_mark_selects_the_encoding(parsed, encoding):
    assert texts(parsed("a.txt", "Crème\r\n\r\n蜂", encoding)) == ["Crème", "蜂"]


@pytest.mark.parametrize("separator", ["\n", " ", ""])
def test_long_text_is_cut_without_loss(parsed, separator):
    text = separator.join(f"蜂蜜{number}" for number in range(1, 9_000))
    document = parsed("a.log", text)
    assert separator.join(texts(document)) == text
    if separator == "\n":
        assert all(item.source == f"a.log:{item.text.split()[0][2:]}" for item in document.items)


def test_text_is_split_at_blank_lines(tmp_path: Path) -> None:
    path = tmp_path / "notes.txt"
    path.write_text("\n\none\ntwo\n\n\nthree", encoding="utf-8")
    assert texts_of(path) == [("notes.txt:3", "one\ntwo"), ("notes.txt:7", "three")]


def test_only_cr_and_lf_end_a_line(tmp_path: Path) -> None:
    """Form feeds and Unicode line separators stay in the text."""
    path = tmp_path / "notes.txt"
    path.write_bytes("a\u2028b\x0cc\x85d\r\ne\r\rlast".encode())
    assert texts_of(path) == [("notes.txt:1", "a\u2028b\x0cc\x85d\ne"), ("notes.txt:4", "last")]
