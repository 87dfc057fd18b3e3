"""Atomic, checksummed file replacement."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hive.errors import StoreError
from hive.files import replace_file

CHECKSUM_BYTES = 32
WRITERS_COUNT = 8
"""A disk makes the files of so many threads durable in about the time of one."""
Chunk = bytes | memoryview


class SnapshotBroken(StoreError):
    """A saved file does not match its checksum or cannot be read; it is rebuilt."""


def write_checked(path: Path, chunks: Iterable[Chunk], *, syncs_name: bool = True) -> str:
    """Atomically and durably replaces `path` by the chunks and their SHA-256 (returned in hex).

    Without `syncs_name` the caller syncs the directory, once for many files.
    """
    hashed = hashlib.sha256()

    def with_checksum() -> Iterator[Chunk]:
        for chunk in chunks:
            hashed.update(chunk)
            yield chunk
        yield hashed.digest()

    replace_file(path, with_checksum(), mode=0o600, syncs_directory=syncs_name)
    return hashed.hexdigest()


def write_side_by_side(writes: Sequence[Callable[[], None]]) -> None:
    """Does each of them in one of a few threads; raises what the first that failed did."""
    try:
        with ThreadPoolExecutor(WRITERS_COUNT) as pool:
            for done in [pool.submit(write) for write in writes]:
                done.result()
    except RuntimeError:  # a program that ends starts no threads any more
        for write in writes:
            write()


def read_checked(path: Path, expected_sha256: str = "") -> memoryview:
    """The chunks that `write_checked` wrote, and just those of a digest where one is given."""
    try:
        content = memoryview(path.read_bytes())
    except OSError as error:
        raise SnapshotBroken(f"{path.name}: {error.strerror}") from None
    body, checksum = content[:-CHECKSUM_BYTES], content[-CHECKSUM_BYTES:]
    if hashlib.sha256(body).digest() != checksum:
        raise SnapshotBroken(f"{path.name}: checksum does not match")
    if expected_sha256 and checksum.hex() != expected_sha256:
        raise SnapshotBroken(f"{path.name}: not the most recently saved file")
    return body


def file_digest(path: Path) -> str:
    """SHA-256 of a file that another library wrote, in hex; raises `SnapshotBroken`."""
    try:
        with path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        raise SnapshotBroken(f"{path.name}: {error.strerror}") from None
