"""Maintenance commands do all that they report, or say what is left."""

import pytest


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
