"""Tracks the log positions that proven forks exclude (P5).

Every peer serves a forked log only below the fork, whichever branch arrived first. The exclusion
covers key generations up to the one that signed the fork. The author's other logs remain, but no
node admits new writes for it. A withdrawal by the writer node lifts all this (see `withdrawn`).

Only proofs that exclude more positions are kept, with a limit per author and organisation, because
a hostile author can sign any number of forks.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.memory.proofs.fork import ForkProof
from hive.protocol.state.withdrawn import WithdrawnBranches
from hive.wire.ids import Digest, Inception

PROOFS_OF_AUTHOR_MAX: Final = 1_024
PROOFS_OF_ORG_MAX: Final = 4_096
"""About 2 kB each on disk. A hostile organisation can create any number of authors."""

NOWHERE: Final = 2**64
"""A position beyond the end of every log."""


class Quarantine:
    """Fork proofs by log and by author. `version` increases whenever they change."""

    def __init__(self) -> None:
        self._chains: dict[Digest, dict[int, int]] = {}
        self._authors: dict[Inception, int] = {}
        self._proofs: dict[Digest, tuple[ForkProof, int, bytes]] = {}
        self._counts: dict[bytes, int] = {}
        self.version = 0
        self.withdrawn = WithdrawnBranches()

    def is_news(self, proof: ForkProof, generation: int, org: bytes) -> bool:
        """Whether the proof, if valid, would exclude more positions and is within the limits.

        `org` is the author's organisation.
        """
        if self._counts.get(proof.first.header.author, 0) >= PROOFS_OF_AUTHOR_MAX:
            return False
        if self._counts.get(org, 0) >= PROOFS_OF_ORG_MAX:
            return False
        lowest = self._chains.get(proof.chain, {}).get(generation)
        return lowest is None or proof.sequence < lowest

    def add(self, proof: ForkProof, generation: int, org: bytes) -> bool:
        """Adds a verified proof. Returns False if `is_news` rejects it."""
        if not self.is_news(proof, generation, org):
            return False
        author = Inception(proof.first.header.author)
        self._proofs[proof.id] = proof, generation, org
        for account in (author, org):
            self._counts[account] = self._counts.get(account, 0) + 1
        self._chains.setdefault(proof.chain, {})[generation] = proof.sequence
        self._authors[author] = max(generation, self._authors.get(author, 0))
        self.version += 1
        return True

    def lift(self, is_void: Callable[[ForkProof], bool]) -> None:
        """Removes the proofs that have become void, and the exclusions that depend on them."""
        kept = [each for each in self._proofs.values() if not is_void(each[0])]
        if len(kept) == len(self._proofs):
            return
        for table in (self._chains, self._authors, self._proofs, self._counts):
            table.clear()
        self.version += 1
        for each in kept:
            self.add(*each)

    def knows(self, proof: Digest) -> bool:
        """Whether the proof with this id is kept."""
        return proof in self._proofs

    def excludes(self, chain: Digest, sequence: int, generation: int) -> bool:
        """Whether this position is at or after a fork that applies to this key generation."""
        return chain in self._chains and sequence >= self.begins(chain, generation)

    def begins(self, chain: Digest, generation: int) -> int:
        """The first position excluded for a key generation, or `NOWHERE`."""
        forked = self._chains.get(chain, {})
        return min([at for upto, at in forked.items() if generation <= upto], default=NOWHERE)

    def has_author(self, author: Inception, generation: int) -> bool:
        """Whether this generation of the author, or a later one, signed a fork."""
        forked = self._authors.get(author)
        return forked is not None and generation <= forked

    def authors(self) -> tuple[Inception, ...]:
        """Every author with a proven fork, sorted."""
        return tuple(sorted(self._authors))

    def proofs(self) -> tuple[ForkProof, ...]:
        """Every kept proof, sorted by id."""
        return tuple(self._proofs[key][0] for key in sorted(self._proofs))
