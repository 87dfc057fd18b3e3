"""Finds where the sources of a folder that is gone now are.

Two facts show that a new folder continues a missing one:

    a clone     a file has the git origin and relative path that a file of a missing checkout had
    a rename    a file is the same one on disk (`renames.file_id`)

A folder only resembles it if it has all the old entries, or the old name and most of the files,
perhaps edited. So does a clone with most of the old files, if the history has no origin. It may be
a copy, or another site's handbook, so the user decides. The user also decides about a clone of a
checkout that another machine imported, because only that machine can see whether it is gone.

All the old folder's sources then move, including those whose file was edited or deleted.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final

from hive.errors import NotFound, NotPermitted
from hive.importers.model import Caller, Edits
from hive.importers.rows.edits import fills_template, find_edits
from hive.importers.rows.history import History, Source
from hive.importers.rows.locating.missing import machine_of
from hive.importers.rows.locating.renames import file_id
from hive.importers.rows.locating.sources import Sources
from hive.importers.rows.planning import Row, State
from hive.importers.scope import Scope
from hive.importers.stored import current_item

SAMPLE_COUNT: Final = 20
"""How many of a file's changed entries are compared with its new ones."""


class MoveFinder:
    """All paths are hashed. `new` has the files without a source, and `taken` the others.

    `rows_of` reads a file as a source was read.
    """

    def __init__(
        self,
        client: Caller,
        history: History,
        sources: Sources,
        scope: Scope,
        new: Mapping[str, Path],
        taken: Iterable[str],
        rows_of: Callable[[Path, Source], Sequence[Row]],
    ) -> None:
        self._client = client
        self._history = history
        self._scope = scope
        self._new = new
        self._rows_of = rows_of
        self._may_exist = sources.finder.may_exist
        own = list(sources.unreached())
        self._gone = [source for source in reversed(own) if self._is_gone(source)]
        """The latest first, because several missing checkouts can have one origin."""
        self._taken = {*taken, *(source.path for source in own)} if self._gone else set()

    def _is_gone(self, source: Source) -> bool:
        if not source.author or any(map(self._scope.covers, (source.location, source.path))):
            return False
        return not (self._may_exist(_parent(source.path)) or self._may_exist(source.location))

    def _is_of_other_machine(self, source: Source) -> bool:
        """Whether its folder may still exist there. After a restore, that machine is gone."""
        machines = self._history.machines[source.id]
        is_elsewhere = bool(machines) and machine_of(self._scope, source) not in machines
        return is_elsewhere and source.id in self._history.checked

    def moves(self, is_moved: Callable[[], bool]) -> dict[str, str]:
        """The new path of each source that has moved, by its id. `is_moved` asks the user."""
        moves: dict[str, str] = {}
        tried = set()
        for old, new, is_fact in self._candidates() if self._gone else ():
            paths = {} if (old, new) in tried else self._paths_after_move(old, new)
            tried.add((old, new))
            if paths and (is_fact or is_moved()):
                moves |= paths
                self._taken.update(paths.values())
                self._gone = [source for source in self._gone if source.id not in paths]
        return moves

    def _paths_after_move(self, old: str, new: str) -> dict[str, str]:
        paths = {x.id: new + x.path.removeprefix(old) for x in self._gone_from(old)}
        paths = {id: path for id, path in paths.items() if self._scope.covers(path)}
        if not self._taken.isdisjoint(paths.values()):  # both folders were imported
            return {}
        present_count = sum(path in self._new for path in paths.values())
        if 2 * present_count < len(paths) and any(x.startswith(f"{new}/") for x in self._taken):
            return {}  # another source has only received some of its files
        return paths

    def _gone_from(self, folder: str) -> list[Source]:
        return [source for source in self._gone if source.path.startswith(f"{folder}/")]

    def _candidates(self) -> Iterator[tuple[str, str, bool]]:
        """Each missing folder, where it may be now, and whether a fact shows that."""
        by_id = {file_id(file): path for path, file in self._new.items()}
        by_checkout = {self._scope.checkout_of(file): path for path, file in self._new.items()}
        for source in self._gone:
            id = self._history.file_ids.get(source.id)
            if id and _name(by_id.get(id, "")) == _name(source.path):
                yield *self._folders(source.path, by_id[id]), True
        for source in sorted(self._gone, key=self._is_of_other_machine):
            checkout = self._history.placement(source.id).checkout
            if checkout and checkout in by_checkout:
                root = source.path.removesuffix(f"/{checkout.partition('/')[2]}")
                if root != source.path and not self._may_exist(root):
                    is_fact = not self._is_of_other_machine(source)
                    yield *self._folders(source.path, by_checkout[checkout]), is_fact
        for old, new in self._copied():
            yield old, new, False

    def _folders(self, old: str, new: str) -> tuple[str, str]:
        """The highest missing folder that a file's two paths show to have moved, and where to."""
        old = _parent(old)
        new = _parent(new)
        while _name(old) == _name(new) and self._scope.covers(_parent(new)):
            if self._may_exist(_parent(old)):
                break
            old = _parent(old)
            new = _parent(new)
        return old, new

    def _copied(self) -> Iterator[tuple[str, str]]:
        root = self._scope.real_folder or _parent(next(iter(self._new), ""))
        counts: Counter[str] = Counter()
        namesakes: dict[str, list[tuple[Source, Path]]] = defaultdict(list)
        for source in self._gone if root else ():
            folder = source.path
            while not self._may_exist(folder := _parent(folder)):
                counts[folder] += 1
                if file := self._new.get(root + source.path.removeprefix(folder)):
                    namesakes[folder].append((source, file))
        for folder, pairs in namesakes.items():
            if 2 * len(pairs) <= counts[folder]:
                continue
            source, file = pairs[0]
            old_origin = self._history.placement(source.id).checkout.partition("/")[0]
            new_origin = self._scope.checkout_of(file).partition("/")[0]
            if old_origin and new_origin:
                continue
            needed = counts[folder] // 2 + 1
            if new_origin and len(pairs) > 1 and self._are_versions(pairs, needed, False):
                yield folder, root
            elif _name(folder) == _name(root):
                if self._are_versions(pairs, needed, True):
                    yield folder, root
            elif self._scope.real_folder and self._are_versions(pairs, counts[folder], False):
                yield folder, root

    def _are_versions(
        self, pairs: Sequence[tuple[Source, Path]], count: int, may_differ: bool
    ) -> bool:
        self._history.records(*(source.id for source, _ in pairs))  # one request for all
        matches = (self._is_version(file, x, may_differ=may_differ) for x, file in pairs)
        return len(list(islice(filter(None, matches), count))) == count

    def _is_version(self, file: Path, source: Source, *, may_differ: bool) -> bool:
        """Whether the file has all the source's entries, or else most of them, perhaps edited."""
        records = [x for x in self._history.records(source.id) if x.state is State.CURRENT]
        rows = self._rows_of(file, source)
        contents = {row.content for row in rows}
        lost = [record for record in records if record.last.content not in contents]
        if not (lost and may_differ) or source.kind.has_links:
            return bool(records) and not lost
        dropped = []
        for record in lost[:SAMPLE_COUNT]:
            with suppress(NotFound, NotPermitted):  # just erased, or the agent may not read
                dropped.append(current_item(self._client, self._history.current_id(record.last.id)))
        had = {record.last.content for record in records}
        added = [row.item for row in rows if row.content not in had][: 10 * SAMPLE_COUNT]
        is_note = any(row.passages for row in rows)  # a table's rows are alike by their columns
        edits = dict(find_edits(dropped, added, Edits.DOCUMENT)) if is_note else {}
        if not dropped or fills_template([old for old in dropped if old not in edits], added):
            return False
        unmatched_share = 1 - len(edits) / len(dropped)
        return 2 * unmatched_share * len(lost) < len(records)


def _parent(path: str) -> str:
    return path.rpartition("/")[0]


def _name(path: str) -> str:
    return path.rpartition("/")[2]
