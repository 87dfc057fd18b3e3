"""Child processes with their own mounts, and the commands that replace a file or a folder."""

import ctypes
import os
import signal
import subprocess
import traceback
from collections.abc import Callable
from functools import wraps
from pathlib import Path
from typing import NamedTuple

import pytest

from cli.common.files import write_once
from cli.mcp.settings_files import SettingsFile
from hive import connect
from hive.errors import HiveError
from hive.moving.switch import Switch
from hive.node import config
from hive.node.home import Home, initialise
from hive.node.identity.rebuild import Rebuilder
from hive.store.backups.backup import verify_backup
from tests.support.cli.shell import Laptop

SERVICE_USER = 54321
KEPT, FORGOTTEN = "The pump leaks", "zebra-4471"
_CLONE_NEWNS = 0x20000

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="mounts and other users need root")


def in_child(function):
    """Runs it in a forked process. Returns False if that was killed."""
    if not (pid := os.fork()):
        try:
            function()
        except BaseException:  # noqa: BLE001 (the parent fails)
            os.write(2, traceback.format_exc().encode())
            os._exit(1)
        os._exit(0)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert code in (0, -signal.SIGKILL), "the child failed; see its stderr"
    return code == 0


def with_own_mounts(test):
    """The test's mounts end with its process."""

    @wraps(test)
    def run(**arguments):
        def isolated():
            assert ctypes.CDLL(None).unshare(_CLONE_NEWNS) == 0
            mount("--make-rprivate", "/")
            test(**arguments)

        assert in_child(isolated)

    return run


def mount(*arguments):
    subprocess.run(["mount", *arguments], check=True)


class Failed(Exception):
    """A command's output."""


class Machine(Laptop):
    """A home with a memory, a forgotten one and backups, and a host's settings."""

    def __init__(self, top):
        super().__init__(top / "node")
        self.top, self.stick = top, top / "stick"
        self.settings = top / "host/settings.json"

    def create(self):
        initialise(self.home, listen="127.0.0.1:0")
        (self.top / "secret").write_text("correct horse")
        with connect(self.home) as hive:
            hive.remember(KEPT)
            id = hive.remember(FORGOTTEN)["id"]
        self.run("backup", self.top / "plain")
        self.run("backup", self.top / "encrypted", has_secret=True)
        self.run("keys", "backup", self.top / "all.keys", has_secret=True)
        self.ask("forget", id)
        self.stick.mkdir()
        self.settings.parent.mkdir()
        self.settings.write_text('{"theme": "dark"}')
        self.settings.chmod(0o640)

    def run(self, *words, has_secret=False):
        if has_secret:
            words += "--backup-passphrase-fd", os.open(self.top / "secret", os.O_RDONLY)
        if (done := self.type(*map(str, words))).exit_code:
            raise Failed(done.output or repr(done.exception))

    def texts(self):
        return [memory["text"] for memory in self.ask("list")["memories"]]


class Caller(NamedTuple):
    """`run` replaces something in `folder`. `is_done` is asked afterwards."""

    folder: str
    file: str
    """The existing file that is replaced, if any."""
    run: Callable[[Machine], object]
    is_done: Callable[[Machine], bool] = lambda machine: machine.texts() == [KEPT]


def _compact_open_store(machine):
    with connect(machine.home) as hive:
        hive.compact()


def _is_compacted(machine):
    stores = (path for path in machine.top.rglob("data.mdb*") if path.parent.name != "plain")
    is_erased = not any(FORGOTTEN.encode() in path.read_bytes() for path in stores)
    return is_erased and machine.texts() == [KEPT]


def _rebuild(machine):
    home = Home(machine.home)
    Rebuilder(home, home.open_keyring(None), ()).rebuild()


def _move(machine):
    switch = Switch(machine.home)
    if not switch.is_committed:
        initialise(switch.new.path, listen="127.0.0.1:0")
        switch.commit()
    switch.finish()


def _has_moved(machine):
    home = Home(machine.home)
    with home.open_store(home.settings()) as store:
        return home.is_original(store) and not store.last_row()


def _edit_settings(machine):
    file = SettingsFile(machine.settings)
    file.data["hive"] = "x" * 10_000
    file.save(file.after())


def _is_edited(machine):
    return SettingsFile(machine.settings).data.keys() == {"theme", "hive"}


def _recover_key(machine):
    (machine.home / "keys/root.key").unlink(missing_ok=True)
    machine.run("keys", "recover", machine.top / "all.keys", has_secret=True)


_STORE = "node/store", "data.mdb"
CALLERS = {
    "compact": Caller(*_STORE, lambda x: x.run("compact"), _is_compacted),
    "erasure pass": Caller(*_STORE, _compact_open_store, _is_compacted),
    "restore": Caller(*_STORE, lambda x: x.run("restore", x.top / "plain")),
    "encrypted restore": Caller(
        *_STORE, lambda x: x.run("restore", x.top / "encrypted", has_secret=True)
    ),
    "rebuild": Caller(*_STORE, _rebuild),
    "move": Caller(*_STORE, _move, _has_moved),
    "backup": Caller(
        "stick",
        "",
        lambda x: x.run("backup", x.stick),
        lambda x: verify_backup(x.stick).delta_count == 3 and (x.stick / "config.toml").exists(),
    ),
    "encrypted backup": Caller(
        "stick",
        "",
        lambda x: x.run("backup", x.stick, has_secret=True),
        lambda x: not x.run("restore", x.stick, has_secret=True) and x.texts() == [KEPT],
    ),
    "new file": Caller(
        "stick",
        "",
        lambda x: write_once(x.stick / "invite", b"secret", 0o600),
        lambda x: (x.stick / "invite").read_bytes() == b"secret",
    ),
    "key file": Caller(
        "node/keys", "", _recover_key, lambda x: Path(x.home, "keys/root.key").exists()
    ),
    "node's settings": Caller(
        "node",
        "config.toml",
        lambda x: config.amend(x.home / "config.toml", outbox=True),
        lambda x: Home(x.home).settings().outbox,
    ),
    "host's settings": Caller("host", "settings.json", _edit_settings, _is_edited),
}


def failure_of(caller, machine):
    """What a failed caller says, or None if it succeeds."""
    try:
        caller.run(machine)
    except HiveError as error:
        return f"{error}; {error.hint}"
    except (Failed, OSError) as error:
        return str(error)
    return None
