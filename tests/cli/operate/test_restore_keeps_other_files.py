"""Replacing a store deletes only hive's own files."""

import pytest

from hive.moving.switch import Switch
from hive.node.home import Home, initialise
from hive.node.identity.reseed import is_store_empty
from hive.store.lmdb.folder import move_store, remove_store
from tests.support.cli.shell import Laptop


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
    remove_store(home.store)
    move_store(rebuilt, home.store)
    assert backup.exists()
    assert not is_store_empty(home)
    assert home.replaced_stores == []
