"""The folder or named source that an import covers, which tells it the files that are gone."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import copy
from pathlib import Path

from hive.importers.hashed_paths import PathFinder
from hive.node.projects.checkouts import Checkouts
from hive.store.import_history import hash_path, named_location


class Scope:
    """`root` and `present` are values of `Document.location`. Without a root, nothing is gone.

    The root also covers `path`, which is the folder with its links resolved. Files
    at the `excluded` paths count as gone. `machine` identifies the file system that has the paths.
    """

    def __init__(
        self,
        root: str = "",
        present: Iterable[str] = (),
        *,
        path: str = "",
        excluded: Iterable[str] = (),
        has_only_links: bool = False,
        machine: str = "",
        skips_ignored: bool = False,
        checkouts: Checkouts | None = None,
        is_moved: bool | None = None,
    ) -> None:
        self._root = hash_path(root)
        self._path = hash_path(path)
        self._present = set(map(hash_path, present))
        self._excluded = set(map(hash_path, excluded))
        self._finder = PathFinder()
        self.has_only_links = has_only_links
        self.machine = machine
        self.skips_ignored = skips_ignored
        self.checkouts = checkouts or Checkouts()
        self.is_moved = is_moved
        """The user's answer to whether this continues a missing folder; None without one."""
        self.moves: Mapping[str, str] = {}
        """The hashed path that each source of a missing folder now has, by its id."""

    def with_moves(self, moves: Mapping[str, str]) -> Scope:
        scope = copy(self)
        scope.moves = moves
        return scope

    @property
    def real_folder(self) -> str:
        """Hashed. Empty if a file is imported alone."""
        return self._path

    def checkout_of(self, file: Path) -> str:
        return hash_path(self.checkouts.path_in_origin(file))

    def depth_of(self, hashed: str) -> int:
        """1 for a file directly in the imported folder."""
        return self.location_of(hashed).removeprefix(self._root).count("/")

    @property
    def hashed_root(self) -> str:
        return self._root

    def covers(self, hashed: str) -> bool:
        return _is_within(hashed, self._root) or _is_within(hashed, self._path)

    def is_named(self, name: str) -> bool:
        return self._root == hash_path(named_location(name))

    def folder_of(self, hashed: str) -> str:
        """The hashed root. Empty if the file is imported alone."""
        return self._root if hashed != self._root and _is_within(hashed, self._root) else ""

    def location_of(self, hashed: str) -> str:
        """Where a file is once its folder has the source's name, or is reached through a link."""
        is_by_path = _is_within(hashed, self._path)
        return self._root + hashed.removeprefix(self._path) if is_by_path else hashed

    def lacks(self, hashed: str) -> bool:
        """A file that exists but was not read, such as a hidden one, is not gone."""
        if not self.covers(hashed) or self.location_of(hashed) in self._present:
            return False
        is_path = hashed.startswith("/") and hashed not in self._excluded
        return not (is_path and self._finder.may_exist(hashed))


def _is_within(path: str, root: str) -> bool:
    return bool(root) and f"{path}/".startswith(f"{root}/")
