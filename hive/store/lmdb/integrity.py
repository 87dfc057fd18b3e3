"""Validates an LMDB file before it is mapped.

Reading past the end of a truncated file kills the process, so the size is checked against the meta
pages. Small files, and files whose last user was killed, are walked completely.
"""

from __future__ import annotations

import struct
from pathlib import Path
from typing import BinaryIO, Final

from lmdb.verify import VerifyError

from hive.errors import DAMAGED_HINT, StoreDamaged
from hive.store.lmdb.page_walk import PageWalk

MARKER_FILE: Final = "hive.store"
WALK_BYTES_MAX: Final = 2 << 20
WALK_AFTER_KILL_BYTES_MAX: Final = 16 << 20
_FINDINGS_SHOWN: Final = 3
_MAGIC_AND_VERSION: Final = (0xBEEFC0DE, 1)
_META: Final = struct.Struct("=16xII16xI92xQQ")
"""Magic, version, page size, last page and transaction number in a meta page of LMDB 0.9."""


def require_sound_file(path: Path, *, was_killed: bool) -> None:
    """Raises `StoreError` where the file is truncated, foreign or visibly damaged."""
    try:
        size = path.stat().st_size
        if size:
            with path.open("rb") as file:
                _require_whole(path, size, file)
    except FileNotFoundError:
        size = 0
    except (VerifyError, OSError, struct.error) as error:
        raise StoreDamaged(f"{path} cannot be read: {error}", hint=DAMAGED_HINT) from None
    marker = path.with_name(MARKER_FILE)
    if size == 0 and marker.exists():
        hint = "run `hive repair` to fetch it from peers; without a peer, run `hive restore BACKUP`"
        raise StoreDamaged(f"{path} is missing or empty", hint=hint)
    if 0 < size <= (WALK_AFTER_KILL_BYTES_MAX if was_killed else WALK_BYTES_MAX):
        require_sound_pages(path)


def require_sound_pages(path: Path) -> None:
    """Walks every page in use, without LMDB; some 50 MB a second."""
    try:
        with path.open("rb") as file:
            findings = PageWalk(file).findings()
    except (VerifyError, OSError, struct.error) as error:
        raise StoreDamaged(f"{path} is damaged: {error}", hint=DAMAGED_HINT) from None
    if findings:
        shown = "; ".join(findings[:_FINDINGS_SHOWN])
        raise StoreDamaged(f"{path} is damaged: {shown}", hint=DAMAGED_HINT)


def mark_directory(directory: Path) -> None:
    """Writes a marker file, so that a missing data file is not mistaken for a new store."""
    marker = directory / MARKER_FILE
    if not marker.exists():
        marker.write_text("A hive store lives here; data.mdb is its only file of worth.\n")


def _require_whole(path: Path, size: int, file: BinaryIO) -> None:
    first = _META.unpack(file.read(_META.size))
    file.seek(first[2] if first[:2] == _MAGIC_AND_VERSION else 0)
    second = _META.unpack(file.read(_META.size))
    if (first[:2], second[:2]) != (_MAGIC_AND_VERSION, _MAGIC_AND_VERSION):
        raise StoreDamaged(f"{path} is not a hive store: not an LMDB file", hint=DAMAGED_HINT)
    _, _, page_bytes, last_page, _ = max(first, second, key=lambda meta: int(meta[-1]))
    wanted = (last_page + 1) * page_bytes
    if size < wanted and not PageWalk(file).lacks_only_free_pages():
        raise StoreDamaged(
            f"{path} is truncated: found {size} of {wanted} bytes", hint=DAMAGED_HINT
        )
