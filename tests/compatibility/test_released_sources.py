"""Released import histories and index segments work. `source_states.py` made them."""

from pathlib import Path

import pytest

from hive import connect
from tests.compatibility.project_states import texts
from tests.compatibility.release import (
    PROTOCOL_13,
    keep_places,
    recorded,
    shift_clock,
    since,
    unpack,
)
from tests.compatibility.source_states import ERASED, FILES, IMPORTS, hits
from tests.compatibility.walkthrough import hive

pytestmark = [pytest.mark.integration, pytest.mark.parametrize("commit", since(PROTOCOL_13))]


@pytest.fixture
def made(commit, tmp_path, monkeypatch):
    """Changes into the folder of the release's files, and returns what the release recorded."""
    made = recorded(commit, "sources")
    unpack(commit, "sources", tmp_path)
    monkeypatch.chdir(tmp_path)
    shift_clock(monkeypatch.setattr, made["made_at"] + 1)
    keep_places(monkeypatch.setattr, made)
    return made


def test_the_segments_give_the_same_hits_without_a_rebuild(made):
    def segments():
        return {file: file.stat().st_mtime_ns for file in Path("ann").rglob("*.segment")}

    released = segments()
    with connect("ann") as client:
        assert hits(client) == made["hits"]
        assert segments().items() & released.items()


def test_both_kinds_of_history_continue_and_keep_erased_records_out(made):
    for line in IMPORTS:
        hive(f"{line} --moved --home ann")  # the files were unpacked into another folder
    assert texts("ann") == made["memories"]

    def edit(text):
        return text.replace("at nine", "at ten").replace("is blue", "is green")

    for name, content in FILES.items():
        Path(name).write_text(edit(content))
    for line in IMPORTS:
        hive(f"{line} --sync --home ann")
    assert sorted(texts("ann").values()) == sorted(map(edit, made["memories"].values()))
    with connect("ann") as client:
        assert ERASED not in str(client.call("kg_links")["links"])
