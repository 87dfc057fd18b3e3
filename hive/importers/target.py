"""Where an import writes, and where earlier imports of the same files may be.

A project's memories change their namespace when its sharing starts, stops or resumes, and a move
also changes their author. The marks of an import are digests that include its first destination,
so they cannot be renamed. Later imports therefore continue the record under that first name.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from hive.importers.marks import Marks
from hive.importers.model import destination, parse_destination


class Target(NamedTuple):
    namespace: str
    author: str
    namespaces: list[str]
    """`namespace` and its counterparts in a project, the project's present one first."""
    left: list[str]
    """Those of `namespaces` that the project no longer shares."""
    paused: list[str]
    """Those of `left` that its hosts still read, because it has no copies of their memories."""
    record: str
    """The destination under which the marks are kept."""
    other_records: list[str]
    """Records that began separately, as they did before release 0.7. They are only read."""
    former_authors: list[str]
    """The authors whose re-issued memories belong to these records."""

    @classmethod
    def of(cls, found: Mapping[str, Any], marks: Marks) -> Target:
        """`found` is the result of the operation `destination`."""
        namespace = found["namespace"]
        author = found["author"]
        namespaces = found.get("project_namespaces", [namespace])
        names = marks.with_former_names(destination(name, author) for name in namespaces)
        records = [name for name in marks.records if name in names]
        authors = sorted({parse_destination(name)[1] for name in names})
        return cls(
            namespace,
            author,
            namespaces,
            left=found.get("left_namespaces", []),
            paused=found.get("paused_namespaces", []),
            record=records[-1] if records else marks.name_of(destination(namespace, author)),
            other_records=records[:-1],
            former_authors=authors if len(names) > 1 else [],
        )

    def warnings(self) -> list[str]:
        """For an import that writes something."""
        present = self.namespaces[0]
        if present == self.namespace:
            return []
        readers = ", where its former partners receive them" if self.namespace in self.left else ""
        return [
            f"this project is now in {present}, so edits of its memories apply there. "
            f"New memories go to {self.namespace}{readers}; use --namespace {present} instead"
        ]
