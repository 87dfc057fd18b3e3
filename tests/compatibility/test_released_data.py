"""Files made by the release open whole.

Their records expire, so the wall clock is set back to the day on which they were made.
"""

import time
from pathlib import Path

import pytest

from hive.node.home import Home
from tests.compatibility.release import recorded

EXPECTED = recorded("expected")
PROSE = {"time_attested_by"}


@pytest.fixture(autouse=True)
def set_age(files, monkeypatch):
    real = time.time_ns  # noqa: TID251 (the clock that is shifted)

    def set_days(days):
        offset = int((EXPECTED["made_at"] + 1 + days * 86_400) * 1e9) - real()
        monkeypatch.setattr(time, "time_ns", lambda: real() + offset)

    set_days(0)
    return set_days


@pytest.fixture
def in_place(monkeypatch):
    """Makes the unpacked homes count as the originals; hive detects a copy by its inode."""
    places = {home: bytes.fromhex(EXPECTED[home]["place"]) for home in ("acme", "laptop")}
    monkeypatch.setattr(Home, "place", lambda home, data=None: places[home.path.name])


def assert_includes(actual, expected, path=""):
    """Like equality, but `actual` may have new keys."""
    if isinstance(expected, dict):
        for key in expected.keys() - PROSE:
            assert key in actual, f"{path}.{key}"
            assert_includes(actual[key], expected[key], f"{path}.{key}")
    elif isinstance(expected, list):
        assert len(actual) == len(expected), path
        for pair in zip(actual, expected, strict=True):
            assert_includes(*pair, f"{path}[]")
    else:
        assert actual == expected, path


def assert_whole_and_writable(hive, home, expected):
    assert_includes(hive(f"log --home {home}"), expected["log"])
    for shown in expected["shown"]:
        assert_includes(hive(f"show {shown['id']} --home {home}"), shown)
    written = hive(f"remember 'Pump nine is new' --home {home}")
    entries = expected["log"]["entries"]
    pumps = {entry["id"] for entry in entries if "Pump " in (entry["text"] or "")}
    hits = hive(f"recall pump --home {home}")["hits"]
    assert len(pumps) == 2
    assert {hit["id"] for hit in hits} >= {*pumps, written["id"]}


@pytest.mark.parametrize("home", ["acme", "laptop"])
def test_home_opens_whole_and_keeps_its_identity(hive, in_place, home):
    status = hive(f"status --home {home}")
    assert_includes(status, EXPECTED[home]["status"])
    assert status["node"]["peer"] == EXPECTED[home]["peer"]
    assert_whole_and_writable(hive, home, EXPECTED[home])


def test_laptop_home_opens_after_all_its_records_expired(hive, in_place, set_age):
    set_age(1_000)
    assert_whole_and_writable(hive, "laptop", EXPECTED["laptop"])


def test_forgotten_memory_stays_forgotten(hive, in_place):
    assert not any("4711" in hit["text"] for hit in hive("recall 'door code' --home acme")["hits"])


def test_file_imported_by_the_release_is_not_imported_again(hive, in_place):
    hive("import pumps.md --home laptop")
    assert_includes(hive("log --home laptop"), EXPECTED["laptop"]["log"])


def test_backup_and_key_backup_restore_a_home(hive):
    hive("restore acme.backup --home restored")
    line = "keys recover acme.keys --home restored --backup-passphrase-fd"
    assert_includes(hive(line), EXPECTED[line])
    assert_whole_and_writable(hive, "restored", EXPECTED["acme"])


def test_bundle_verifies(hive):
    line = "verify commons.bundle --federation federation.root"
    assert_includes(hive(line), EXPECTED[line])
    assert hive(f"{line} --revocation dora.revocation")["is_valid"]


def test_federation_file_and_founder_keys_make_a_new_node(hive):
    made = hive("init --home bell --name bell-1 --founder bell-founder --federation with-dora.root")
    assert made["federation"] == EXPECTED["acme"]["status"]["federation"]["id"]
    assert hive("status --home bell")["node"]["org"] == "bell"


def test_ceremony_begun_by_the_release_can_be_finished(hive):
    hive("found sign founding.proposal --yes --dir bell-founder -o new.sig")
    hive("found combine founding.proposal acme.sig new.sig -o new.root")
    assert Path("new.root").read_bytes() == Path("federation.root").read_bytes()
