"""Input past a limit is refused before it is converted."""

import json
import unicodedata

import pytest

from hive.errors import ConfigError
from hive.importers import model
from hive.importers.links import LinkFile

MARKS = "a" + "\u0301\u0316" * 1_000


@pytest.mark.parametrize(
    ("name", "entry"),
    [
        ("b.jsonl", '"a"\n'),
        ("a.txt", "a\r\nb \r\n\r\n"),
        ("a.md", "a\n\n\n"),
        ("a.jsonl", '{"text": "a", "b": 1}\n'),
    ],
)
def test_entries_are_counted_first(parsed, monkeypatch, name, entry):
    monkeypatch.setattr(model, "ITEM_COUNT_MAX", 3)
    assert len(parsed(name, entry * 3).items) == 3
    monkeypatch.delattr(model.Document, "add")
    with pytest.raises(ConfigError, match=f"{name}: more than 3 memories"):
        parsed(name, entry * 4)


@pytest.mark.parametrize(
    "record", [{"text": "a", "priority": MARKS}, {"name": MARKS, "observations": ["a"]}]
)
def test_unordered_marks_are_never_normalised(parsed, monkeypatch, record):
    normalise = unicodedata.normalize

    def checked(form, text):
        assert MARKS not in text
        return normalise(form, text)

    monkeypatch.setattr(unicodedata, "normalize", checked)
    with pytest.raises(ConfigError, match="combining marks"):
        parsed("a.json", json.dumps([record]))


def test_graphml_has_a_limit_of_depth():
    with pytest.raises(ConfigError, match="line 1: more than 1,000 levels"):
        LinkFile("f", b"<graphml>" + b"<a>" * 1_000).check()
