"""The folder or named source that an import covers, which tells it the files that are gone."""

from __future__ import annotations

from collections.abc import Iterable

from hive.importers.hashed_paths import PathFinder
from hive.store.import_history import hash_path


class Scope:
    """`root` and `present` are values of `Document.location`. Without a root, nothing is gone."""

    def __init__(
        self, root: str = "", present: Iterable[str] = (), *, has_only_links: bool = False
    ) -> None:
        self._root = hash_path(root)
        self._present = set(map(hash_path, present))
        self._finder = PathFinder()
        self.has_only_links = has_only_links

    def lacks(self, hashed: str) -> bool:
        """A file that exists but was not read, such as a hidden one, is not gone."""
        is_covered = bool(self._root) and f"{hashed}/".startswith(f"{self._root}/")
        if not is_covered or hashed in self._present:
            return False
        return not (hashed.startswith("/") and self._finder.may_exist(hashed))
