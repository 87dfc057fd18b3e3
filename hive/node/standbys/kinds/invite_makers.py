"""Chooses the one node that answers for a shared invite, so that it is not used at two.

That is its *maker*. While the maker is out of reach, the reachable standby with the lowest name
answers, if it has heard from the maker since it started. One that was off may have missed a use or
a cancellation, so it waits until the maker returns or is retired.

A maker is known by its name, which it keeps when it is restored or replaced.
"""

from __future__ import annotations

from collections.abc import Collection

from hive.errors import ResourceError, StateError
from hive.node.standbys.kinds.base import SharingNode
from hive.trust.identity.invite import ended_digest
from hive.wire.ids import peer_id


class InviteMakers:
    """In the arguments, an empty `maker` is this node."""

    def __init__(self, node: SharingNode) -> None:
        self._node = node

    def has_ended(self, secret: bytes) -> bool:
        """Whether any node of the organisation has cancelled or used up this invite."""
        return self._node.tokens.is_revoked(ended_digest(secret).hex())

    async def should_answer(self, maker: str, made_ms: int = 0) -> bool:
        """Raises `StateError` if it is this node's turn, but its copy may be out of date."""
        if not await self._has_turn(maker):
            return False
        try:
            self._node.tokens.require_undoubted("invite", made_ms)
        except ResourceError as error:
            raise StateError(str(error), hint="ask for a new invite") from None
        return True

    async def _has_turn(self, maker: str) -> bool:
        standbys = self._node.standbys
        if self._is_revoked():
            return False
        if maker in ("", self._node.own.name):
            await standbys.settled()
            return True
        unreached = await standbys.catch_up()
        members = standbys.members()
        reached = [member.name for member in members if member.name not in unreached]
        if not self._is_first(maker, reached):
            return False
        if any(member.name == maker and not standbys.has_heard_from(member) for member in members):
            raise StateError(
                f"the invite was made on {maker}, which {self._node.own.name} cannot reach",
                hint=f"start {maker}, or ask for a new invite",
            )
        return True

    def is_responsible(self, maker: str) -> bool:
        """An estimate of `should_answer` from the open links, which does not wait."""
        if self._is_revoked():
            return False
        node = self._node
        linked = [
            member.name
            for member in node.standbys.members()
            if node.network.is_connected(peer_id(member.identity, member.org))
        ]
        return maker in ("", node.own.name) or self._is_first(maker, linked)

    def _is_revoked(self) -> bool:
        """A retired standby may still run, but can no longer tell the others of a use."""
        node = self._node
        own = node.trust.chain_of(node.own.record)
        return own is not None and node.standbys.is_member and node.trust.is_locally_revoked(own)

    def _is_first(self, maker: str, reached: Collection[str]) -> bool:
        return maker not in reached and all(self._node.own.name <= name for name in reached)

    def was_lost_in_restore(self, maker: str, at_ms: int) -> bool:
        """Whether this node made it before losing its disk, which may have had its cancellation."""
        return maker == self._node.own.name and at_ms < self._node.projects.disk_lost_ms
