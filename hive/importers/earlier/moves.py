"""Lets the new destinations of a moved home continue the marks of the old ones."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path

from hive.importers.earlier.marks import Marks
from hive.importers.local_history import LocalHistory
from hive.importers.model import destination, parse_destination
from hive.store.import_history import marks_file
from hive.store.import_log import MARKS


def rename_destinations(
    home: Path,
    histories: Sequence[LocalHistory],
    logs: Iterable[tuple[str, str]],
    namespace_of: Callable[[str], str],
    agents: Mapping[str, str],
) -> list[tuple[str, str]]:
    """Renames them in the home's file. Returns each one's old and new name.

    `logs` has the namespace and the author of each log in the old store.
    """
    if not (marks_file(home).exists() or histories):
        return []
    with Marks(marks_file(home)) as marks:
        for history in histories:
            marks.absorb(history.marks)
        # An earlier move may have left a destination without a log.
        places = [*logs, *map(parse_destination, marks.destinations())]
        renamed = [
            (destination(name, author), destination(namespace_of(name), agents[author]))
            for name, author in places
            if author in agents
        ]
        marks.rename(renamed)
    return renamed


def share_renames(moved: LocalHistory, namespace: str, renamed: Iterable[tuple[str, str]]) -> None:
    """Tells other machines of the renames, in the history that was moved from `namespace`."""
    marks = Marks(None)
    marks.rename(pair for pair in renamed if parse_destination(pair[0])[0] == namespace)
    marks.share(partial(moved.add, MARKS))
