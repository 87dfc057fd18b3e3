"""Chooses the table entry of a repository.

A repository *has* a project only if it has the project's origin, or is the same git directory.
Anything weaker, such as a folder's name, a copied history or a reused path, lets it only *read*
that project's namespace (`Entry.read_names`). Sharing never takes memories from there.

Earlier releases reduced some URLs to another digest, and some different repositories to the same
one. The first repository that is opened with such a digest keeps that project, which
`Entry.current_origin` records. Any other repository only reads it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from hive.node.hosts.project_table import Entry, derived_name, merged
from hive.node.hosts.repositories import Repository, digest_of


class KnownProjects(NamedTuple):
    """A node's own and announced entries, and the state of their namespaces."""

    entries: Sequence[Entry]
    is_private: Callable[[Entry], bool]
    is_used: Callable[[str], bool]

    def identify(self, repository: Repository) -> tuple[Entry, list[Entry]]:
        """The repository's entry, and the entries that it replaces."""
        unclaimed = self._without_claimed_origins(repository)
        found = [entry for entry in self.entries if entry.is_for(unclaimed, self.is_private)]
        found += self._unlisted(unclaimed, found)
        entry = (self._merged(found) if found else self._new(repository)).at(repository)
        derived = derived_name(repository)
        entry = entry._replace(name=entry.name or self._unused_name(repository))
        if repository.origin:  # another node may have used the derived name
            other_names = sorted({*entry.other_names, derived} - {entry.name})
            entry = entry._replace(other_names=tuple(other_names))
        for other in self.entries:  # a clone keeps its switch if its origin changes
            if repository.clone in other.off_clones:
                entry = entry.with_switch_of(other)
            elif repository.clone in other.former_off_clones:
                entry = entry.with_off_periods(other.off_periods)
            if repository.clone in other.clones and other not in found:
                entry = self._after_origin_change(entry, other)
        return entry.turned_off(repository.clone) if entry.is_off else entry, found

    def _after_origin_change(self, entry: Entry, previous: Entry) -> Entry:
        """Notes where the clone's memories are, unless it has only returned to its old origin."""
        if entry.origin and previous.previous_origin == entry.origin:
            return entry
        is_used = self.is_used(previous.name) or not self.is_private(previous)
        origin = previous.origin if is_used else previous.previous_origin
        return entry._replace(previous_origin=origin or entry.previous_origin)

    def _without_claimed_origins(self, repository: Repository) -> Repository:
        claimed = {
            digest
            for entry in self.entries
            if entry.current_origin not in ("", repository.origin)
            for digest in (entry.origin, entry.current_origin)
        }
        free = tuple(digest for digest in repository.former_origins if digest not in claimed)
        released = "" if repository.released_origin in claimed else repository.released_origin
        return repository._replace(former_origins=free, released_origin=released)

    def _unlisted(self, repository: Repository, found: Sequence[Entry]) -> list[Entry]:
        """Its projects without an entry: release 0.6 saved none for a derived name."""
        listed = {name for entry in found for name in (entry.name, *entry.other_names)}
        digests = filter(None, dict.fromkeys((repository.origin, *repository.former_origins)))
        possible = (
            Entry(derived_name(repository._replace(origin=digest)), digest) for digest in digests
        )
        return [
            entry
            for entry in possible
            if entry.name not in listed and (self.is_used(entry.name) or not self.is_private(entry))
        ]

    def _merged(self, found: Sequence[Entry]) -> Entry:
        """Unless one was bound, a shared name is preferred, so that sharing continues."""
        ordered = sorted(found, key=lambda entry: not entry.current_origin)
        return merged(ordered, self.is_private)

    def _new(self, repository: Repository) -> Entry:
        """It reads the projects that it may continue, and is off if one of them is."""
        entry = Entry()
        for other in self.entries:
            if other.may_precede(repository):
                entry = entry.with_switch_of(other)
                if other.origin or self.is_private(other):
                    entry = entry.reading(other.name, *other.other_names, *other.read_names)
        return entry

    def _unused_name(self, repository: Repository) -> str:
        """Without birth times or commits, a reused folder derives its predecessor's name."""
        taken = {entry.name for entry in self.entries}
        while (name := derived_name(repository)) in taken and not repository.origin:
            repository = repository._replace(inode=digest_of(name))
        return name
