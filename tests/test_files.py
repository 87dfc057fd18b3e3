import errno
import os

import pytest

from hive import system
from hive.files import replace_file
from hive.node import config


@pytest.fixture
def path(tmp_path):
    path = tmp_path / "file"
    path.write_bytes(b"# old")
    return path


@pytest.mark.parametrize(
    "write",
    [
        lambda path: replace_file(path, [b"n", memoryview(b"ew")]),
        lambda path: config.write(path, config.NodeConfig(name="new")),
    ],
)
def test_the_content_is_synced_before_the_rename_and_the_directory_after(path, write, monkeypatch):
    synced = []

    def fsync(descriptor):
        status = os.fstat(descriptor)
        synced.append((status.st_ino, status.st_size, b"new" in path.read_bytes()))

    monkeypatch.setattr(system, "fsync", fsync)
    write(path)
    assert synced == [
        (path.stat().st_ino, path.stat().st_size, False),
        (path.parent.stat().st_ino, path.parent.stat().st_size, True),
    ]


def test_a_failed_write_leaves_only_the_old_file(path):
    def chunks():
        yield b"half"
        raise OSError(errno.ENOSPC, "full")

    with pytest.raises(OSError, match="full"):
        replace_file(path, chunks())
    assert [file.read_bytes() for file in path.parent.iterdir()] == [b"# old"]


def test_a_link_at_the_temporary_path_is_not_followed(path, tmp_path):
    (tmp_path / "key.new").symlink_to(path)
    replace_file(tmp_path / "key", b"secret")
    assert (path.read_bytes(), (tmp_path / "key").read_bytes()) == (b"# old", b"secret")


@pytest.mark.parametrize("mode", [0o600, 0o666])
def test_the_mode_does_not_depend_on_the_umask(path, mode):
    replace_file(path, b"new", mode=mode)
    assert path.stat().st_mode & 0o777 == mode
