"""Tells a renamed file from another file with the same content, such as two people's equal forms.

A renamed file's memories keep the old name in their earlier versions, so erasing that name erases
them. That is right if it is the same file, and harmless if the new path still has the name.
"""

from __future__ import annotations

import re
from pathlib import Path, PurePosixPath
from typing import Final

from hive.importers.rows.edits import without_dates
from hive.importers.rows.identities import digest_of

_WORD: Final = re.compile(r"[^\W\d_]+|\d+")
_DEFAULT_NAME: Final = "untitled"
"""Editors give it to a new file, so it identifies nobody."""


def file_id(path: Path) -> str:
    """A digest that a rename keeps, and that a copy or an edit changes. Empty if there is none.

    The inode alone is not enough, because a new file often gets that of a deleted one.
    """
    try:
        status = path.stat()
    except OSError:
        return ""
    return digest_of(status.st_ino, status.st_mtime_ns) if status.st_ino else ""


def keeps_words(old_name: str, new_path: str, *, is_table: bool) -> bool:
    """Whether the path has each word of the old name. A table's name may change its date."""
    old = PurePosixPath(old_name.casefold())
    lost = set(_WORD.findall(f"{old.parent} {old.stem}")) - set(_WORD.findall(new_path.casefold()))
    lost.discard(_DEFAULT_NAME)
    if is_table:
        return all(word.isdigit() for word in without_dates(sorted(lost)))
    return not lost
