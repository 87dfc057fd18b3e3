import errno
import os
import struct
import sys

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


def access_list(user):
    """Linux's form of `user::rw-, user:USER:rw-, group::---, mask::rw-, other::---`."""
    nobody = 2**32 - 1
    entries = [(1, 6, nobody), (2, 6, user), (4, 0, nobody), (16, 6, nobody), (32, 0, nobody)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has these attributes")
def test_a_file_keeps_its_access_list_and_gains_none_from_its_folder(path):
    name = "system.posix_acl_access"
    plain = path.with_name("plain")
    plain.touch(0o640)
    os.setxattr(path, name, access_list(1234))
    os.setxattr(path.parent, "system.posix_acl_default", access_list(4321))
    replace_file(path, b"new")
    replace_file(plain, b"new")
    assert os.getxattr(path, name) == access_list(1234)
    assert name not in os.listxattr(plain)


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
