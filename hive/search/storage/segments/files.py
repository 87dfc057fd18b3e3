"""A segment's file: named arrays that are used in place, through a memory map.

The file has the length of a JSON header, the header, and the arrays at multiples of 64 bytes. Its
*front* is the header and the first few arrays, which a start reads. The front and the rest each
have a CRC-32, so that the rest need not be read before its namespace is used.
"""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from math import prod
from mmap import ACCESS_COPY, mmap
from pathlib import Path
from typing import Any, Final, NamedTuple, TypeAlias
from zlib import crc32

import numpy as np
from numpy.typing import NDArray

from hive.files import replace_file
from hive.search.storage.snapshots import Chunk, SnapshotBroken

Arrays: TypeAlias = dict[str, NDArray[Any]]

ALIGNMENT: Final = 64
FRONT_ARRAYS: Final = ("rows", "live", "owners")


class SegmentFile(NamedTuple):
    name: str
    size_bytes: int
    front_bytes: int
    front_checksum: int
    rest_checksum: int


def write_arrays(path: Path, orgs: Sequence[bytes], arrays: Arrays) -> SegmentFile:
    """Writes a durable file. The caller syncs the directory."""
    rest_names = [name for name in arrays if name not in FRONT_ARRAYS]
    names = [*FRONT_ARRAYS, *rest_names]
    shapes = [(name, arrays[name].dtype.str, arrays[name].shape) for name in names]
    header = json.dumps([[org.hex() for org in orgs], shapes]).encode()
    data = {name: array.ravel().view(np.uint8).data for name, array in arrays.items()}
    front = _padded([len(header).to_bytes(4) + header, *(data[name] for name in FRONT_ARRAYS)])
    rest = _padded([data[name] for name in rest_names])
    replace_file(path, front + rest, mode=0o600, syncs_directory=False)
    size_bytes = sum(map(len, front + rest))
    front_bytes = sum(map(len, front))
    return SegmentFile(path.name, size_bytes, front_bytes, _checksum(front), _checksum(rest))


class MappedFile:
    """The arrays are writable, but a write changes only this process's copy of the page."""

    def __init__(self, directory: Path, file: SegmentFile) -> None:
        """Checks the size and the front. Raises `SnapshotBroken`, or `OSError` for resources."""
        self._directory = directory
        self.file = file
        try:
            with (directory / file.name).open("rb") as opened:
                self._status = os.fstat(opened.fileno())
                if self._status.st_size < file.size_bytes:
                    raise SnapshotBroken(f"{file.name}: the file is too short")
                mapped = memoryview(
                    mmap(opened.fileno(), file.size_bytes, access=ACCESS_COPY, trackfd=False)
                )
        except (FileNotFoundError, PermissionError) as error:
            raise SnapshotBroken(f"{file.name}: {error.strerror}") from None
        self._content = mapped
        self._check(self._content[: file.front_bytes], file.front_checksum)
        end = 4 + int.from_bytes(mapped[:4])
        orgs, shapes = json.loads(bytes(mapped[4:end]))
        self.orgs = list(map(bytes.fromhex, orgs))
        self.arrays: Arrays = {}
        for name, dtype, shape in shapes:
            start = end + -end % ALIGNMENT
            self.arrays[name] = np.frombuffer(mapped, dtype, prod(shape), start).reshape(shape)
            end = start + self.arrays[name].nbytes

    def verify(self) -> None:
        """Reads the whole file without holding the GIL. Raises `SnapshotBroken`."""
        # A new mapping lacks this process's writes, which the checksums do not cover.
        stored = MappedFile(self._directory, self.file)
        if not os.path.samestat(stored._status, self._status):
            # The new file's checksum says nothing about the one that is still mapped.
            raise SnapshotBroken(f"{self.file.name}: the file was replaced while in use")
        self._check(stored._content[self.file.front_bytes :], self.file.rest_checksum)

    def _check(self, content: memoryview, checksum: int) -> None:
        if crc32(content) != checksum:
            raise SnapshotBroken(f"{self.file.name}: checksum does not match")


def _padded(chunks: Sequence[Chunk]) -> list[Chunk]:
    return [part for chunk in chunks for part in (chunk, bytes(-len(chunk) % ALIGNMENT))]


def _checksum(chunks: Sequence[Chunk]) -> int:
    checksum = 0
    for chunk in chunks:
        checksum = crc32(chunk, checksum)
    return checksum
