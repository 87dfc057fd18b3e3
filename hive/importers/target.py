"""Where an import writes, and where earlier imports of the same files may be."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple, Protocol, TypeVar

from hive.importers.model import Item

T = TypeVar("T")


class EarlierImports(Protocol):
    """What an old history (`hive.importers.earlier`) lists for one destination."""

    @property
    def exists(self) -> bool: ...

    def has_item(self, item: Item) -> bool: ...

    def has_statement(self, value: T, mark_of: Callable[[str, T], str]) -> bool:
        """For an entity or a link, with its function from `digests`."""


class Target(NamedTuple):
    namespace: str
    author: str
    namespaces: list[str]
    """`namespace` and its counterparts in a project, the project's present one first."""
    left: list[str]
    """Those of `namespaces` that the project no longer shares."""
    paused: list[str]
    """Those of `left` that its hosts still read, because it has no copies of their memories."""
    former_authors: list[str]
    """The authors whose re-issued memories count as this author's."""
    earlier: EarlierImports
    is_in_project: bool = False

    def warnings(self, *, is_by_default: bool) -> list[str]:
        """For an import that writes something. `is_by_default` means that it named no namespace."""
        present = self.namespaces[0]
        if present == self.namespace:
            return []
        if is_by_default and self.namespace not in self.left:
            return [
                f"this project is now in {present}, but new memories of these files stay private, "
                f"in {self.namespace}. Only edits of memories that you have shared apply there"
            ]
        readers = ", where its former partners receive them" if self.namespace in self.left else ""
        return [
            f"this project is now in {present}, so edits of its memories apply there. "
            f"New memories go to {self.namespace}{readers}; use --namespace {present} instead"
        ]
