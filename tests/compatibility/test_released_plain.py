"""Homes from a plain `hive init` of release 0.13 open whole. `plain_states.py` made them."""

import pytest

from tests.compatibility.plain_states import FORGOTTEN, HOMES
from tests.compatibility.release import RELEASE_0_13, keep_places, recorded, shift_clock, unpack
from tests.compatibility.test_released_data import assert_includes
from tests.compatibility.walkthrough import hive

pytestmark = pytest.mark.integration
MADE = recorded(RELEASE_0_13, "plain")


@pytest.fixture(autouse=True)
def _in_released_folder(tmp_path, monkeypatch):
    unpack(RELEASE_0_13, "plain", tmp_path)
    monkeypatch.chdir(tmp_path)
    shift_clock(monkeypatch.setattr, MADE["made_at"] + 1)
    keep_places(monkeypatch.setattr, MADE)


@pytest.mark.parametrize("home", HOMES)
def test_the_home_gives_the_same_answers(home):
    for line, output in MADE[home]["reads"].items():
        assert_includes(hive(f"{line} --home {home}"), output, line)


@pytest.mark.parametrize("home", ["lone", "logged", "pair"])  # a writer needs its issuer running
def test_the_home_takes_a_write(home):
    written = hive(f"remember 'The gate is green' --home {home}")
    hits = hive(f"recall gate --home {home}")["hits"]
    assert written["id"] in {hit["id"] for hit in hits}
    assert FORGOTTEN not in str(hits)


@pytest.mark.parametrize("home", ["logged", "pair", "desk"])
def test_the_governance_log_verifies(home):
    assert hive(f"governance verify --home {home}")["entries"]
