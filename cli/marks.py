"""Which memories of imported files were taken: a file of digests, one line each, in the home.

`? digest` is written before a portion is handed over and `= digest` once it was acknowledged,
both durably; the last line of a digest counts. After a crash between the two, and after another
store took the place of the one that was imported to, the store itself is asked.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import BinaryIO, Final, Self

from hive.errors import StateError, StoreError

ASKED: Final = "?"
TAKEN: Final = "="


def marks_file(home: Path) -> Path:
    """Where a home keeps its marks."""
    return home / "imports" / "taken.marks"


class Marks:
    """An opened file of marks, held by this process alone."""

    def __init__(self, path: Path) -> None:
        self.taken: set[str] = set()
        self.in_doubt: set[str] = set()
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

    def ask(self, digests: Iterable[str]) -> None:
        """These are about to be handed over."""
        self._append(ASKED, digests)

    def doubt(self, digests: Iterable[str]) -> None:
        """The store may hold these no more: the next import asks it."""
        listed = sorted(self.taken.intersection(digests))
        self.ask(listed)
        self.in_doubt.update(listed)
        self.taken.difference_update(listed)

    def take(self, digests: Iterable[str]) -> None:
        """These were acknowledged."""
        listed = list(digests)
        self._append(TAKEN, listed)
        self.taken.update(listed)

    def _append(self, mark: str, digests: Iterable[str]) -> None:
        try:
            self._file.write("".join(f"{mark} {digest}\n" for digest in digests).encode("ascii"))
            self._file.flush()
            os.fsync(self._file.fileno())
        except OSError as error:
            raise StoreError(
                f"import progress cannot be saved: {error.strerror}",
                hint="free disk space, then run the import again to resume",
            ) from None
