"""Elects a group's representatives by rendezvous hashing (Thaler and Ravishankar 1998).

Nodes that see the same live members elect the same ones without exchanging messages, and a
departure changes only one seat. An organisation could generate ids until they rank first, so it
gets a second seat only if there are fewer organisations than seats.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from functools import lru_cache

from hive.wire.ids import Inception, PeerId

RANKS_KEPT = 65_536
"""Ranks cached across all scopes, about 250 B each, so that an election only has to sort."""


@lru_cache(maxsize=RANKS_KEPT)
def rank(scope: str, peer: PeerId) -> bytes:
    """The peer's sort key in the elections of `scope`. The lowest wins."""
    return hashlib.sha256(f"hive/election/{scope}".encode() + b"\0" + peer).digest()


def elect(
    scope: str, candidates: Iterable[tuple[PeerId, Inception]], seats: int
) -> tuple[PeerId, ...]:
    """Fills `seats` with each organisation's best peer, then the best others; sorted by rank."""
    order = sorted(candidates, key=lambda candidate: rank(scope, candidate[0]))
    firsts: dict[Inception, PeerId] = {}
    for peer, org in order:
        firsts.setdefault(org, peer)
    chosen = list(firsts.values())[:seats]
    chosen += [peer for peer, _ in order if peer not in chosen][: seats - len(chosen)]
    return tuple(sorted(chosen, key=lambda peer: rank(scope, peer)))
