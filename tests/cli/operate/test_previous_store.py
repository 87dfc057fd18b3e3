"""Erasures reach the store that a restore replaced, which keeps everything else."""

import pytest

from hive.node import clocks
from hive.wire.clock import Now
from tests.support.cli.shell import Laptop


def two_days_after(now):
    return Now(now.monotonic_us, now.wall_us + 2 * 86_400 * 10**6)


def has_on_disk(laptop, text):
    files = (path for path in laptop.home.rglob("*") if path.is_file())
    return any(text.encode() in path.read_bytes() for path in files)


def states(laptop, id):
    report = laptop.ask("forget", "--status", id)
    return [row["state"] for row in (*report["confirmed"], *report["unconfirmed"])]


def test_a_forget_erases_later_versions_there_and_spares_other_writes(laptop: Laptop, tmp_path):
    first = laptop.ask("remember", "Dora lives in Linz", "--key", "dora")["id"]
    laptop.ask("backup", str(tmp_path / "monday"))
    laptop.ask("remember", "Dora lives in Graz", "--key", "dora")
    laptop.ask("remember", "Only the previous store has this")
    laptop.ask("restore", str(tmp_path / "monday"))
    laptop.ask("forget", first)
    assert not has_on_disk(laptop, "Dora lives")
    previous = str(laptop.home / "store.before-1")
    assert laptop.ask("compact")["as_is"] == [previous]
    assert "old_store" in states(laptop, first)
    laptop.type("repair", "--from", previous)
    listed = [memory["text"] for memory in laptop.ask("list")["memories"]]
    assert listed == ["Only the previous store has this"]


def test_a_previous_store_without_other_texts_holds_up_no_receipt(laptop: Laptop, tmp_path):
    id = laptop.ask("remember", "Dora lives in Linz")["id"]
    laptop.ask("backup", str(tmp_path / "monday"))
    laptop.ask("restore", str(tmp_path / "monday"))
    laptop.ask("forget", id)
    assert "erased" in states(laptop, id)
    assert (laptop.home / "store.before-1" / "data.mdb").exists()


def test_a_damaged_previous_store_stays_and_is_reported(laptop: Laptop):
    id = laptop.ask("remember", "Dora lives in Linz")["id"]
    (folder := laptop.home / "store.before-1").mkdir()
    (folder / "data.mdb").write_bytes(b"damaged" * 2_000)
    laptop.ask("forget", id)
    assert states(laptop, id) == ["old_store"]
    assert (folder / "data.mdb").read_bytes() == b"damaged" * 2_000


@pytest.mark.parametrize("ends_by", ["expiry", "retention"])
def test_a_memory_that_only_the_previous_store_has_expires_there(
    laptop, tmp_path, monkeypatch, ends_by
):
    laptop.ask("backup", str(tmp_path / "monday"))
    laptop.ask("remember", "Keep this for good")
    ttl = ["--ttl", "1d"] if ends_by == "expiry" else []
    laptop.ask("remember", "The gate code is 4711", "-n", "home/chat", *ttl)
    laptop.ask("restore", str(tmp_path / "monday"))
    laptop.ask("remember", "The node takes its identity")
    laptop.ask("compact")
    if ends_by == "retention":
        with (laptop.home / "config.toml").open("a") as settings:
            settings.write('retention = ["home/chat=1"]\n')
    laptop.ask("compact")
    assert has_on_disk(laptop, "gate code")
    read = clocks.read_system
    monkeypatch.setattr(clocks, "read_system", lambda: two_days_after(read()))
    laptop.ask("compact")
    assert has_on_disk(laptop, "gate code")  # the clock may be wrong
    laptop.ask("confirm-clock", "--yes")
    laptop.ask("compact")
    assert not has_on_disk(laptop, "gate code")
    assert has_on_disk(laptop, "Keep this for good")


def test_a_forget_of_what_only_the_previous_store_has_says_how_to_reach_it(laptop, tmp_path):
    laptop.ask("backup", str(tmp_path / "monday"))
    id = laptop.ask("remember", "Dora lives in Linz")["id"]
    laptop.ask("restore", str(tmp_path / "monday"))
    previous = str(laptop.home / "store.before-1")
    assert previous in laptop.type("forget", id).stderr
    laptop.type("repair", "--from", previous)
    laptop.ask("forget", id)
    assert not has_on_disk(laptop, "Dora lives")
