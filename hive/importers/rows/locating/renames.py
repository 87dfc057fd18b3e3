"""Tells a renamed file from another file with the same content, such as two people's equal forms.

A renamed file's memories keep the old name in their earlier versions, so erasing that name erases
them. That is right if it is the same file, and harmless if the new path still has the name.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path, PurePosixPath
from typing import Final

from hive.importers.rows.edits import without_dates
from hive.store.import_digests import digest_of

_WORD: Final = re.compile(r"[^\W\d_]+|\d+")
_DATE: Final = re.compile(
    r"(?<!\d)20\d\d(?:[-_.](?:0[1-9]|1[0-2])(?:[-_.][0-3]\d)?|(?:0[1-9]|1[0-2])[0-3]\d)"
    r"(?:[-_ t][0-2]\d[-_.:]?[0-5]\d(?:[-_.:]?[0-5]\d)?)?(?!\d)"
)
"""As an export puts it into a file's name: a month or a day, perhaps with a time."""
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


def keeps_words(old_name: str, new_paths: Sequence[str], *, is_table: bool) -> bool:
    """Whether the paths have each word of the old name, and one has its numbers in their order.

    A table's name may change its date.
    """
    old = PurePosixPath(old_name)
    words = _words(f"{old.parent} {old.stem}", is_table)
    new = [_words(path, is_table) for path in new_paths]
    lost = set(words).difference(*new, [_DEFAULT_NAME])
    if without_dates(sorted(lost)) if is_table else lost:
        return False
    numbers = list(filter(str.isdigit, words))
    return any(all(number in remaining for number in numbers) for remaining in map(iter, new))


def _words(path: str, without_date: bool) -> list[str]:
    return _WORD.findall(_DATE.sub(" ", path.casefold()) if without_date else path.casefold())
