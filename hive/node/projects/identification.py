"""Chooses the table entry of a repository.

A repository *has* a project only if it has the project's origin, or is the same git directory.
Anything weaker, such as a folder's name, a copied history or a reused path, lets it only *read*
that project's namespace (`Sharing.read_names`). Sharing never takes memories from there.
Such a repository is also off if that project is, on this machine or on another of the person's.

A stored entry may have a *former* digest of its URL, which several repositories can share. The
first repository that is opened with such a digest keeps that project, which
`Identity.current_origin` records. Any other repository only reads it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from hive.memory.sharing import Sharing
from hive.node.projects.identity import Identity
from hive.node.projects.project_table import ProjectEntry, derived_name, merged
from hive.node.projects.repositories import Repository, digest_of


class KnownProjects(NamedTuple):
    """A node's own and announced entries, and the state of their namespaces."""

    entries: Sequence[ProjectEntry]
    is_private: Callable[[Sharing], bool]
    is_used: Callable[[str], bool]
    is_restored: bool = False
    """Whether the entries come from a backup, which may be another machine's."""

    def identify(self, repository: Repository) -> tuple[ProjectEntry, list[ProjectEntry]]:
        """The repository's entry, and the entries that it replaces."""
        repository = self._on_known_route(repository)
        found = self._entries_for(self._without_claimed_origins(repository))
        sharing, identity, switch = self._merged(found) if found else self._new(repository)
        identity = identity.at(repository)
        sharing = sharing._replace(name=sharing.name or self._unused_name(repository))
        if repository.origin:  # another node may have used the derived name
            sharing = sharing.with_names(derived_name(repository))
        for other in self.entries:  # a clone keeps its switch if its origin changes
            if repository.clone in other.switch.off_clones:
                switch = switch.with_times_of(other.switch)
            elif repository.clone in other.switch.former_off_clones:
                switch = switch.with_off_periods(other.switch.off_periods)
            if repository.clone in other.identity.clones and other not in found:
                identity = self._after_origin_change(identity, other)
        for original in self._originals_elsewhere(repository, found):
            switch = switch.inheriting(original.switch)
            sharing = sharing.reading(*self._readable_names(original))
        if switch.is_off:
            switch = switch.turned_off(repository.clone)
        return ProjectEntry(sharing, identity, switch), found

    def _originals_elsewhere(
        self, repository: Repository, found: Sequence[ProjectEntry]
    ) -> list[ProjectEntry]:
        """The projects without an origin from whose machines the folder may have been copied.

        A standby's entry can arrive after the copy was first opened, so it is tested every time.
        """
        folder = "" if repository.origin else repository.folder
        return [
            entry
            for entry in self.entries
            if entry.identity.is_remote or (self.is_restored and not found)
            if entry.name and entry not in found
            if entry.may_be_original_of(repository.history, folder)
        ]

    def _readable_names(self, original: ProjectEntry) -> tuple[str, ...]:
        """What a repository reads of a project that it may continue."""
        old = original.sharing
        if original.identity.origin or self.is_private(old):
            return old.name, *old.other_names, *old.read_names
        return ()

    def _on_known_route(self, repository: Repository) -> Repository:
        """A clone whose URL is unchanged keeps its origin, wherever an ssh alias leads today."""
        clone_url = repository.clone_url
        for known in (entry.identity for entry in self.entries):
            is_unchanged = repository.clone in known.clones and clone_url in known.clone_urls
            if is_unchanged and repository.origin not in (known.origin, known.key, *known.aliases):
                written = repository.written_origin or repository.origin
                return repository._replace(
                    origin=known.key, written_origin=written, former_origins=()
                )
        return repository

    def _entries_for(self, repository: Repository) -> list[ProjectEntry]:
        """They include those of machines that know the project only by another of its origins."""
        found = [entry for entry in self.entries if entry.is_for(repository, self.is_private)]
        if aliases := {key for entry in found for key in entry.identity.aliases}:
            others = [entry for entry in self.entries if entry not in found]
            found += [entry for entry in others if entry.identity.key in aliases]
        return found + self._unlisted(repository, found)

    def _after_origin_change(self, identity: Identity, previous: ProjectEntry) -> Identity:
        """Notes where the clone's memories are, unless it has only returned to its old origin."""
        if identity.precedes(previous.identity):
            return identity
        is_used = self._has_begun(previous.sharing)
        origin = previous.identity.origin if is_used else previous.identity.previous_origin
        return identity._replace(previous_origin=origin or identity.previous_origin)

    def _has_begun(self, sharing: Sharing) -> bool:
        return self.is_used(sharing.name) or not self.is_private(sharing)

    def _without_claimed_origins(self, repository: Repository) -> Repository:
        claimed = {
            digest
            for known in (entry.identity for entry in self.entries)
            if known.current_origin not in ("", repository.origin)
            for digest in (known.origin, known.current_origin)
        }
        free = tuple(digest for digest in repository.former_origins if digest not in claimed)
        released = "" if repository.released_origin in claimed else repository.released_origin
        return repository._replace(former_origins=free, released_origin=released)

    def _unlisted(
        self, repository: Repository, found: Sequence[ProjectEntry]
    ) -> list[ProjectEntry]:
        """Its projects without an entry: a table may have none for a derived name."""
        listed = {name for entry in found for name in (entry.name, *entry.sharing.other_names)}
        digests = filter(None, dict.fromkeys((repository.origin, *repository.former_origins)))
        possible = (
            ProjectEntry(
                Sharing(derived_name(repository._replace(origin=digest))), Identity(digest)
            )
            for digest in digests
        )
        return [
            entry
            for entry in possible
            if entry.name not in listed and self._has_begun(entry.sharing)
        ]

    def _merged(self, found: Sequence[ProjectEntry]) -> ProjectEntry:
        """Unless one was bound, a shared name is preferred, so that sharing continues."""
        ordered = sorted(found, key=lambda entry: not entry.identity.current_origin)
        return merged(ordered, self.is_private)

    def _new(self, repository: Repository) -> ProjectEntry:
        """It reads the projects that it may continue, and is off if one of them is."""
        sharing, identity, switch = ProjectEntry()
        for other in self.entries:
            if other.identity.may_precede(repository):
                switch = switch.with_times_of(other.switch)
                sharing = sharing.reading(*self._readable_names(other))
        return ProjectEntry(sharing, identity, switch)

    def _unused_name(self, repository: Repository) -> str:
        """Without birth times or commits, a reused folder derives its predecessor's name."""
        taken = {
            name for entry in self.entries for name in (entry.name, *entry.sharing.merged_names)
        }
        while (name := derived_name(repository)) in taken and not repository.origin:
            repository = repository._replace(inode=digest_of(name))
        return name
