"""Finds the namespace that has each file's source, and chooses one for a new file.

Without a named namespace, a source stays where it is: in the home's namespace, or in one of the
projects that the home's history lists. A new file goes to the private namespace of its repository's
project, and outside a repository to the home's.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Sequence, Set
from contextlib import suppress
from pathlib import Path

from hive.errors import LocalError, NotPermitted, StateError
from hive.importers import files
from hive.importers.digests import link_mark
from hive.importers.earlier import Marks, target_of
from hive.importers.model import Caller, Document, Options, Reading, Rules, real_path, typed_path
from hive.importers.rows.changes import Changes
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import link_row, text_rows
from hive.importers.rows.locating.moves import MoveFinder
from hive.importers.rows.locating.renames import file_id
from hive.importers.rows.locating.sources import Sources
from hive.importers.rows.pieces import possible_rows
from hive.importers.rows.planning import Row, State
from hive.importers.scope import Scope
from hive.memory.projects import Project
from hive.memory.sharing import PRIVATE_SUFFIX
from hive.node.projects.git import UnreadableRepository
from hive.node.projects.repositories import Repository
from hive.store.import_history import hash_path


class Destination:
    """A namespace's history before the import. `moves` is as in `Scope`."""

    def __init__(
        self, client: Caller, marks: Marks, scope: Scope, namespace: str | None, agent: str | None
    ) -> None:
        found = client.call("destination", namespace=namespace, agent=agent, confirmed=True)
        self.namespace: str = found["namespace"]
        self.is_shared_project = bool(found.get("is_shared") and "project_namespaces" in found)
        self.history = History(client, found)
        self.target = target_of(found, self.history, marks)
        self.moves: dict[str, str] = {}
        self.sources = Sources(self.history, self.target, scope)

    def reading_of(self, source: Source) -> Reading:
        return self.history.readings.get(source.id, Reading(Rules.LEGACY))


class Destinations:
    """`paths` are the files of the import. `location_of` is empty without a source name.

    `graphs` are the files of links, which are read before their sources are known. `is_moved` asks
    whether a folder continues a missing one that it resembles.
    """

    def __init__(
        self,
        client: Caller,
        marks: Marks,
        scope: Scope,
        paths: Collection[Path],
        *,
        namespace: str | None,
        agent: str | None,
        is_moved: Callable[[], bool],
        location_of: Callable[[Path], str] = lambda file: "",
        encoding: str | None = None,
        graphs: Sequence[Document] = (),
    ) -> None:
        self.client = client
        self._marks = marks
        self.scope = scope
        self._agent = agent
        self._is_moved = is_moved
        self._is_named = bool(namespace)
        self.location_of = location_of
        self._encoding = encoding
        self._graphs = {document.path: document for document in graphs}
        self._projects: dict[Repository, Destination] = {}
        self._trials: dict[str, Changes] = {}
        self._found: dict[Path, tuple[Destination, Source]] = {}
        self.default = Destination(client, marks, scope, namespace, agent)
        self.all = {self.default.namespace: self.default}
        for name in () if namespace else self.default.history.projects:
            with suppress(NotPermitted):  # another agent has imported there
                self._open(f"{self.default.namespace}/{name}")
        new = [path for path in paths if not self.find(path)]
        for path in new:
            with suppress(UnreadableRepository):  # `route` raises it if the file is still new
                self._for_new_file(path)
        for destination in self.all.values():
            if destination.sources.own and (new := [x for x in new if not self.find(x)]):
                self._follow_moves(destination, new, set(paths).difference(new))

    def _open(self, namespace: str) -> Destination:
        if namespace not in self.all:
            arguments = self.client, self._marks, self.scope, namespace, self._agent
            self.all[namespace] = Destination(*arguments)
        return self.all[namespace]

    def find(self, path: Path) -> tuple[Destination, Source] | None:
        """The source that a file has, and where."""
        kind = Kind.LINKS if self.scope.has_only_links else Kind.TEXTS
        for destination in self.all.values():
            if path not in self._found and destination.sources.own:
                document = Document(path, "", named_location=self.location_of(path))
                if source := destination.sources.known(kind, document):
                    self._found[path] = destination, source
        return self._found.get(path)

    def follows_ignored(self, path: Path) -> bool:
        """Whether a file that git ignores is read all the same, because it is stored already.

        It is not if an import of this folder stored it, at a time when git did not ignore it.
        """
        if not (found := self.find(path)):
            return False
        at, source = found
        depth = self.scope.depth_of(hash_path(self.location_of(path) or typed_path(path)))
        if at.history.placement(source.id).ignore_depth == depth:
            return False
        return any(record.state is State.CURRENT for record in at.history.records(source.id))

    def _follow_moves(self, at: Destination, new: Sequence[Path], others: Set[Path]) -> None:
        def rows_of(path: Path, source: Source) -> list[Row]:
            if source.kind.has_links:
                return list(map(link_row, self._graphs[path].links if path in self._graphs else ()))
            with suppress(LocalError):  # then it is not the file that was imported
                document = files.read(path, path.name, self._encoding, at.reading_of(source))
                return possible_rows(document, text_rows(document, ())[0])
            return []

        by_path = {hash_path(real_path(path)): path for path in new}
        taken = (hash_path(real_path(path)) for path in others)
        finder = MoveFinder(
            self.client, at.history, at.sources, self.scope, by_path, taken, rows_of
        )
        if moves := finder.moves(self._is_moved):
            at.moves = moves
            at.sources = Sources(at.history, at.target, self.scope.with_moves(moves))

    def _for_new_file(self, path: Path) -> Destination:
        repository = None if self._is_named else self.scope.checkouts.repository_of(path)
        if repository is None:
            return self.default
        if isinstance(repository, UnreadableRepository):
            raise repository
        if repository not in self._projects:
            self._projects[repository] = self._open(self._private_namespace(repository))
        return self._projects[repository]

    def _private_namespace(self, repository: Repository) -> str:
        """The project's own namespace, unless that is shared and another of its names is not."""
        view = self.client.call("project", repository=repository.as_argument(), agent=self._agent)
        project = Project.from_result(view)
        names = project.name, *project.other_names, project.name + PRIVATE_SUFFIX
        namespaces = [f"{project.personal}/{name}" for name in names]
        for namespace in namespaces:
            found = self.client.call("destination", namespace=namespace, agent=self._agent)
            if not (found.get("is_shared") or project.is_closed(namespace)):
                return namespace
        return namespaces[0]

    def route(
        self, documents: Sequence[Document], scope: Scope, key: Sequence[str]
    ) -> dict[str, list[Document]]:
        """The documents of each namespace. It includes those that only have deleted files."""
        routed: dict[str, list[Document]] = defaultdict(list)
        for document in documents:
            found = self.find(document.path)
            is_alone = len(documents) == 1
            at = found[0] if found else self._choose(document, scope, key, is_alone=is_alone)
            routed[at.namespace].append(document)
        for at in self.all.values():
            sources = Sources(at.history, at.target, scope.with_moves(at.moves))
            if at.moves or any(sources.vanished()):
                routed.setdefault(at.namespace, [])
        return dict(routed)

    def _choose(
        self, document: Document, scope: Scope, key: Sequence[str], *, is_alone: bool
    ) -> Destination:
        """For a file at a new path, which may have been renamed."""
        try:
            own = self._for_new_file(document.path)
        except UnreadableRepository as error:
            raise StateError(
                f"the project of {document.path} is unknown: {error}",
                hint=f"name a namespace with --namespace, or {error.hint}",
            ) from None
        for at in self.all.values():
            if at is own:
                continue
            if _has_marks(at, document):
                return at
            if source := self._continued(at, document, scope.with_moves(at.moves), key):
                # Equal content alone does not count: many repositories have the same licence.
                is_same_file = at.history.file_ids.get(source.id) == file_id(document.path)
                is_renamed = is_same_file or source.id in at.moves or scope.covers(source.location)
                is_on_standby = source.id not in at.sources.own
                if is_renamed or is_on_standby or (is_alone and at is self.default):
                    return at
        return own

    def _continued(
        self, at: Destination, document: Document, scope: Scope, key: Sequence[str]
    ) -> Source | None:
        """The source that an import into this namespace would continue with the document."""
        if not at.history.sources:
            return None
        if at.namespace not in self._trials:
            changes = Changes(self.client, at.history, at.target, Options(key=key), scope)
            self._trials[at.namespace] = changes
        changes = self._trials[at.namespace]
        changes.all.clear()
        changes.add(document)
        return next(filter(None, (at.history.sources.get(x.source.id) for x in changes.all)), None)

    def note_projects(self, namespaces: Collection[str]) -> None:
        """Lists in the home's history the projects among these, so that later imports find them."""
        for at in self._projects.values():
            if at.namespace in namespaces:
                self.default.history.note_project(at.namespace.rpartition("/")[2])
        self.default.history.save()


def _has_marks(at: Destination, document: Document) -> bool:
    """Whether an old history (`hive.importers.earlier`) lists entries of the file."""
    earlier = at.target.earlier
    if not earlier.exists:
        return False
    has_link = any(earlier.has_statement(link, link_mark) for link in document.links)
    return has_link or any(map(earlier.has_item, document.items))
