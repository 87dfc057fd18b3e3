"""Writes to a store where the kernel refuses every sync; started by `test_store_crash`.

A filter of system calls (seccomp) answers fsync and fdatasync with an input/output error. It cannot
be taken away again, so it gets a process of its own.
"""

from __future__ import annotations

import ctypes
import errno
import platform
import struct
import sys
from pathlib import Path
from typing import Final

from hive.errors import StoreError
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore

SYNCS: Final = {"x86_64": (74, 75), "aarch64": (82, 83)}
"""The numbers of fsync and fdatasync, by machine."""
_NO_NEW_PRIVILEGES, _SECCOMP, _FILTER = 38, 22, 2
_LOAD, _IS_EQUAL, _RETURN = 0x20, 0x15, 0x06
_ALLOW, _REFUSE = 0x7FFF0000, 0x00050000


def refuse_syncs() -> None:
    """From now on no sync of this process succeeds."""
    one, other = SYNCS[platform.machine()]
    steps = (
        (_LOAD, 0, 0, 0),
        (_IS_EQUAL, 2, 0, one),
        (_IS_EQUAL, 1, 0, other),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _REFUSE | errno.EIO),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HxxxxxxP", len(steps), ctypes.addressof(code))
    library = ctypes.CDLL(None, use_errno=True)
    if library.prctl(_NO_NEW_PRIVILEGES, 1, 0, 0, 0) or library.prctl(_SECCOMP, _FILTER, program):
        raise OSError(ctypes.get_errno(), "the kernel takes no filter")


def write(directory: Path) -> None:
    """Attempts one write, and prints whether it was acknowledged or refused."""
    with LmdbStore(directory) as store:
        try:
            store.apply([PutMeta("mark", b"")])
            print("acknowledged")
        except StoreError:
            print("refused")


def main() -> None:
    """Writes without and with the filter. The store is reopened so that its thread inherits it."""
    directory = Path(sys.argv[1])
    write(directory)
    refuse_syncs()
    write(directory)


if __name__ == "__main__":
    main()
