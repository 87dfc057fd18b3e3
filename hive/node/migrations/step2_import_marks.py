"""Starts the import history with the marks of a release before 0.9, so that standbys get them.

The marks stay in their own file too, where `hive.importers.earlier` reads them.
"""

from __future__ import annotations

import json
import os
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from hive.store.errors import fault_of
from hive.store.import_history import marks_file, with_hashed_names
from hive.store.import_log import MARKS, Block, ImportLog, ImportLogEntry


def run(home: Path) -> None:
    """It cannot be postponed: once anything has created the history, this step finds no work."""
    log = ImportLog(home)
    marks = marks_file(home)
    if not os.access(marks.parent, os.W_OK) or log.path.exists():
        return
    try:
        if blocks := list(blocks_in(marks.parent)):
            log.create(blocks)
    except OSError as error:
        raise fault_of(error) from None


def blocks_in(folder: Path) -> Iterator[Block]:
    """The marks that a manifest assigns to a namespace. The others stay on this machine."""
    file = folder / marks_file(folder).name
    marks = file.read_bytes() if file.exists() else b""
    lines = with_hashed_names(marks).decode("ascii", "replace").split("\n")[:-1]
    namespace_of: dict[str, str] = {}
    kept: dict[str, list[str]] = defaultdict(list)
    for line in lines:
        if line[:1] in ("%", "*", "<", ">"):
            with suppress(ValueError, TypeError, AttributeError, IndexError):
                values = json.loads(line[2:])
                namespace = values[1 if line[0] == ">" else 0].partition("\0")[0]
                kept[namespace].append(line)
                if line[0] == "%":
                    namespace_of.update(dict.fromkeys(values[-1], namespace))
    for line in lines:
        if line[:1] in ("=", "?", "+") and (key := line.rpartition(" ")[2]) in namespace_of:
            kept[namespace_of[key]].append(line)
    for namespace, own in kept.items():
        entry = ImportLogEntry.of(0, MARKS, "".join(f"{line}\n" for line in own))
        yield from (Block(namespace, content) for content in entry.contents())
