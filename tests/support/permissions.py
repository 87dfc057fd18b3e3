"""Makes a folder unreadable, also for root."""

import ctypes
import os
from contextlib import contextmanager

_CAPABILITY_VERSION_3 = 0x20080522
_BYPASS_PERMISSIONS = 0b110
"""CAP_DAC_OVERRIDE and CAP_DAC_READ_SEARCH."""


@contextmanager
def unreadable(folder):
    """For root, it applies to this thread and the threads that it starts."""
    libc = ctypes.CDLL(None)
    header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION_3, 0)
    own = (ctypes.c_uint32 * 6)()
    is_root = os.geteuid() == 0
    if is_root:
        assert libc.capget(header, own) == 0
        reduced = (ctypes.c_uint32 * 6)(own[0] & ~_BYPASS_PERMISSIONS, *own[1:])
        assert libc.capset(header, reduced) == 0
    folder.chmod(0)
    try:
        yield
    finally:
        folder.chmod(0o700)
        if is_root:
            assert libc.capset(header, own) == 0
