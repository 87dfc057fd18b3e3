"""Embedded files in cells and JSON records."""

import json

import pytest

from tests.importers.test_readings import id_of, load_legacy

SMALL = f"data:image/png;base64,{'QUJD' * 30}"
LARGE = f"DATA:image/png;base64,{'QUJD' * 30_000}"
FILES = {
    "cell.csv": 'name,photo\nAnn rests at home,"URL"\n',
    "text.csv": 'text\n"Ann rests at home URL"\n',
    "other.csv": 'text,photo\nAnn rests at home,"URL"\n',
    "text.json": '["Ann rests at home URL"]',
    "nested.jsonl": '{"text": "Ann rests at home", "files": [{"url": "URL"}]}',
    "mem0.json": '[{"memory": "Ann rests at home URL", "user_id": "a"}]',
    "ai.json": '{"memories": [{"content": "Ann rests at home URL"}], "links": []}',
    "mcp.jsonl": '{"name": "Ann", "observations": ["She rests at home URL"]}',
    "letta.af": '{"agents": [], "blocks": [{"label": "human", "value": "Ann is at home URL"}]}',
}


@pytest.fixture
def is_named():
    return False


@pytest.mark.parametrize("url", [SMALL, LARGE], ids=["small", "large"])
@pytest.mark.parametrize("name", FILES)
def test_it_is_left_out_and_named(parsed, name, url):
    document = parsed(name, FILES[name].replace("URL", url))
    (item,) = document.items
    assert "at home" in item.text
    assert "QUJD" not in item.text + item.metadata
    assert document.left_out[f"embedded data in {name}"] == 1


def test_an_export_stays_whole(parsed):
    record = {"text": SMALL, "id": "a", "namespace": "b", "author_name": "c", "org_name": "d"}
    assert [item.text for item in parsed("a.jsonl", json.dumps(record)).items] == [SMALL]


def test_an_existing_source_keeps_its_memories(space):
    load_legacy(space, "a.csv", FILES["cell.csv"].replace("URL", SMALL))
    before = space.texts()
    assert space.load("a.csv", None, "--sync")["imported"] == 0
    assert space.texts() == before


@pytest.mark.parametrize("name", ["text.csv", "text.json", "mem0.json"])
def test_a_text_that_was_erased_with_its_data_stays_out(space, name):
    space.client.remember(f"Ann rests at home {SMALL}", namespace=space.name)
    space.client.forget([id_of(space, "Ann")])
    report = space.load(name, FILES[name].replace("URL", SMALL))
    assert (report["imported"], report["forgotten"]) == (0, 1)
    assert space.load(name, None, "--again")["imported"] == 1
    assert space.load(name, None, "--sync")["known"] == 1
