from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hive.moving.switch import Switch
from hive.node.home import Home, initialise
from hive.node.identity.reseed import is_store_empty
from hive.store.lmdb.folder import locked_for_replacing, replace_store
from tests.store.lmdb.helpers import with_spare_pages
from tests.support.cli.shell import Laptop


def test_a_backup_restores_into_an_empty_home_with_recovered_keys(
    laptop: Laptop, tmp_path: Path
) -> None:
    laptop.ask("remember", "Kept for later")
    secret = tmp_path / "secret"
    secret.write_text("correct horse", encoding="ascii")
    keys, backup = tmp_path / "keys.backup", tmp_path / "monday"
    assert laptop.type("backup", str(backup)).exit_code == 0
    with secret.open("rb") as file:
        words = ("keys", "backup", str(keys), "--backup-passphrase-fd", str(dup(file.fileno())))
        assert laptop.type(*words).exit_code == 0
    fresh = Laptop(tmp_path / "fresh")
    assert fresh.type("restore", str(backup)).exit_code == 0
    with secret.open("rb") as file:
        words = ("keys", "recover", str(keys), "--backup-passphrase-fd", str(dup(file.fileno())))
        recovered = fresh.type(*words)
    assert recovered.exit_code == 0, recovered.output
    assert [hit["text"] for hit in fresh.ask("recall", "later")["hits"]] == ["Kept for later"]
    assert fresh.type("remember", "Life goes on").exit_code == 0


@pytest.mark.parametrize("was_started", [False, True], ids=["restored again", "started between"])
def test_forgets_survive_an_interrupted_restore(
    laptop: Laptop, tmp_path: Path, was_started: bool
) -> None:
    """The restore is killed after moving the old store aside and before installing the new one."""
    told = laptop.ask("remember", "The old gate code is 1234")["id"]
    assert laptop.type("backup", str(tmp_path / "monday")).exit_code == 0
    laptop.ask("forget", told)
    (laptop.home / "store").rename(laptop.home / "store.before-1")
    (laptop.home / "store.restored.partial").mkdir()
    if was_started:
        assert laptop.type("status").exit_code != 0
    done = laptop.type("restore", str(tmp_path / "monday"))
    assert done.exit_code == 0, done.output
    assert laptop.ask("show", told)["state"] == "forgotten"
    assert laptop.ask("recall", "gate code")["hits"] == []


def test_forgets_survive_a_restore_over_a_killed_store_with_spare_pages(
    laptop: Laptop, tmp_path: Path
) -> None:
    """A batch and a forget that shared a transaction could leave such pages."""
    told = laptop.ask("remember", "Ann Weller has diabetes")["id"]
    laptop.ask("remember", "Dogs are welcome")
    laptop.ask("backup", str(tmp_path / "monday"))
    laptop.ask("forget", told)
    with_spare_pages(laptop.home / "store")
    (laptop.home / "store" / "hive.lock").write_text("4711\n")  # as a killed node leaves it
    laptop.ask("restore", str(tmp_path / "monday"))
    assert [memory["text"] for memory in laptop.ask("list")["memories"]] == ["Dogs are welcome"]


def test_a_store_that_was_moved_aside_can_replace_a_missing_one(
    laptop: Laptop,
) -> None:
    laptop.ask("remember", "Bananas are yellow")
    (laptop.home / "store").rename(laptop.home / "store.before-1")
    done = laptop.type("restore", str(laptop.home / "store.before-1"))
    assert done.exit_code == 0, done.stderr
    assert len(laptop.ask("recall", "bananas")["hits"]) == 1


def test_a_backup_of_another_federation_is_not_restored_into_a_home(
    laptop: Laptop, tmp_path: Path
) -> None:
    """Its memories would appear in query results but could not be verified."""
    other = Laptop(tmp_path / "other")
    assert other.type("init").exit_code == 0
    other.ask("remember", "Bananas are blue")
    assert other.type("backup", str(tmp_path / "monday")).exit_code == 0
    laptop.ask("remember", "Bananas are yellow")
    done = laptop.type("restore", str(tmp_path / "monday"))
    assert (done.exit_code, "different federations" in done.stderr) == (1, True)
    assert [hit["text"] for hit in laptop.ask("recall", "bananas")["hits"]] == [
        "Bananas are yellow"
    ]


def dup(descriptor: int) -> int:
    import os

    return os.dup(descriptor)


def add_backup(folder):
    path = folder / "monday/data.mdb"
    path.parent.mkdir(parents=True)
    path.write_text("a backup")
    return path


def test_finishing_a_set_up_keeps_a_backup_in_the_store_folder(tmp_path):
    home = Home(tmp_path)
    home.unfinished_mark.touch()
    backup = add_backup(home.store)
    assert Laptop(home.path).ask("init", "--if-missing")["created"]
    assert backup.exists()


@pytest.mark.parametrize("is_linked", [False, True])
def test_a_move_deletes_the_old_store_and_keeps_other_files(laptop, tmp_path, is_linked):
    laptop.ask("remember", "Call Anna Schmidt")
    switch = Switch(laptop.home)
    folder = switch.old.store
    if is_linked:
        folder = folder.rename(tmp_path / "volume")
        switch.old.store.symlink_to(folder)
    backup = add_backup(folder)
    tokens = laptop.home / "tokens.sqlite.bak"
    tokens.touch()
    initialise(switch.new.path)
    switch.commit()
    switch.finish()
    assert backup.exists()
    assert tokens.exists()
    assert not any(b"Anna Schmidt" in path.read_bytes() for path in tmp_path.rglob("data.mdb"))
    assert laptop.ask("list")["memories"] == []


def test_a_rebuilt_store_moves_in_beside_a_backup(laptop):
    home = Home(laptop.home)
    rebuilt = home.store.rename(home.path / "store.restored")
    assert is_store_empty(home)
    backup = add_backup(home.store)
    with locked_for_replacing(home.store) as lock:
        assert replace_store(rebuilt, home.store, lock, keeps_old=False) is None
    shutil.rmtree(rebuilt)
    assert backup.exists()
    assert not is_store_empty(home)
    assert home.replaced_stores == []
