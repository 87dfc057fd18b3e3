"""The home's record of what was imported: an append-only file that holds no memory text.

`? digest` is written before a batch is sent and `= digest` after it is acknowledged, both durably.
`@ json` is a file's manifest, and `> json` the old and new name of a moved destination.
The last line for a digest or a file counts.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import BinaryIO, Final, NamedTuple, Self

from hive import system
from hive.errors import StateError, StoreError

ASKED: Final = "?"
TAKEN: Final = "="
MANIFEST: Final = "@"
RENAMED: Final = ">"


class Manifest(NamedTuple):
    """A file's last import to a destination: its names in sources, and its memories' keys."""

    where: str
    path: str
    names: list[str]
    keys: list[str]


def mark_of(*values: object) -> str:
    """A short digest of JSON values."""
    return hashlib.sha256(json.dumps(values).encode("ascii")).hexdigest()[:32]


def marks_file(home: Path) -> Path:
    """Where a home keeps its marks."""
    return home / "imports" / "taken.marks"


class Marks:
    """An opened file of marks, held by this process alone."""

    def __init__(self, path: Path) -> None:
        self.taken: set[str] = set()
        self.in_doubt: set[str] = set()
        self.manifests: dict[tuple[str, str], Manifest] = {}
        self._former: dict[str, str] = {}
        try:
            path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            self._file: BinaryIO = path.open("a+b")
        except OSError as error:
            raise StoreError(
                f"{path} cannot be opened: {error.strerror}",
                hint="check the home directory and its permissions",
            ) from None
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            self._file.close()
            raise StateError(
                "another import is running in this home", hint="wait for it to finish"
            ) from None
        self._load()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        with suppress(OSError):  # what a full disk did not take was told when it was written
            self._file.close()

    def _load(self) -> None:
        self._file.seek(0)
        content = self._file.read()
        whole = content[: content.rfind(b"\n") + 1]
        if whole != content:
            self._file.truncate(len(whole))
        for line in whole.decode("ascii", "replace").split("\n"):
            mark, _, digest = line.partition(" ")
            if mark == TAKEN:
                self.taken.add(digest)
                self.in_doubt.discard(digest)
            elif mark == ASKED:
                self.in_doubt.add(digest)
                self.taken.discard(digest)
            elif mark == MANIFEST:
                with suppress(ValueError, TypeError):  # without a manifest nothing is superseded
                    manifest = Manifest(*json.loads(digest))
                    self.manifests[manifest[:2]] = manifest
            elif mark == RENAMED:
                with suppress(ValueError, TypeError):
                    old, new = json.loads(digest)
                    self._former[new] = old

    def rename(self, destinations: Iterable[tuple[str, str]]) -> None:
        """Lets each new destination continue the marks of the old one."""
        pairs = [(old, new) for old, new in destinations if self._former.get(new) != old]
        self._append(RENAMED, map(json.dumps, pairs))
        self._former.update((new, old) for old, new in pairs)

    def name_of(self, destination: str) -> str:
        """The name under which a destination's marks are kept."""
        return self._former.get(destination, destination)

    def record(self, manifests: Iterable[Manifest]) -> None:
        """Saves the manifests that changed."""
        changed = {each[:2]: each for each in manifests if self.manifests.get(each[:2]) != each}
        self._append(MANIFEST, map(json.dumps, changed.values()))
        self.manifests.update(changed)

    def ask(self, digests: Iterable[str]) -> None:
        """Marks content that is about to be sent."""
        self._append(ASKED, digests)

    def doubt(self, digests: Iterable[str]) -> None:
        """Marks content that a restore lost, so that it does not count as forgotten."""
        listed = sorted(self.taken.intersection(digests))
        self.ask(listed)
        self.in_doubt.update(listed)
        self.taken.difference_update(listed)

    def take(self, digests: Iterable[str]) -> None:
        """Marks content as imported."""
        listed = list(digests)
        self._append(TAKEN, listed)
        self.taken.update(listed)

    def _append(self, mark: str, digests: Iterable[str]) -> None:
        try:
            self._file.write("".join(f"{mark} {digest}\n" for digest in digests).encode("ascii"))
            self._file.flush()
            system.fsync(self._file.fileno())
        except OSError as error:
            raise StoreError(
                f"import progress cannot be saved: {error.strerror}",
                hint="free disk space, then run the import again to resume",
            ) from None
