"""The homes of `table_states.py`, in which release 0.5 gave wrong answers, give the right ones."""

import pytest

from hive import connect
from hive.node.inventory.files import undeclared_files
from hive.node.inventory.stored import undeclared_in
from hive.store.lmdb.store import LmdbStore
from tests.compatibility.key_states import SHARED
from tests.compatibility.outbox_states import succeeds
from tests.compatibility.release import (
    PROTOCOL_9,
    eventually,
    keep_places,
    recorded,
    shift_clock,
    unpack,
)
from tests.compatibility.table_states import DAMAGED
from tests.compatibility.test_released_keys import states, value
from tests.compatibility.test_released_life_cycle import online

pytestmark = pytest.mark.integration
MADE = recorded(PROTOCOL_9, "tables")


@pytest.fixture
def folder(tmp_path, monkeypatch):
    unpack(PROTOCOL_9, "tables", tmp_path)
    shift_clock(monkeypatch.setattr, MADE["made_at"] + 120)
    keep_places(monkeypatch.setattr, MADE)
    return tmp_path


def test_popped_keys_are_left_out_and_the_keys_of_damaged_tables_return(folder):
    with online(folder / "a") as a:
        assert "job 5" not in dict(states(a, SHARED))  # no orderer is needed for a removal
        address = a.status()["node"]["address"]
        with online(folder / "b", address) as b, online(folder / "bell", address):
            for client in (a, b):
                assert value(client, "k", DAMAGED) == "kept"
                assert states(client, DAMAGED) == [("kept", "current")]
            eventually(lambda: b.taxonomy(prefix=SHARED["namespace"])["total"] == 2)
            assert states(b, SHARED) == [("open job", "current"), ("taken", "current")]
            condition = {"if_version": MADE["provisional"], "check_locally": True}
            assert succeeds(b.remember, "2", key="k", **condition)["changed"]


def test_a_moved_home_marks_a_forgotten_source_and_warns_of_its_former_federation(folder):
    with connect(folder / "cora") as cora:
        assert [each["state"] for each in cora.get(MADE["decision"])["rests_on"]] == ["forgotten"]
        assert "former federation" in cora.subject_erase(term="Anna Schmidt")["warnings"][0]


def test_everything_that_the_release_left_in_a_home_is_declared(folder):
    for archive in ("files", "hosts"):
        unpack(PROTOCOL_9, archive, folder)
    homes = [each.parent for each in folder.glob("*/store")]
    assert len(homes) > 5
    for home in homes:
        with LmdbStore(home / "store") as store:
            assert [*undeclared_files(home), *undeclared_in(store)] == [], home.name
