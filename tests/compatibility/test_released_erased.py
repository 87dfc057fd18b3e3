"""The erasures of release 0.12 stay in force. `erased_states.py` made the files."""

import json
from pathlib import Path

import pytest

from tests.compatibility.erased_states import BYSTANDER, FORGOTTEN, SOURCE, SUBJECT
from tests.compatibility.release import RELEASE_0_12, keep_places, recorded, shift_clock, unpack
from tests.compatibility.walkthrough import hive

pytestmark = pytest.mark.integration


@pytest.fixture(autouse=True)
def _in_released_folder(tmp_path, monkeypatch):
    made = recorded(RELEASE_0_12, "erased")
    unpack(RELEASE_0_12, "erased", tmp_path)
    monkeypatch.chdir(tmp_path)
    shift_clock(monkeypatch.setattr, made["made_at"] + 1)
    keep_places(monkeypatch.setattr, made)


def test_the_forgotten_row_and_the_erased_subject_stay_out_of_the_next_sync():
    hive(f"import {SOURCE} --sync --home shop")
    stored = json.dumps(hive("list --count 1000 --home shop")["memories"])
    assert "@example.org" in stored
    assert FORGOTTEN["email"] not in stored
    assert SUBJECT["email"] not in stored


def test_the_next_sync_returns_the_row_that_was_wrongly_removed():
    report = hive(f"import {SOURCE} --sync --home shop")
    assert (report["imported"], report["withheld_reasons"]) == (1, ["erased", "erased"])
    assert BYSTANDER["email"] in json.dumps(hive("list --count 1000 --home shop")["memories"])


def test_a_repeated_subject_erasure_keeps_the_person_out_under_a_new_id():
    hive(f"subject erase {SUBJECT['email']} --yes -n home --home shop")
    Path("new.csv").write_text(f"id,email\n1,{SUBJECT['email']}\n2,{BYSTANDER['email']}\n")
    assert hive("import new.csv --home shop")["withheld"] == ["new.csv:2"]
