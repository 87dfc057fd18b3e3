"""Atomic, checksummed file replacement."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hive import system
from hive.errors import StoreError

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
    temporary = path.with_name(path.name + ".new")
    hashed = hashlib.sha256()
    with temporary.open("wb") as file:
        for chunk in chunks:
            hashed.update(chunk)
            file.write(chunk)
        file.write(hashed.digest())
        file.flush()
        system.fsync(file.fileno())
    temporary.replace(path)
    if syncs_name:
        sync_directory(path.parent)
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


def sync_file(path: Path) -> None:
    """Makes the bytes of a file that another library wrote durable."""
    with path.open("rb+") as file:
        system.fsync(file.fileno())


def sync_directory(directory: Path) -> None:
    """Makes the names in a directory durable."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        system.fsync(descriptor)
    finally:
        os.close(descriptor)
