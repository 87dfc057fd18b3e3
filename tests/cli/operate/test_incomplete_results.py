"""Maintenance commands do all that they report, or say what is left."""

import shutil

import pytest

from hive.node import clocks
from tests.support.node.node_world import Skew


def has_on_disk(laptop, text):
    return any(text in path.read_bytes() for path in laptop.home.rglob("*") if path.is_file())


@pytest.mark.parametrize("is_indexed", [True, False])
def test_an_export_says_that_it_left_out_a_damaged_entry(laptop, tmp_path, is_indexed):
    laptop.ask("remember", "Pump seven leaks")
    laptop.ask("remember", "Valve two sticks")
    assert "warnings" not in laptop.ask("export", "-o", f"{tmp_path}/intact.jsonl")
    data = laptop.home / "store/data.mdb"
    data.write_bytes(data.read_bytes().replace(b"Pump seven", b"Pump sever"))
    if not is_indexed:
        shutil.rmtree(laptop.home / "recall")
    lines = laptop.type("export", "--format", "jsonl", "-o", "-")
    assert (len(lines.stdout.splitlines()), "damaged" in lines.stderr) == (1, True)
    bundle = laptop.ask("export", "-n", "home", "-o", f"{tmp_path}/home.bundle")
    assert (bundle["count"], bundle["damaged"]) == (1, 1)


@pytest.mark.parametrize("obstacle", [None, "clock", "keys"])
def test_compact_erases_what_expired_while_the_node_was_stopped(laptop, monkeypatch, obstacle):
    skew = Skew()
    monkeypatch.setattr(clocks, "read", skew.read)
    ttl_s = 60 * 86_400 if obstacle == "clock" else 30
    laptop.ask("remember", "Call Anna Schmidt", "--ttl", str(ttl_s))
    skew.ms = (ttl_s + 1) * 1_000
    if obstacle == "clock":  # only the wall clock jumps
        skew.monotonic_ms = -skew.ms
    if obstacle == "keys":
        (laptop.home / "keys/keyring.unlock").unlink()
    has_warned = "expired text may remain" in str(laptop.ask("compact").get("warnings"))
    assert has_on_disk(laptop, b"Anna Schmidt") == has_warned == bool(obstacle)


def test_a_backup_and_a_restore_delete_no_other_backup(laptop, tmp_path):
    laptop.ask("backup", f"{tmp_path}/monday.partial")
    laptop.ask("backup", f"{tmp_path}/monday")
    inside = (tmp_path / "monday.partial").rename(laptop.home / "store.restored")
    assert "move the backup" in laptop.type("restore", str(inside)).stderr
    assert (inside / "data.mdb").exists()


@pytest.mark.parametrize("command", ["restore", "compact"])
def test_rebuilding_the_indexes_keeps_other_files_in_their_folders(
    laptop, tmp_path, monkeypatch, command
):
    laptop.ask("remember", "Call Anna Schmidt", "--key", "call")
    laptop.ask("recall", "Anna")
    own_files = [laptop.home / "graph/plot.svg", laptop.home / "recall/letter.txt"]
    for path in own_files:
        path.parent.mkdir(exist_ok=True)
        path.write_text("not from hive")
    laptop.ask("backup", f"{tmp_path}/monday")
    if command == "compact":
        # It deletes the indexes only if an erasure pass is due.
        monkeypatch.setattr("hive.node.identity.records.unscrubbed_count", lambda store: 1)
        laptop.ask("compact")
    else:
        laptop.ask("restore", f"{tmp_path}/monday")
    assert all(path.exists() for path in own_files)
    assert len(laptop.ask("recall", "Anna")["hits"]) == 1
