"""Finds the arguments or options that a reference can describe once.

An entry is an operation or a command. It refers to a shared row only if its own row is equal in
every cell, so a different limit, default or meaning stays in the entry's own table. A row that is
too rare to be shared is described by the first entry that has it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

USES_MIN = 3
"""A row outside the groups is shared if it has a meaning and at least this many uses."""

REPEATED_WORDS_MIN = 10
"""Rows that an earlier entry describes are repeated if they are shorter than this together."""


class Row(NamedTuple):
    """One argument or option. `mention` names it in an entry that does not describe it."""

    name: str
    mention: str
    cells: tuple[str, ...]

    @property
    def meaning(self) -> str:
        """The last cell. It is empty if the name explains the row."""
        return self.cells[-1]


class Split(NamedTuple):
    """An entry's rows: those that it describes, its groups' titles, and its other shared rows."""

    own: list[Row]
    groups: list[str]
    shared: list[Row]


class Descriptions:
    """Remembers which entry first described each row, so that later entries can refer to it."""

    def __init__(self) -> None:
        self._first: dict[Row, str] = {}

    def add(self, entry: str, rows: list[Row]) -> tuple[list[Row], dict[str, list[Row]]]:
        """Returns the rows that `entry` must describe, and the others by their earlier entry."""
        earlier: dict[str, list[Row]] = {}
        for row in rows:
            if row.meaning and self._first.setdefault(row, entry) != entry:
                earlier.setdefault(self._first[row], []).append(row)
        referred = {
            source: group
            for source, group in earlier.items()
            if sum(len(cell.split()) for row in group for cell in row.cells) >= REPEATED_WORDS_MIN
        }
        omitted = {row for group in referred.values() for row in group}
        return [row for row in rows if row not in omitted], referred


class SharedRows:
    """The named groups of rows, and the single rows that many entries have.

    `groups` gives each title an entry that has the group, and its rows' names, space-separated.
    """

    def __init__(
        self, entries: Mapping[str, list[Row]], groups: Mapping[str, tuple[str, str]]
    ) -> None:
        self.groups: dict[str, list[Row]] = {}
        for title, (entry, names) in groups.items():
            by_name = {row.name: row for row in entries[entry]}
            if missing := [name for name in names.split() if name not in by_name]:
                raise SystemExit(f"the group {title!r} needs {', '.join(missing)} in {entry}")
            self.groups[title] = [by_name[name] for name in names.split()]

        # A mention has only the name, so each name gets one shared row: the most frequent.
        uses = Counter(row for rows in entries.values() for row in self._take_groups(rows)[1])
        commonest: dict[str, Row] = {}
        for row, count in uses.most_common():
            if count >= USES_MIN and row.meaning:
                commonest.setdefault(row.name, row)
        self.singles = sorted(commonest.values())

    def split(self, rows: list[Row]) -> Split:
        """Divides an entry's rows. Each is in exactly one part."""
        titles, rest = self._take_groups(rows)
        return Split(
            own=[row for row in rest if row not in self.singles],
            groups=titles,
            shared=[row for row in rest if row in self.singles],
        )

    def _take_groups(self, rows: list[Row]) -> tuple[list[str], list[Row]]:
        titles = []
        for title, group in self.groups.items():
            if all(row in rows for row in group):
                titles.append(title)
                rows = [row for row in rows if row not in group]
        return titles, rows
