"""Which repositories have a project. It holds digests, but no path or URL."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from hive.node.projects.repositories import Repository, digest_of

_CLONE_COUNT_MAX: Final = 64
_HISTORY_COUNT_MAX: Final = 64


class Identity(NamedTuple):
    """`Repository` describes the fields that it also has."""

    origin: str = ""
    current_origin: str = ""
    """Set when the entry is next used, because `origin` may be a former digest."""
    aliases: tuple[str, ...] = ()
    """The `key` of each repository that the person has declared to be this project."""
    path: str = ""
    inode: str = ""
    history: str = ""
    lost_folder: str = ""
    """The digest of the folder's name, if the path from `mcp/projects.json` no longer exists."""
    clones: tuple[str, ...] = ()
    """The clones on this machine that were last seen with its origin."""
    clone_urls: tuple[str, ...] = ()
    """Their `clone_url`, which stays the same when an ssh alias takes another route."""
    previous_origin: str = ""
    """The `origin` of the project that one of its clones had before."""
    histories: tuple[str, ...] = ()
    """Without an origin: each `history` that it has had on any of the person's machines."""

    @property
    def is_remote(self) -> bool:
        """Whether it has no origin, and only another of the person's machines has its folder."""
        return not (self.origin or self.path)

    @property
    def for_standbys(self) -> Identity:
        """What identifies the repository, or a copy of it, on another machine."""
        if self.origin:
            return self.announced
        return Identity(aliases=self.aliases, histories=_histories_of(self))

    @property
    def key(self) -> str:
        """As `Repository.key`."""
        origin = self.current_origin or self.origin
        return origin or self.inode or digest_of(self.path + self.history)

    @property
    def announced(self) -> Identity:
        """Without what concerns only this machine."""
        return Identity(self.origin, self.current_origin, self.aliases)

    def at(self, repository: Repository) -> Identity:
        """After the repository has been opened."""
        clones = newest_clones(self.clones, [repository.clone])
        if repository.origin:
            is_kept = self.current_origin or repository.has_origin(self.origin)
            return Identity(
                origin=self.origin if is_kept else repository.origin,
                current_origin=self.current_origin or repository.origin,
                aliases=self.aliases,
                clones=clones,
                clone_urls=newest_clones(self.clone_urls, [repository.clone_url]),
                previous_origin=self.previous_origin,
            )
        if self.origin:  # the clone's was removed, so it is known by an alias
            return self._replace(clones=clones)
        return self._replace(
            path=repository.path,
            inode=repository.inode,
            history=repository.history,
            lost_folder="",
            histories=_histories_of(self, Identity(history=repository.history)),
        )

    def including(self, other: Identity) -> Identity:
        """With the aliases and clones from another record of the same project."""
        return self._replace(
            aliases=tuple(sorted({*self.aliases, *other.aliases})),
            clones=newest_clones(self.clones, other.clones),
            clone_urls=newest_clones(self.clone_urls, other.clone_urls),
            previous_origin=max(self.previous_origin, other.previous_origin),
            histories=() if self.origin else _histories_of(self, other),
        )

    def continued_by(self, new: Identity) -> Identity:
        """The identity that both have from now on."""
        main = self._replace(current_origin=self.key) if self.origin else new
        return (
            main.including(self)
            .including(new)
            ._replace(
                aliases=tuple(sorted({*self.aliases, *new.aliases, self.key, new.key} - {""})),
                previous_origin=self.previous_origin,
            )
        )

    def precedes(self, new: Identity) -> bool:
        """Whether a clone has changed its origin from this one to the other."""
        return bool(new.previous_origin) and new.previous_origin in (self.origin, *self.aliases)

    def may_precede(self, repository: Repository) -> bool:
        """Whether the repository was once taken for this one, as after a move to another disk."""
        if self.origin:
            return repository.has_origin(self.origin)
        if self.history:
            return self.history == repository.history
        return self.path == repository.path and not repository.origin


def _histories_of(*identities: Identity) -> tuple[str, ...]:
    known = {digest for one in identities for digest in (one.history, *one.histories) if digest}
    return tuple(sorted(known))[:_HISTORY_COUNT_MAX]


def newest_clones(*lists: Sequence[str]) -> tuple[str, ...]:
    distinct = dict.fromkeys(clone for clones in lists for clone in clones)
    return tuple(distinct)[-_CLONE_COUNT_MAX:]
