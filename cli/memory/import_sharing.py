"""Shares the private files of a project when an import names the project's shared namespace."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hive.batches import batched

from ..common.output import counted
from ..common.session import Session

if TYPE_CHECKING:
    from hive.importers.destinations import Destinations


class PrivateFiles:
    """Those of an import's files that are stored privately, while its namespace is shared.

    Create it before the import writes, and `share` afterwards, so that no earlier text is shared.
    """

    def __init__(self, destinations: Destinations, files: Iterable[Path]) -> None:
        self._client = destinations.client
        self._namespace = destinations.default.namespace
        self._files: dict[str, Path] = {}
        """By source id."""
        self._is_recorded: dict[str, bool] = {}
        if destinations.default.is_shared_project and not destinations.scope.has_only_links:
            stored = {found[1].id: file for file in files if (found := destinations.find(file))}
            for result in self._call(stored, dry_run=True):
                self._is_recorded |= result["private"]
            self._files = {id: stored[id] for id in self._is_recorded}

    def _call(self, sources: Iterable[str], *, dry_run: bool) -> Iterator[dict[str, Any]]:
        from hive.api.calls.arguments import VERSION_ID_COUNT_MAX

        for some in batched(list(sources), VERSION_ID_COUNT_MAX):
            arguments = {"namespace": self._namespace, "sources": some, "dry_run": dry_run}
            yield self._client.call("import_share", **arguments)

    @property
    def files(self) -> set[Path]:
        return set(self._files.values())

    def choose(self, *, is_sync: bool, is_outdated: bool) -> list[str]:
        """Drops the files that must stay private, and returns a warning that names them.

        A source that recorded nothing may have a nightly sync, which has never shared it.
        """
        if is_outdated:
            kept = list(self._files)
            remedy = "They would be shared with deleted entries, so add `--sync`"
        else:
            kept = [id for id in self._files if is_sync and not self._is_recorded[id]]
            remedy = "To share them, import them once without `--sync`"
        names = sorted(str(self._files.pop(id)) for id in kept)
        if not names:
            return []
        more = f" and {len(names) - 5:,} more" if len(names) > 5 else ""
        return [f"these files stay private: {', '.join(names[:5])}{more}. {remedy}"]

    def share(self, session: Session) -> None:
        count = 0
        for result in self._call(self._files, dry_run=False):
            session.warn(result)
            count += result["count"]
        if count:
            memories = counted(count, "private memory", "private memories")
            session.say(f"Shared {memories} in {self._namespace}.")
