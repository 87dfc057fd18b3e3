"""Deletes a home's indexes. A home may be a folder that had a `graph` or `recall` of its own."""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

INDEX_FOLDERS: Final = ("recall", "graph")
_PATTERNS: Final = (
    "vectors",
    "words",
    "forgotten",
    "forgotten.new",
    "confirmed",
    "graph.sqlite3",
    "graph.sqlite3-*",
    "graph.new",
    "graph.new-*",
)
"""What any release has written in those folders. The vectors go before their tombstones."""


def remove_index(folder: Path) -> None:
    """Deletes an index's files, and then its folder if that is empty. Raises `OSError`."""
    if not folder.is_dir():
        return
    for pattern in _PATTERNS:
        for path in list(folder.glob(pattern)):
            if path.is_dir():
                shutil.rmtree(path.resolve())
            path.unlink(missing_ok=True)
    with suppress(OSError):  # it has other files, or is a link or a mount point
        folder.rmdir()
