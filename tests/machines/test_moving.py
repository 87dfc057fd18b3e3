"""A move in a home whose keys, settings or indexes are links or mount points."""

import os
import shutil
import signal
import sys
from itertools import count
from pathlib import Path

import pytest

from hive import connect
from hive.errors import StateError
from hive.moving.switch import Switch
from hive.node.home import Home, initialise
from tests.machines.helpers import in_child, mount, needs_root, with_own_mounts

pytestmark = [pytest.mark.slow, needs_root]


def create(home, text):
    initialise(home, listen="127.0.0.1:0")
    with connect(home) as hive:
        hive.remember(text)
        hive.recall(text)


def files_in(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file()}


@pytest.fixture
def switch(tmp_path):
    create(tmp_path / "node", "The pump leaks")
    switch = Switch(tmp_path / "node")
    create(switch.new.path, "The valve is new")
    return switch


def put_on_volume(path, layout):
    """Returns where the file or folder now is."""
    (volume := path.parent.with_name(f"{path.name}-volume")).mkdir()
    mount("-t", "tmpfs", "none", volume)
    moved = Path(shutil.move(path, volume))
    if layout == "link":
        path.symlink_to(Path("..", volume.name, path.name))
    else:
        path.mkdir() if moved.is_dir() else path.touch()
        mount("--bind", moved, path)
    return moved


@pytest.mark.parametrize("layout", ["link", "mount point"])
@with_own_mounts
def test_keys_and_indexes_stay_on_their_volumes(switch, layout):
    home = switch.old.path
    old_keys, new_keys = files_in(switch.old.keys), files_in(switch.new.keys)
    moved = {name: put_on_volume(home / name, layout) for name in ("keys", "recall", "graph")}
    switch.commit()
    switch.finish()
    assert all((home / name).samefile(place) for name, place in moved.items())
    assert files_in(moved["keys"]) == new_keys
    assert files_in(home / "before-move/keys") == old_keys
    assert (home / "before-move/keys").samefile(moved["keys"] / "before-move.1")
    with connect(home) as hive:
        assert "valve" in str(hive.recall("valve"))

    create(switch.new.path, "The seal is old")
    switch.commit()
    switch.finish()
    assert files_in(home / "before-move.1/keys") == old_keys
    assert files_in(home / "before-move/keys") == new_keys


@with_own_mounts
def test_a_killed_move_loses_no_key(switch):
    old_keys, new_keys = files_in(switch.old.keys), files_in(switch.new.keys)
    put_on_volume(switch.old.keys, "mount point")
    switch.commit()

    def finish_until(step):
        steps = count()

        def audit(event, arguments):
            is_change = event in ("os.rename", "os.symlink", "os.mkdir")
            if is_change and "keys" in str(arguments) and next(steps) == step:
                os.kill(os.getpid(), signal.SIGKILL)

        sys.addaudithook(audit)
        switch.finish()

    kills = next(step for step in count() if in_child(lambda: finish_until(step)))  # noqa: B023
    assert kills > 3
    assert files_in(switch.old.keys) == new_keys
    assert files_in(switch.old.path / "before-move/keys") == old_keys


@with_own_mounts
def test_linked_settings_stay_linked(switch):
    old, new = switch.old.config_file.read_bytes(), switch.new.config_file.read_bytes()
    moved = put_on_volume(switch.old.config_file, "link")
    switch.commit()
    switch.finish()
    assert switch.old.config_file.samefile(moved)
    assert moved.read_bytes() == new
    assert (switch.old.path / "before-move/config.toml").read_bytes() == old


@with_own_mounts
def test_mounted_settings_stop_a_move_before_it_commits(switch):
    put_on_volume(switch.old.config_file, "mount point")
    with pytest.raises(StateError, match="is a mount point"):
        switch.commit()
    assert Home(switch.old.path).exists
