"""The contract of `hive.files.replace`, for each of its callers, on real mounts."""

import errno
import os
import re
import shutil
import signal
import sys
import tempfile
from itertools import count

import pytest

from hive.node.home import Home
from hive.store.backups.backup import verify_backup
from hive.store.lmdb.folder import previous_stores
from tests.machines.helpers import (
    CALLERS,
    KEPT,
    SERVICE_USER,
    Machine,
    failure_of,
    in_child,
    mount,
    needs_root,
    with_own_mounts,
)

pytestmark = [pytest.mark.slow, needs_root]

LAYOUTS = ("link", "mount point", "bind mount", "no hard links", "linked file", "mounted file")
_TEMPORARY = re.compile(r"partial|rewrite-|\.new$|store\.(staging|restored|compact)")
FALLIBLE_CALLERS = pytest.mark.parametrize("name", [name for name in CALLERS if name != "move"])
"""A move cannot go back once it is committed; repeating it finishes it."""


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    (machine := Machine(tmp_path_factory.mktemp("template"))).create()
    return machine.top


@pytest.fixture
def machine(template, tmp_path):
    shutil.copytree(template, tmp_path, dirs_exist_ok=True)
    return Machine(tmp_path)


def arrange(machine, caller, layout):
    """Puts the caller's folder or file on another volume, and returns that."""
    folder, volume = machine.top / caller.folder, machine.top / "volume"
    volume.mkdir(mode=0o700)
    if layout != "bind mount":
        mount("-t", "tmpfs", "-o", "size=4m,mode=700", "none", volume)
    if layout.endswith("file"):
        moved = shutil.move(folder / caller.file, volume)
        if layout == "linked file":
            (folder / caller.file).symlink_to(moved)
        else:
            (folder / caller.file).touch()
            mount("--bind", moved, folder / caller.file)
    else:
        for path in folder.iterdir():
            shutil.move(path, volume)
        if layout == "link":
            folder.rmdir()
            folder.symlink_to(volume)
        else:
            mount("--bind", volume, folder)
    if layout == "no hard links":
        os.link = refuse_link
    home = Home(machine.home)
    with home.open_store(home.settings()) as store:
        store.apply(home.marks())  # the copy stands for the original
    return volume


def refuse_link(*_):
    raise OSError(errno.ENOTSUP, "Operation not supported")


def fill(volume):
    """The volume is full until the returned file is closed."""
    file = tempfile.TemporaryFile(dir=volume, buffering=0)  # noqa: SIM115
    file.write(bytes(5 << 20))
    return file


def left_behind(machine):
    return [path for path in machine.top.rglob("*") if _TEMPORARY.search(path.name)]


def contents(volume):
    """The store's own files change whenever it opens, so tests read its memories instead."""
    files = (path for path in volume.rglob("*") if path.is_file())
    return {x: x.read_bytes() for x in files if x.suffix not in (".mdb", ".lock")}


@pytest.mark.parametrize(
    ("name", "layout"),
    [
        (name, layout)
        for name, caller in CALLERS.items()
        for layout in LAYOUTS
        if caller.file or not layout.endswith("file")
        if (caller.file, layout) != ("data.mdb", "mounted file")
    ],
)
@with_own_mounts
def test_the_result_stays_on_the_volume_with_its_owner_and_mode(machine, name, layout):
    caller = CALLERS[name]
    volume = arrange(machine, caller, layout)
    path = machine.top / caller.folder / caller.file
    if caller.file:
        os.chown(path, -1, SERVICE_USER)
        path.chmod(0o640)
    before = path.stat()
    caller.run(machine)
    after = path.stat()
    assert (after.st_mode, after.st_gid) == (before.st_mode, before.st_gid)
    assert path.samefile(volume / caller.file)
    assert left_behind(machine) == []
    previous = Home(machine.home).replaced_stores
    assert bool(previous) == (name in ("restore", "encrypted restore", "rebuild"))
    for store in previous:
        assert (volume / store.name).samefile(store)
        assert verify_backup(store).delta_count == 3
    assert caller.is_done(machine)


@pytest.mark.parametrize("name", ["compact", "erasure pass", "restore"])
@with_own_mounts
def test_a_mounted_data_file_is_refused(machine, name):
    arrange(machine, CALLERS[name], "mounted file")
    assert "is a mount point" in failure_of(CALLERS[name], machine)
    assert left_behind(machine) == Home(machine.home).replaced_stores == []
    assert machine.texts() == [KEPT]


@FALLIBLE_CALLERS
@pytest.mark.parametrize("layout", ["link", "mount point"])
@with_own_mounts
def test_root_keeps_the_owner_or_refuses(machine, name, layout):
    caller = CALLERS[name]
    arrange(machine, caller, layout)
    for path in machine.top.rglob("*"):
        os.lchown(path, SERVICE_USER, SERVICE_USER)
    failure = failure_of(caller, machine)
    assert failure is None or f"sudo -u '#{SERVICE_USER}'" in failure
    owned = [*machine.home.rglob("*"), *(machine.home / "store").iterdir(), machine.settings]
    assert {path.lstat().st_uid for path in owned} == {SERVICE_USER}
    for path in machine.top.rglob("*"):
        os.lchown(path, 0, 0)
    assert machine.texts() == [KEPT] if failure else caller.is_done(machine)


@FALLIBLE_CALLERS
@pytest.mark.parametrize("fault", ["full", "read-only", "dangling"])
@with_own_mounts
def test_a_fault_is_named_and_changes_nothing(machine, name, fault):
    caller = CALLERS[name]
    volume = arrange(machine, caller, "link")
    (machine.home / "keys/root.key").unlink()
    before, link = contents(volume), machine.top / caller.folder
    if fault == "full":
        filler = fill(volume)
    elif fault == "read-only":
        mount("-o", "remount,ro", volume)
    else:
        link.unlink()
        link.symlink_to(machine.top / "unmounted")
    failure = failure_of(caller, machine)
    causes = {"full": "full|space", "read-only": "[Rr]ead-only", "dangling": "link to .*unmounted"}
    assert re.search(causes[fault], failure), failure
    assert caller.folder != "stick" or ("stick" in failure and "store's" not in failure), failure
    assert not (machine.top / "unmounted").exists()
    mount("-o", "remount,rw", volume)
    if fault == "full":
        filler.close()
    link.unlink()
    link.symlink_to(volume)
    assert left_behind(machine) == Home(machine.home).replaced_stores == []
    assert contents(volume) == before
    assert machine.texts() == [KEPT]


@pytest.mark.parametrize("name", ["backup", "compact", "restore"])
@with_own_mounts
def test_a_volume_that_fills_up_midway_is_named(machine, name):
    volume = arrange(machine, CALLERS[name], "link")
    with fill(volume) as filler:
        filler.truncate(filler.tell() - (60 << 10))
        assert re.search("disk is full|No space", failure := failure_of(CALLERS[name], machine)), (
            failure
        )
    assert left_behind(machine) == []
    assert machine.texts() == [KEPT]


@with_own_mounts
def test_a_full_volume_leaves_a_mounted_file_intact(machine):
    caller = CALLERS["host's settings"]
    volume = arrange(machine, caller, "mounted file")
    with fill(volume):
        assert "space" in failure_of(caller, machine)
    assert machine.settings.read_text() == '{"theme": "dark"}'


def run_until_step(caller, machine, step):
    """Kills the process just before this change to a name in the caller's folder."""
    steps, folder = count(), str(machine.top / caller.folder)

    def audit(event, arguments):
        is_change = event in ("os.rename", "os.link", "os.mkdir", "os.rmdir")
        if is_change and folder in str(arguments) and next(steps) == step:
            os.kill(os.getpid(), signal.SIGKILL)

    def run():
        sys.addaudithook(audit)
        caller.run(machine)

    return in_child(run)


@pytest.mark.parametrize(
    ("name", "layout"),
    [*((name, "mount point") for name in CALLERS if name != "move"), ("restore", "no hard links")],
)
@with_own_mounts
def test_a_kill_at_any_step_leaves_the_old_state_or_the_new(machine, name, layout):
    caller = CALLERS[name]
    volume = arrange(machine, caller, layout)
    for step in count():
        if run_until_step(caller, machine, step):
            break
        assert machine.texts() == [KEPT]
        for previous in previous_stores(machine.home / "store").values():
            assert verify_backup(previous).delta_count == 3
        assert "dark" in machine.settings.read_text()
        if name.endswith("backup"):
            if (volume / "data.mdb").exists():
                assert verify_backup(volume).delta_count == 3
            for path in filter(os.path.isfile, volume.iterdir()):
                path.unlink()
    assert step > 0
    assert caller.is_done(machine)
    assert left_behind(machine) == []
