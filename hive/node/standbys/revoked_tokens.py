"""Sends the hashes of revoked tokens to every node that may hold those tokens.

Full standbys share tokens only while both are under the current issuer key. A node that has lost
that status, for example by a restore, still has its tokens. So does the clone of any node, and a
writer whose retirement was interrupted. The hash of a revoked token grants nothing, so these nodes
take part in this exchange too. It has its own sessions and tasks, so a revocation does not wait for
other state, or for a disk.

A peer that is not a full standby can revoke only tokens that this node holds. It needs their full
hashes for that, which it has only if it has held them too.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Final

import trio

from hive.errors import HiveError, NotPermitted, ResourceError
from hive.node.credentials.tokens import TokenTable
from hive.node.facades.all import Facades
from hive.node.reporting.logs import Log
from hive.node.standbys.channel import Admit, Channel, Session
from hive.node.standbys.exchange import Exchange
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.messages import Compare, Differences, Rows
from hive.node.standbys.replica import Replica
from hive.trust.identity.clones import source_revocation, sources_of
from hive.trust.identity.standbys import has_standby_mark, is_full_standby, is_marked
from hive.trust.records import NodeRecord
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import PeerId, RecordId

TOKENS_KIND: Final = "tokens"
"""The kind in which full standbys share all tokens, both valid and revoked."""
SAVE_WAIT_S: Final = 2
"""How long a merge waits for the disk. It is below the deadline of the peer's request."""


class RevokedHashes(Kind):
    """A row is the hash of a revoked token."""

    name = "revoked-tokens"

    def __init__(self, table: TokenTable) -> None:
        self._table = table

    def rows(self) -> Iterator[Row]:
        return (Row(bytes.fromhex(sha256), b"") for sha256 in self._table.revoked())

    def read(self, key: bytes) -> Row | None:
        return Row(key, b"") if self._table.is_revoked(key.hex()) else None

    async def merge(self, rows: Sequence[Row]) -> None:
        await self._table.revoke([row.key.hex() for row in rows])


class RevocationReplica(Replica):
    def __init__(self, facades: Facades, table: TokenTable, admit: Admit, log: Log) -> None:
        super().__init__(facades, admit, log)
        self._table = table
        self.kinds[RevokedHashes.name] = RevokedHashes(table)

    def require_peer(self, peer: Chain) -> None:
        """The channel admits only unrevoked nodes of the organisation, and all of them may read."""
        trust = self._facades.trust
        record = _node_record(trust, peer.leaf)
        if record is None or source_revocation(trust, record):
            raise NotPermitted(f"{peer.name} is a clone of a revoked node")

    async def merge(self, peer: Chain, page: Rows) -> bool:
        """Takes no lock and leaves the write to the table, so a hung disk holds up no later one."""
        self.require_peer(peer)
        trust = self._facades.trust
        own = self._facades.own
        is_standby = is_marked(trust, own.org, own.inception)
        if is_standby and not may_hold_same_tokens(trust, own.record, peer.leaf):
            return False
        hashes = [key.hex() for key, _, _ in page.rows]
        if not is_full_standby(trust, peer.org, peer.identity):
            hashes = list(filter(self._table.get, hashes))
        self._table.refuse(hashes)
        return await self._table.wait_until_saved(trio.current_time() + SAVE_WAIT_S)


class RevocationExchange(Exchange):
    """Available as `node.standbys.revocations`. `standbys` lists the other marked nodes."""

    def __init__(
        self,
        facades: Facades,
        channel: Channel,
        table: TokenTable,
        standbys: Callable[[], list[Chain]],
        routes_to: Callable[[PeerId], Sequence[str]],
        admit: Admit,
        log: Log,
    ) -> None:
        replica = RevocationReplica(facades, table, admit, log)
        super().__init__(facades, channel, replica, routes_to, log)
        self._standbys = standbys
        self._included: set[bytes] = set()

    def include(self, node: bytes) -> None:
        """Adds a node of the organisation whose record does not show that it has these tokens."""
        if node not in self._included:
            self._included.add(node)
            self._follow_members()

    async def answer_compare(self, session: Session, request: Compare) -> Differences:
        own = self._facades.own
        if not is_marked(self._facades.trust, own.org, own.inception):
            self.include(session.peer.identity)  # it may have taken over this node's agents
        return await super().answer_compare(session, request)

    def members(self) -> list[Chain]:
        """The standbys. Other nodes count only while linked: most were replaced by their clone."""
        trust = self._facades.trust
        own = self._facades.own
        network = self._facades.network
        found = {bytes(chain.identity): chain for chain in self._standbys()}
        for contact in filter(None, map(network.contact, network.linked_peers())):
            chain = (
                trust.node_chain(contact.chain.identity) if contact.chain.org == own.org else None
            )
            if chain is None or trust.is_locally_revoked(chain):
                continue
            is_included = chain.identity in self._included
            if is_included or may_hold_same_tokens(trust, own.record, chain.leaf):
                found.setdefault(chain.identity, chain)
        return list(found.values())

    def links_opened(self, peers: Collection[PeerId]) -> None:
        super().links_opened(peers)
        self._follow_members()

    def obstacle(self) -> HiveError | None:
        """Why this node cannot take revocations from the nodes that it reaches; None if it can.

        Only this node's own state counts. Otherwise one faulty standby could stop all the others.
        """
        answering = [remote for remote in self._remotes.values() if remote.is_answering]
        if not answering:
            return None
        if reason := self.replica.errors.get(RevokedHashes.name):
            return ResourceError(reason, hint="`hive token list` shows the remedy")
        if not all(remote.failure for remote in answering):
            return None
        trust = self._facades.trust
        own = self._facades.own
        is_outdated = not is_full_standby(trust, own.org, own.inception)
        if not (is_outdated and is_marked(trust, own.org, own.inception)):
            return None
        names = ", ".join(remote.chain.name for remote in answering)
        return ResourceError(
            f"this standby lacks the current issuer key, and gets no revocations from {names}",
            hint=f"upgrade {names} to hive 0.11 or later, or run `hive invite {own.name} "
            "--standby` there and `hive join INVITE` here",
        )

    def require_current(self) -> None:
        """Raises a retryable error while this node must accept no token."""
        if error := self.obstacle():
            raise ResourceError(f"this node accepts no token: {error}", hint=error.hint)


def may_hold_same_tokens(trust: TrustState, own: RecordId, other: RecordId) -> bool:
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
