"""Other systems, limits and library builds. macOS is imitated from its manual pages."""

import errno
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import lmdb
import pytest

from hive import connect
from hive.errors import StoreError
from hive.node.home import Home, initialise
from hive.protocol.ports import PutMeta
from hive.store.errors import fault_of
from hive.store.lmdb import store
from tests.support.cli.shell import Laptop, typed
from tests.support.deploy.deploy_world import PATIENCE_S, ROOT, output, service

MACOS = """
import errno, os, socket, stat, time
def fchmod(descriptor, mode, real=os.fchmod):
    if stat.S_ISSOCK(os.fstat(descriptor).st_mode):
        raise OSError(errno.EINVAL, "Invalid argument")
    real(descriptor, mode)
os.fchmod = fchmod
for module, names in (
    (os, "fdatasync memfd_create eventfd pipe2 posix_fadvise posix_fallocate sched_getaffinity"),
    (socket, "TCP_USER_TIMEOUT TCP_KEEPIDLE TCP_QUICKACK TCP_CORK SO_PEERCRED MSG_MORE"),
    (time, "CLOCK_BOOTTIME"),
):
    for name in names.split():
        vars(module).pop(name, None)
socket.__all__ = [name for name in socket.__all__ if hasattr(socket, name)]
os.umask(0)
from hive.cli.main import main
main()
"""


@pytest.fixture
def laptop(tmp_path):
    initialise(tmp_path / "node", listen="127.0.0.1:0")
    return Laptop(tmp_path / "node")


def python(code, *arguments, **environment):
    return output(sys.executable, "-c", code, *arguments, env=os.environ | environment, cwd=ROOT)


def test_a_node_runs_without_the_calls_that_macos_lacks(laptop, tmp_path):
    command = [sys.executable, "-c", MACOS, "up", "--home", laptop.home]
    with service(command, {}, tmp_path / "log") as (process, _):
        assert Home(laptop.home).socket.stat().st_mode & 0o777 == 0o600
        with connect(laptop.home) as hive:
            hive.remember("pump seven")
            assert hive.recall("pump")["hits"]
        process.terminate()
        assert process.wait(PATIENCE_S) == 0


def test_on_macos_a_commit_is_acknowledged_only_after_a_forced_sync(tmp_path, monkeypatch):
    synced, real_open = [], lmdb.open

    class Environment:
        def __init__(self, *arguments, **options):
            self.real = real_open(*arguments, **options)

        def __getattr__(self, name):
            return getattr(self.real, name)

        def sync(self, force):
            synced.append((force, opened.meta("note")))
            if len(synced) > 1:
                raise lmdb.Error("Input/output error")

    monkeypatch.setattr(lmdb, "open", Environment)
    with store.LmdbStore(tmp_path / "store") as opened:
        monkeypatch.setattr(store, "NEEDS_FULL_FLUSH", True)
        opened.apply([PutMeta("note", b"1")])
        for value in (b"2", b"3"):
            with pytest.raises(StoreError):
                opened.apply([PutMeta("note", value)])
    assert synced == [(True, b"1"), (True, b"2")]


def test_benchmarks_say_that_they_need_linux(monkeypatch):
    assert typed("bench --help").exit_code == 0
    monkeypatch.setattr(sys, "platform", "darwin")
    refused = typed("bench storage")
    assert refused.exit_code == 2
    assert "need Linux" in refused.stderr


def test_the_store_works_under_another_lmdb_default_and_an_address_space_limit(tmp_path):
    code = """
import os, resource, sys, lmdb
from tests.support.cli.shell import Laptop
assert lmdb.version()[0] == 1
laptop, backup = Laptop(sys.argv[1]), sys.argv[2]
laptop.ask("init")
resource.setrlimit(resource.RLIMIT_AS, (32 << 30, 32 << 30))
assert laptop.ask("status")["store"]["bytes_max"] == 4 << 30
laptop.ask("remember", "pump seven")
secret = laptop.ask("remember", "pump secret")["id"]
laptop.ask("backup", backup)
laptop.ask("forget", secret)
laptop.ask("compact")
laptop.ask("restore", backup)
print([hit["text"] for hit in laptop.ask("recall", "pump")["hits"]])
"""
    printed = python(code, tmp_path / "node", tmp_path / "backup", LMDB_DEFAULT_LIB_VERSION="1")
    assert printed == "['pump seven']\n"


def test_init_and_import_work_in_four_gigabytes_of_address_space(tmp_path):
    (tmp_path / "notes.txt").write_text("Pump seven is new")
    script = 'ulimit -v 3900000; "$@" init && "$@" import notes.txt && "$@" recall pump'
    command = ["sh", "-c", script, "sh", sys.executable, "-m", "hive.cli"]
    env = os.environ | {"HIVE_HOME": str(tmp_path / "home")}
    assert "Pump seven" in subprocess.check_output(command, cwd=tmp_path, env=env, text=True)


def test_restore_does_not_take_a_lack_of_memory_for_damage(laptop, tmp_path, monkeypatch):
    def failing(directory, config, real=store.open_environment, **options):
        if directory == Home(laptop.home).store:
            raise fault_of(OSError(errno.ENOMEM, "Cannot allocate memory"))
        return real(directory, config, **options)

    laptop.ask("backup", str(tmp_path / "backup"))
    monkeypatch.setattr(store, "open_environment", failing)
    assert "ulimit -v" in laptop.type("restore", str(tmp_path / "backup")).stderr
    assert Home(laptop.home).replaced_stores == []


def test_threads_encode_correctly_with_pure_python_msgpack():
    code = """
import sys, msgpack
from concurrent.futures import ThreadPoolExecutor
from hive.wire.codec import encode
sys.setswitchinterval(1e-6)
values = [(n, b"x", "y") * 1_000 for n in range(40)]
with ThreadPoolExecutor(4) as pool:
    print(msgpack.Packer.__module__, [*pool.map(encode, values)] == [*map(msgpack.packb, values)])
"""
    assert python(code, MSGPACK_PUREPYTHON="1") == "msgpack.fallback True\n"


def test_every_spelling_of_a_home_has_the_same_socket(tmp_path):
    home = tmp_path / ("long" * 30)
    home.mkdir()
    with tempfile.TemporaryDirectory() as folder:
        link = Path(folder, "link")
        link.symlink_to(home)
        assert Home(link).socket == Home(home / ".." / home.name).socket == Home(home).socket
