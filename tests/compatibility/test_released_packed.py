"""Packed forgets and erasure digests of release 0.13 stay in force. See `packed_states.py`."""

import json
from pathlib import Path

import pytest

from tests.compatibility.erased_states import SOURCE
from tests.compatibility.packed_states import (
    FORGOTTEN,
    OTHER_PASSAGE,
    PASSAGE,
    SUBJECT,
    memories,
    schema_version,
)
from tests.compatibility.release import RELEASE_0_13, keep_places, recorded, shift_clock, unpack
from tests.compatibility.test_released_data import assert_includes
from tests.compatibility.walkthrough import hive

pytestmark = pytest.mark.integration
MADE = recorded(RELEASE_0_13, "packed")


@pytest.fixture(autouse=True)
def _in_released_folder(tmp_path, monkeypatch):
    unpack(RELEASE_0_13, "packed", tmp_path)
    monkeypatch.chdir(tmp_path)
    shift_clock(monkeypatch.setattr, MADE["made_at"] + 1)
    keep_places(monkeypatch.setattr, MADE)


@pytest.fixture(params=["shop", "restored"])
def home(request):
    if request.param == "restored":
        hive("restore shop.backup --home restored")
        hive("keys recover shop.keys --home restored --backup-passphrase-fd")
    return request.param


def test_the_packed_store_opens_whole():
    assert schema_version("shop") == 4
    assert hive("status --home shop")["replica_digest"] == MADE["digest"]
    assert_includes(hive("log --count 1000 --home shop"), MADE["log"])
    assert_includes(memories(), MADE["memories"])


def test_the_same_files_bring_back_nothing_erased(home):
    hive(f"import {SOURCE} --sync --home {home}")
    hive(f"import notes.md --home {home}")
    hive(f"import drafts.jsonl --namespace home/drafts --home {home}")
    assert_includes(memories(home), MADE["memories"])


def test_the_digests_keep_an_erased_version_and_term_out_of_a_new_file(home):
    rows = [PASSAGE, f"Write to {SUBJECT['email']}", f"{OTHER_PASSAGE} Ring twice."]
    Path("new.jsonl").write_text("".join(json.dumps({"text": row}) + "\n" for row in rows))
    assert hive(f"import new.jsonl --home {home}")["imported"] == 1
    stored = json.dumps(memories(home))
    assert "Ring twice" in stored
    assert not [text for text in (PASSAGE, SUBJECT["email"], FORGOTTEN["email"]) if text in stored]
