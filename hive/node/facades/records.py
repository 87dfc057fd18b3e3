"""Whether trust records are valid now. `node.trust` has the records themselves."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hive.memory.deltas.log import Head
from hive.node import clocks
from hive.protocol.peer import Peer
from hive.protocol.recall import readable_namespaces, reading_chain
from hive.protocol.refusals import Refusal
from hive.protocol.seals.head_collection import rests_on
from hive.trust.records import NodeRecord, RevocationRecord
from hive.trust.verification.chain import Chain
from hive.wire.clock import Now
from hive.wire.ids import Inception, RecordId


class Records:
    def __init__(self, peer: Peer) -> None:
        self._core, self._sync = peer.core, peer.record_sync

    @property
    def local_agents(self) -> Mapping[Inception, RecordId]:
        """The newest record of each agent that this node has loaded."""
        return self._sync.agents

    def has_session(self, agent: Inception) -> bool:
        return agent in self._sync.sessions

    def clones_to_revoke(self) -> list[tuple[NodeRecord, RevocationRecord]]:
        """This organisation's other nodes cloned from a revoked node, with that revocation."""
        return self._sync.clones_to_revoke()

    def readable_namespaces(
        self,
        agent: Chain,
        prefix: str,
        now_ms: int,
        count_max: int | None,
        omitted: Sequence[str] = (),
    ) -> tuple[str, ...]:
        """The stored namespaces at or below a prefix that the agent may read, sorted."""
        return readable_namespaces(self._core, agent, prefix, now_ms, count_max, omitted)

    def live_chain(self, record: RecordId, now: Now | None = None) -> Chain | None:
        """The trust chain of a record that is valid here and not revoked."""
        return self._core.live_chain(record, now or clocks.read())

    def member_chain(self, record: RecordId, now: Now | None = None) -> Chain | None:
        """Like `live_chain`, but None if only this node's own organisation still accepts it."""
        return self._core.member_chain(record, now or clocks.read())

    def is_revoked(self, record: RecordId) -> bool:
        """True if this node knows the record and a revocation of it, other than its own exit."""
        return self._core.is_known_revoked(record)

    def agent_chain(self, record: RecordId | None, now: Now, *, reads: bool) -> Chain | Refusal:
        """A local agent's trust chain, or a refusal. Reads get a grace period after it expires."""
        core = self._core
        if record is None:
            return core.lack_of_leaf([])
        chain = reading_chain(core, record, now) if reads else core.live_chain(record, now)
        return chain or core.lack_of_leaf([record])

    def rests_on(self, head: Head, authority: Inception) -> bool:
        """True if this log's author or writer is, or may be, under that issuer or organisation."""
        return rests_on(self._core, head, authority)
