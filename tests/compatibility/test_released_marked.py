"""Marked forgets and reading options of release 0.14 stay in force. See `marked_states.py`."""

import json
from pathlib import Path

import pytest

from tests.compatibility.marked_states import ERASED_SCOPE, KEPT_SCOPE, LATE_UPDATE, TABLE
from tests.compatibility.release import (
    RELEASE_0_14,
    eventually,
    keep_places,
    recorded,
    shift_clock,
    unpack,
)
from tests.compatibility.test_released_data import assert_includes
from tests.compatibility.test_released_life_cycle import online
from tests.compatibility.walkthrough import hive

pytestmark = pytest.mark.integration
MADE = recorded(RELEASE_0_14, "marked")


@pytest.fixture(autouse=True)
def _in_released_folder(tmp_path, monkeypatch):
    unpack(RELEASE_0_14, "marked", tmp_path)
    monkeypatch.chdir(tmp_path)
    shift_clock(monkeypatch.setattr, MADE["made_at"] + 1)
    keep_places(monkeypatch.setattr, MADE)


@pytest.fixture(params=["ann", "restored"])
def home(request):
    if request.param == "restored":
        hive("restore ann.backup --home restored")
        hive("keys recover ann.keys --home restored --backup-passphrase-fd")
    return request.param


def test_a_marked_forget_covers_an_update_that_arrives_after_the_upgrade(tmp_path):
    def has_gate_code(client):
        return "gate code" in str(list(client.memories()))

    assert LATE_UPDATE in str(hive("list --home desk"))
    with online(tmp_path / "ann") as ann:
        with online(tmp_path / "desk", ann.status()["node"]["address"]) as desk:
            eventually(lambda: not has_gate_code(desk))
            eventually(lambda: ann.status()["replica_digest"] == desk.status()["replica_digest"])
        assert not has_gate_code(ann)


def test_the_id_of_an_erased_scope_stays_out_of_reads(home):
    log = hive(f"log --count 1000 --home {home}")
    assert KEPT_SCOPE in json.dumps(log)
    assert ERASED_SCOPE not in json.dumps(log)
    assert {entry["id"] for entry in MADE["log"]["entries"]} <= {x["id"] for x in log["entries"]}


def test_a_source_is_read_with_its_remembered_options(home):
    def parts():
        return hive(f"list --namespace home/parts --home {home}")["memories"]

    assert hive(f"import parts.csv -n home/parts --home {home}")["imported"] == 0
    assert_includes(parts(), MADE["parts"])

    Path("parts.csv").write_text(TABLE + '9:"The seal" is new, I think:01.02.2026\n')
    hive(f"import parts.csv -n home/parts --accept-new --home {home}")
    by_text = {memory["text"]: memory for memory in parts()}
    old, new = by_text['"The pump" is blue, mostly'], by_text['"The seal" is new, I think']
    assert len(by_text) == 3
    assert new["valid_from_ms"] == old["valid_from_ms"]
