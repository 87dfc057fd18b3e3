"""Finds the repository that a file lies in, asking git once for each checkout."""

from __future__ import annotations

import os
from pathlib import Path

from hive.node.projects.git import UnreadableRepository
from hive.node.projects.repositories import Repository, repository_of


class Checkouts:
    """A link to a file lies where the link is, and a pipe lies nowhere."""

    def __init__(self) -> None:
        self._roots: dict[Path, Path | None] = {}
        self._repositories: dict[Path, Repository | UnreadableRepository | None] = {}

    def repository_of(self, file: Path) -> Repository | UnreadableRepository | None:
        """The error is returned, because it matters only to some callers."""
        root = self._root_of(file.parent) if file.is_file() else None
        if root is None:
            return None
        if root not in self._repositories:
            try:
                self._repositories[root] = repository_of(str(root))
            except UnreadableRepository as error:
                self._repositories[root] = error
        return self._repositories[root]

    def path_in_origin(self, file: Path) -> str:
        """`ORIGIN/RELATIVE PATH`, which is equal in all clones. Empty without an origin."""
        repository = self.repository_of(file)
        root = self._root_of(file.parent)
        if not (root and isinstance(repository, Repository) and repository.origin):
            return ""
        return str(repository.origin / file.parent.resolve().relative_to(root) / file.name)

    def _root_of(self, folder: Path) -> Path | None:
        if folder not in self._roots:
            real = folder.resolve()
            roots = (path for path in (real, *real.parents) if os.path.exists(path / ".git"))
            self._roots[folder] = next(roots, None)
        return self._roots[folder]
