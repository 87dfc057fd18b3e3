"""Exchanges sets of digests among all nodes of an organisation.

A digest records that something has ended, such as a token or an erased passage. A node that was
offline, restored or reverted gets what it lacks from any other node, even from a plain writer.

- A set only grows, and a digest grants nothing. So every unrevoked node of the organisation may
  read and add rows. Each kind checks the shape and the number of the rows that it takes.
- The channel admits no node of another organisation.
- A node forwards the rows that are new to it, so the links need not form a full mesh.
- Revoked credentials come first, and have a comparison of their own.
- Optional kinds come last. A node that lacks them refuses their messages, and is then sent none.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from typing import Final

import trio

from hive.errors import HiveError, NotPermitted
from hive.node.facades.all import Facades
from hive.node.reporting.logs import Log
from hive.node.standbys.channel import Admit, Channel, Session
from hive.node.standbys.exchange import Exchange
from hive.node.standbys.messages import Compare, Differences, Rows
from hive.node.standbys.remote import Remote
from hive.node.standbys.replica import Ask, Replica
from hive.node.standbys.revoked_tokens import RevokedHashes
from hive.trust.identity.clones import source_revocation, sources_of
from hive.trust.identity.standbys import has_standby_mark, is_full_standby
from hive.trust.records import NodeRecord
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, PeerId, RecordId

PULL_INTERVAL_S: Final = 600
"""For a node that holds none of this node's tokens. A new link or a failure causes a pull too."""
WAIT_S: Final = 2
"""How long a call waits for such a node."""
VISIT_S: Final = 60
"""How long a node without a link stays a member after it has shown a difference."""


class DigestReplica(Replica):
    def __init__(
        self,
        facades: Facades,
        revoked: RevokedHashes,
        admit: Admit,
        log: Log,
        *,
        on_new_rows: Callable[[str, Sequence[bytes]], None],
        on_pulled: Callable[[Chain], None],
    ) -> None:
        super().__init__(facades, admit, log)
        self._revoked = revoked
        self.kinds[revoked.name] = revoked
        self._on_new_rows = on_new_rows
        self._on_pulled = on_pulled
        self._without_optional: set[bytes] = set()
        """The nodes that refused an optional kind in the last pull."""

    def is_known_to(self, peer: Chain, kind: str) -> bool:
        return not (self.kinds[kind].is_optional and peer.identity in self._without_optional)

    def may_be_unknown(self, kind: str) -> bool:
        """`is_known_to` keeps such pushes from being sent."""
        return False

    def require_peer(self, peer: Chain) -> None:
        """The channel admits only unrevoked nodes of the organisation, and all may take part."""
        trust = self._facades.trust
        record = _node_record(trust, peer.leaf)
        if record is None or source_revocation(trust, record):
            raise NotPermitted(f"{peer.name} is a clone of a revoked node")

    async def pull(self, peer: Chain, ask: Ask) -> bool:
        """Compares one kind at a time, so that revocations do not wait for the other kinds."""
        for name, kind in self.kinds.items():
            try:
                await self._pull_kinds(peer, ask, [name])
            except HiveError:
                if not kind.is_optional:
                    raise
                # A refusal looks like a lost link. If the link is lost, this raises too.
                await self._pull_kinds(peer, ask, [RevokedHashes.name])
                self._without_optional.add(peer.identity)
                break
        else:
            self._without_optional.discard(peer.identity)
        if RevokedHashes.name not in self.errors:
            self._on_pulled(peer)
        return not self.errors

    async def merge(self, peer: Chain, page: Rows) -> bool:
        self.require_peer(peer)
        keys = [key for key, _, _ in page.rows]
        if page.kind == RevokedHashes.name:  # without the lock; the table forwards the new ones
            is_trusted = is_full_standby(self._facades.trust, peer.org, peer.identity)
            return await self._revoked.take(keys, is_trusted=is_trusted)
        if (kind := self.kinds.get(page.kind)) is None:
            return False
        before = [kind.read(key) for key in keys]
        is_stored = await super().merge(peer, page)
        if new := [key for key, row in zip(keys, before, strict=True) if kind.read(key) != row]:
            self._on_new_rows(kind.name, new)
        return is_stored


class DigestExchange(Exchange):
    """Available as `node.standbys.digests`. `standbys` lists the other marked nodes."""

    def __init__(
        self,
        facades: Facades,
        channel: Channel,
        revoked: RevokedHashes,
        standbys: Callable[[], list[Chain]],
        routes_to: Callable[[PeerId], Sequence[str]],
        admit: Admit,
        log: Log,
        on_informed: Callable[[Chain], None],
    ) -> None:
        """`on_informed` is called after each pull of the revoked credentials from another node."""
        replica = DigestReplica(
            facades, revoked, admit, log, on_new_rows=self.changed, on_pulled=on_informed
        )
        super().__init__(facades, channel, replica, routes_to, log)
        self._standbys = standbys
        self._included: set[bytes] = set()
        self._issuer: bytes | None = None
        self._visitors: dict[bytes, float] = {}
        """The nodes without a link that have shown a difference, and until when they count."""
        self._link_count = 0
        self.token_holders: dict[bytes, Chain] = {}
        """The members that may hold this node's tokens, as of the last call of `members`."""

    # Members.

    def include(self, node: bytes) -> None:
        """Adds a node of the organisation whose record does not show that it has these tokens."""
        if node not in self._included:
            self._included.add(node)
            self._follow_members()

    def follow_issuer(self, node: bytes) -> None:
        """Names the node to use while no other has a link, as when both are behind NATs."""
        self._issuer = node
        self._follow_members()

    def members(self) -> list[Chain]:
        """The standbys, and the linked nodes of the organisation."""
        trust = self._facades.trust
        own = self._facades.own
        network = self._facades.network
        holders = {bytes(chain.identity): chain for chain in self._standbys()}
        contacts = filter(None, map(network.contact, network.linked_peers()))
        linked = [contact.chain.identity for contact in contacts if contact.chain.org == own.org]
        others = []
        for chain in self._unrevoked(linked):
            if chain.identity in self._included or _may_hold_same_tokens(
                trust, own.record, chain.leaf
            ):
                holders.setdefault(chain.identity, chain)
            else:
                others.append(chain)
        if self._issuer and not (holders or others):
            others += self._unrevoked([self._issuer])
        if self._visitors:
            now_s = trio.current_time()
            self._visitors = {
                node: end_s for node, end_s in self._visitors.items() if now_s < end_s
            }
            others += self._unrevoked(self._visitors)
        self.token_holders = holders
        return list(({chain.identity: chain for chain in others} | holders).values())

    def _unrevoked(self, nodes: Collection[bytes]) -> list[Chain]:
        trust = self._facades.trust
        chains = filter(None, (trust.node_chain(Inception(node)) for node in nodes))
        return [chain for chain in chains if not trust.is_locally_revoked(chain)]

    def links_opened(self, peers: Collection[PeerId]) -> None:
        super().links_opened(peers)
        self._follow_members()

    def _new_remote(self, chain: Chain) -> Remote:
        remote = super()._new_remote(chain)
        if chain.identity not in self.token_holders:
            remote.pull_interval_s = PULL_INTERVAL_S
        if not self.has_heard_from_any():
            remote.expect_news()
        return remote

    async def answer_compare(self, session: Session, request: Compare) -> Differences:
        peer = session.peer
        reply = await super().answer_compare(session, request)
        if reply.kinds and peer.identity not in self._remotes:
            self._visitors[peer.identity] = trio.current_time() + VISIT_S
            self._follow_members()
        return reply

    # Waiting.

    def resumed(self) -> None:
        self._follow_members()
        super().resumed()

    def holder_remotes(self) -> list[Remote]:
        return list(filter(None, map(self._remotes.get, self.token_holders)))

    def has_heard_from_any(self) -> bool:
        """Whether a pull has completed since this node last started or was suspended."""
        return any(remote.has_pulled for remote in self._remotes.values())

    async def settled(self) -> None:
        """Waits for the token holders, and for other members only until one has answered.

        Otherwise every laptop that connects would delay the calls of this node.
        """
        for remote in self.holder_remotes():
            await remote.settled()
        if self.has_heard_from_any():
            return
        if self._link_count != self._facades.network.connected_count:  # sooner than `links_opened`
            self._link_count = self._facades.network.connected_count
            self._follow_members()
        for remote in list(self._remotes.values()):
            if not self.has_heard_from_any():
                await remote.settled()

    def _patience_s(self, remote: Remote) -> float:
        is_holder = remote.chain.identity in self.token_holders
        return min(super()._patience_s(remote), math.inf if is_holder else WAIT_S)


def _may_hold_same_tokens(trust: TrustState, own: RecordId, other: RecordId) -> bool:
    """Of two node records of one organisation.

    A clone has the tokens of its source. It may also have those of the standbys without being
    marked, because it can have been restored from a time before it became one.
    """
    ours = _node_record(trust, own)
    theirs = _node_record(trust, other)
    if ours is None or theirs is None:
        return False
    is_related = not _lineage(ours).isdisjoint(_lineage(theirs))
    return is_related or (_may_have_shared_tokens(ours) and _may_have_shared_tokens(theirs))


def _node_record(trust: TrustState, id: RecordId) -> NodeRecord | None:
    signed = trust.recalled(id)
    return signed.record if signed and isinstance(signed.record, NodeRecord) else None


def _lineage(record: NodeRecord) -> set[bytes]:
    return {record.inception, *(source.inception for source in sources_of(record))}


def _may_have_shared_tokens(record: NodeRecord) -> bool:
    return has_standby_mark(record.capabilities) or bool(sources_of(record))
