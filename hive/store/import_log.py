"""The import history: for each namespace, a set of blocks that grows until it is retired or
handed over.

Two histories merge by their union, in any order. A block has digests and ids, and no text or file
name. It says what was imported; the store says which of that has been erased since. So an old copy
of the history cannot undo an erasure. `hive.importers.rows.history` defines their content.

The file has one block a line. Any process may append to it, under a short lock.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import mmap
import os
import re
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from hive import system
from hive.batches import batched
from hive.errors import StoreError
from hive.files import open_private, replace_file, sync_directory
from hive.store.import_history import hash_name

CONTENT_BYTES_MAX: Final = 48 * 1_024
SALT_TAG_BYTES: Final = 8
BLOCKS_PER_CALL_MAX: Final = 32

# The kinds of entries.
SOURCE: Final = "source"
EVENTS: Final = "events"
IDS: Final = "ids"
EARLIER: Final = "earlier"
ERASED: Final = "erased"
RECHECK: Final = "recheck"
REVIEWED: Final = "reviewed"
MARKS: Final = "marks"
BY_DEFAULT: Final = "by-default"
COLUMNS: Final = "columns"
FILE: Final = "file"
FINGERPRINT: Final = "fingerprint"
FOLDER: Final = "folder"
HOME_AGENT: Final = "home"
LINE_BREAK: Final = "line-break"
MACHINE: Final = "machine"
PATH: Final = "path"
PLACEMENT: Final = "placement"
PROJECT: Final = "project"
READING: Final = "reading"
KEEP_OLD: Final = "keep-old"

_ID: Final = re.compile("[0-9a-f]{64}")


class Block(NamedTuple):
    """`content` is printable ASCII of at most `CONTENT_BYTES_MAX`, after its `Stamp`."""

    namespace: str
    content: str

    @property
    def digest(self) -> str:
        return hashlib.sha256(" ".join(self).encode()).hexdigest()[:32]


class Stamp(NamedTuple):
    """The node puts it in front of each block from an agent. The operator's blocks have none."""

    agent: str = ""
    added_ms: int = 0
    rights: tuple[str, ...] = ()
    """Which of `supersede` and `invalidate` the agent could use in the namespace."""

    def on(self, content: str) -> str:
        fields = ":".join([self.agent, str(self.added_ms), *self.rights])
        return f"@{fields} {content}" if self.agent else content

    @classmethod
    def split(cls, content: str) -> tuple[Stamp, str]:
        if not content.startswith("@"):
            return cls(), content
        fields, _, rest = content[1:].partition(" ")
        agent, added_ms, *rights = fields.split(":")
        return cls(agent, int(added_ms), tuple(rights)), rest


class ImportLogEntry(NamedTuple):
    """A JSON array that takes one or more blocks. `clock` exceeds all that its writer had read."""

    clock: int
    id: str
    json_text: str
    stamp: Stamp = Stamp()

    @classmethod
    def of(cls, clock: int, *values: object) -> ImportLogEntry:
        text = json.dumps(values, separators=(",", ":"))
        return cls(clock, _entry_id(clock, text), text)

    def contents(self) -> list[str]:
        size = CONTENT_BYTES_MAX - 64
        parts = list(batched(self.json_text, size))
        head = self.stamp.on(f"{self.clock} {self.id}")
        return [f"{head} {number} {len(parts)} {part}" for number, part in enumerate(parts)]


def entries_in(contents: Iterable[str]) -> list[ImportLogEntry]:
    """The entries that have all their blocks, in an order that every node agrees on."""
    parts: dict[tuple[int, str, int, str], dict[int, str]] = defaultdict(dict)
    stamps: dict[tuple[str, str], Stamp] = {}
    for content in contents:
        with suppress(ValueError):  # an agent can add any content
            stamp, rest = Stamp.split(content)
            clock, id, number, count, text = rest.split(" ", 4)
            parts[int(clock), id, int(count), stamp.agent].setdefault(int(number), text)
            stamps[id, stamp.agent] = max(stamp, stamps.get((id, stamp.agent), stamp))
    entries = (
        ImportLogEntry(
            clock, id, "".join(text for _, text in sorted(texts.items())), stamps[id, agent]
        )
        for (clock, id, count, agent), texts in sorted(parts.items())
        if len(texts) == count
    )
    return [entry for entry in entries if entry.id == _entry_id(entry.clock, entry.json_text)]


def _entry_id(clock: int, json_text: str) -> str:
    return hashlib.sha256(f"{clock} {json_text}".encode()).hexdigest()[:16]


class ImportLog:
    """A home's file of blocks. Its methods wait for the disk."""

    def __init__(self, home: Path) -> None:
        self.path = home / "imports" / "history.log"

    def size_bytes(self) -> int:
        return self.path.stat().st_size if system.exists(self.path) else 0

    def read(
        self, offset: int = 0, namespace: str = "", gaps: Mapping[int, int] | None = None
    ) -> Iterator[tuple[Block, int]]:
        """The blocks from `offset` on, each with the offset after it. Skips torn lines.

        It also skips from each offset in `gaps` to its value.
        """
        if not system.exists(self.path):
            return
        prefix = f"{namespace} ".encode() if namespace else b""
        with self.path.open("rb") as file:
            file.seek(offset)
            while True:
                if gaps and offset in gaps:
                    offset = file.seek(gaps[offset])
                if not (line := file.readline()):
                    return
                offset += len(line)
                if line.startswith(prefix) and (block := _block_in(line)):
                    yield block, offset

    def read_at(self, offsets: Sequence[int], namespace: str) -> Iterator[tuple[Block, int]]:
        """The first block after each offset, as in `read`, unless it has been erased."""
        if not offsets:
            return
        with self.path.open("rb") as file:
            for offset in offsets:
                file.seek(offset)
                block = next(filter(None, map(_block_in, file)), None)
                if block and block.namespace == namespace:
                    yield block, file.tell()

    def first_match(self, pattern: re.Pattern[bytes]) -> str:
        """The pattern's group, or nothing. It is much faster than `read`, and checks no block."""
        if not self.size_bytes():
            return ""
        with (
            self.path.open("rb") as file,
            mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content,
        ):
            found = pattern.search(content)
            return found[1].decode() if found else ""

    def append(self, blocks: Iterable[Block]) -> None:
        """Stores blocks durably. A repeated block has no effect on readers."""
        try:
            self.path.parent.mkdir(exist_ok=True, mode=0o700)
            with open(self.path, "ab", opener=open_private) as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                is_new = not file.tell()
                file.write(b"\n" + _lines(blocks))  # the last line may be torn
                file.flush()
                system.fsync(file.fileno())
            if is_new:
                sync_directory(self.path.parent)
        except OSError as error:
            raise StoreError(
                f"import progress cannot be saved: {error.strerror}",
                hint="free disk space, then run the import again to resume",
            ) from None

    def create(self, blocks: Iterable[Block]) -> None:
        """Writes a whole file at once, unless there is one. Raises `OSError`."""
        folder = os.open(self.path.parent, os.O_RDONLY)
        try:
            fcntl.flock(folder, fcntl.LOCK_EX)
            if not system.exists(self.path):
                replace_file(self.path, _lines(blocks))
        finally:
            os.close(folder)

    def erase_namespaces(self, is_retired: Callable[[str], bool]) -> None:
        """Raises `OSError`."""

        def is_erased(line: bytes) -> bool:
            name = line.partition(b" ")[0].decode("ascii", "replace").strip()
            return bool(name) and is_retired(name)

        self._erase_lines(is_erased)

    def erase_blocks(self, digests: Container[bytes]) -> None:
        """Raises `OSError`."""
        self._erase_lines(lambda line: line.rstrip(b"\n").rpartition(b" ")[2] in digests)

    def _erase_lines(self, is_erased: Callable[[bytes], bool]) -> None:
        """Overwrites them with spaces, so that readers' offsets stay valid."""
        if not system.exists(self.path):
            return
        with self.path.open("r+b") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            offset = 0
            for line in file:
                if is_erased(line):
                    os.pwrite(file.fileno(), b" " * len(line.rstrip(b"\n")), offset)
                offset += len(line)
            system.fsync(file.fileno())


def saved_blocks(folder: Path, if_missing: Callable[[], Iterable[Block]]) -> list[Block]:
    """The history in a backup, or in another home's folder `imports`, which is left unchanged.

    It ends with a `RECHECK` for each namespace, because peers may have later imports.
    """
    log = ImportLog(folder)
    log.path = folder / log.path.name
    found = (block for block, _ in log.read()) if system.exists(log.path) else if_missing()
    blocks = list(dict.fromkeys(found))
    contents: dict[str, list[str]] = defaultdict(list)
    for block in blocks:
        contents[block.namespace].append(block.content)
    for namespace, own in contents.items():
        clock = max((entry.clock for entry in entries_in(own)), default=0) + 1
        blocks += (
            Block(namespace, content) for content in ImportLogEntry.of(clock, RECHECK).contents()
        )
    return blocks


def is_id(value: object) -> bool:
    return isinstance(value, str) and bool(_ID.fullmatch(value))


def tagged_salt(salt: bytes, source: str) -> bytes:
    """A link has no source field. The end of its salt names the source if the history is lost."""
    secret = salt[:-SALT_TAG_BYTES]
    return (
        secret
        + hashlib.sha256(secret + source.encode("utf-8", "replace")).digest()[:SALT_TAG_BYTES]
    )


def hashed_names(name: str) -> list[str]:
    """Of a file's name in sources, and of the folders in that name."""
    parts = name.split("/")
    return [hash_name("/".join(parts[: count + 1])) for count in range(len(parts))]


def _block_in(line: bytes) -> Block | None:
    name, _, rest = line.decode("ascii", "replace").partition(" ")
    content, _, digest = rest.rstrip("\n").rpartition(" ")
    block = Block(name, content)
    return block if digest and block.digest == digest else None


def _lines(blocks: Iterable[Block]) -> bytes:
    return "".join(
        f"{block.namespace} {block.content} {block.digest}\n" for block in blocks
    ).encode()
