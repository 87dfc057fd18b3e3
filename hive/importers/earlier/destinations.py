"""Finds the marks of an import's destination.

A project's memories change their namespace when its sharing starts, stops or resumes, and a move
also changes their author. Marks are digests that include the first destination, so they cannot be
renamed. Later imports therefore continue the record under that first name.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

from hive.importers.earlier.marks import Marks, key_of, undated_key_of
from hive.importers.model import Item, destination, parse_destination
from hive.importers.rows.history import History
from hive.importers.target import Target

T = TypeVar("T")


class DestinationMarks:
    """The marks of one author in a namespace, and in its counterparts in a project."""

    def __init__(
        self, marks: Marks, namespace: str, author: str, namespaces: Sequence[str]
    ) -> None:
        self._marks = marks
        names = marks.with_former_names(destination(name, author) for name in namespaces)
        records = [name for name in marks.records if name in names]
        self.record = records[-1] if records else marks.name_of(destination(namespace, author))
        """The destination under which the marks are kept."""
        self.other_records = records[:-1]
        """Records that began separately, as they did before release 0.7. They are only read."""
        authors = sorted({parse_destination(name)[1] for name in names})
        self.former_authors = authors if len(names) > 1 else []

    @property
    def exists(self) -> bool:
        return bool(self._marks.taken)

    def has_item(self, item: Item) -> bool:
        keys = (key_of(self.record, item), undated_key_of(self.record, item))
        return not self._marks.taken.isdisjoint(keys)

    def has_statement(self, value: T, mark_of: Callable[[str, T], str]) -> bool:
        records = (self.record, *self.other_records)
        return any(mark_of(where, value) in self._marks.taken for where in records)


def target_of(found: Mapping[str, Any], history: History, marks: Marks) -> Target:
    """`found` is the result of `destination`. It first adds the marks that `history` carries."""
    namespace = found["namespace"]
    author = found["author"]
    namespaces = found.get("project_namespaces", [namespace])
    marks.absorb(history.shared_marks, author)
    earlier = DestinationMarks(marks, namespace, author, namespaces)
    return Target(
        namespace,
        author,
        namespaces,
        left=found.get("left_namespaces", []),
        paused=found.get("paused_namespaces", []),
        former_authors=earlier.former_authors,
        earlier=earlier,
        is_in_project="present_namespace" in found,
    )
