"""Remembers roots that differ although a full comparison found nothing to exchange."""

from __future__ import annotations

from typing import TypeAlias

from hive.protocol.reconciliation.session import Session
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import Digest, PeerId

_Roots: TypeAlias = tuple[Digest, Digest]
"""This node's root and the peer's."""


class Settled:
    """For each peer, a pair of roots that need not be compared again, and until when.

    A session that reaches `session_namespaces_max` leaves namespaces for the next one. The
    comparison is complete only if both roots stayed the same across all of those sessions.
    """

    def __init__(self, config: ReconciliationConfig) -> None:
        self._config = config
        self._until: dict[PeerId, tuple[_Roots, MonotonicUs]] = {}
        self._unfinished: dict[PeerId, _Roots | None] = {}

    def forget(self, peer: PeerId) -> None:
        """Drops all state for a peer that disconnected."""
        self.invalidate(peer)
        self._unfinished.pop(peer, None)

    def invalidate(self, peer: PeerId) -> None:
        """Allows a new comparison, after the peer was sent deltas or a session was requested."""
        self._until.pop(peer, None)

    def compared(self, session: Session, own_root: Digest, now_us: MonotonicUs) -> None:
        """Records the end of a session as the responder. `own_root` is the current root."""
        peer, roots = session.peer, (session.own_root, session.their_root)
        began_with = self._unfinished.pop(peer, roots)
        is_still = session.found == 0 and own_root == session.own_root and began_with == roots
        is_still &= not session.has_refused  # a new policy can allow it, and change neither root
        if len(session.namespaces) >= self._config.session_namespaces_max:
            self._unfinished[peer] = roots if is_still else None
        elif is_still:
            self._until[peer] = (roots, MonotonicUs(now_us + self._config.settled_us))

    def holds(self, peer: PeerId, own: Digest, theirs: Digest, now_us: MonotonicUs) -> bool:
        """Whether these roots are known to differ with nothing to exchange."""
        known = self._until.get(peer)
        return known is not None and known[0] == (own, theirs) and now_us < known[1]
