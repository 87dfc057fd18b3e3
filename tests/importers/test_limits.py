"""Input past a limit is refused before it is converted."""

import json
import unicodedata

import pytest

from hive.errors import ConfigError
from hive.importers import json_files, json_values, model
from hive.importers.links import LinkFile

MARKS = "a" + "\u0301\u0316" * 1_000


@pytest.mark.parametrize(
    ("name", "entry", "line"),
    [
        ("b.jsonl", '"a"\n', 4),
        ("a.txt", "a\r\nb \r\n\r\n", 11),
        ("a.md", "a\n\n\n", 10),
        ("a.jsonl", '{"text": "a", "b": 1}\n', 4),
    ],
)
def test_entries_are_counted_first(parsed, monkeypatch, name, entry, line):
    monkeypatch.setattr(model, "ITEM_COUNT_MAX", 3)
    monkeypatch.setattr(json_files, "ITEM_COUNT_MAX", 3)
    assert len(parsed(name, entry * 3).items) == 3
    monkeypatch.delattr(model.Document, "add")
    with pytest.raises(ConfigError, match=f"{name}:{line}: more than 3 memories"):
        parsed(name, entry * 4)


def test_dense_json_is_refused_before_it_is_decoded(parsed, monkeypatch):
    monkeypatch.setattr(json_values, "DENSE_BYTES_MAX", 3_000_000)
    assert parsed("a.jsonl", f'{{"text": "{"a few words, " * 100_000}"}}').items
    dense = f'{{"text": "a"}}\n{{"text": "b", "links": [{"[]," * 100_000}1]}}'
    monkeypatch.delattr(json.JSONDecoder, "raw_decode")
    with pytest.raises(ConfigError, match=r"a.jsonl:2 is too large"):
        parsed("a.jsonl", dense)
    with pytest.raises(ConfigError, match="line 2 is too large"):
        LinkFile("f", dense.encode()).check()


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
