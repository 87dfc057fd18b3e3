"""Queries about a write before it is submitted: its durability, and what must be signed."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache, partial
from typing import Final, NamedTuple

from hive.memory.deltas.authoring import Draft, Unsigned
from hive.memory.deltas.log import Head
from hive.memory.durability import Copy
from hive.memory.proofs.bundle import needed_records
from hive.node import clocks
from hive.node.concurrency import turns
from hive.protocol.commands import Author
from hive.protocol.durability.commands import CheckWrite
from hive.protocol.durability.placement import lag_bound_s, narrow_prefixes, required_classes
from hive.protocol.peer import Peer
from hive.protocol.ports import PutMeta
from hive.protocol.recovery.healing import STEP_US
from hive.protocol.refusals import Refusal
from hive.protocol.roster.members import Member
from hive.trust.capability import ISSUE_AGENT, any_covers_namespace, covers_namespace
from hive.trust.identity.standbys import has_standby_mark
from hive.trust.records import IssuerRecord
from hive.trust.verification.chain import Chain
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId, Inception, PeerId, RecordId, peer_id

SIGNER_SET_COUNT: Final = 32
_HEADER_BYTES_MAX: Final = 4_096
_SEQUENCE_GROWTH_BYTES: Final = 2
"""How much longer a later header of a batch can be, because its sequence number is higher."""


class Holder(NamedTuple):
    peer: PeerId
    node: Inception
    region: str
    is_reachable: bool


class Writes:
    def __init__(self, peer: Peer) -> None:
        self._core, self._authoring, self._lag = peer.core, peer.authoring, peer.lag
        self._healing, self._placement = peer.healing, peer.receipts.placement
        self._ingress = peer.ingress
        self._roster = peer.roster
        self._listed = peer.listed
        self._signer_records = lru_cache(SIGNER_SET_COUNT)(self._find_signer_records)

    def refusal(self, agent: Inception, namespace: str) -> Refusal | None:
        """Why the peer would refuse a short write now. Nothing is signed or stored."""
        now = clocks.read()
        refusal = self._authoring.dry_run(agent, namespace, now)
        return refusal or self._lag.refusal(CheckWrite(namespace, ""), now)

    def is_admitted(self, id: DeltaId) -> bool:
        """Whether a delta is stored, or has passed ingress and is about to be."""
        return self._core.pending.has(id)

    def is_storing(self, id: DeltaId) -> bool:
        return self.is_admitted(id) and not self._core.reader.has(id)

    def is_importing(self, envelopes: Sequence[bytes]) -> bool:
        """Whether ingress may still admit one of the envelopes of an `Import`."""
        ingress = self._ingress
        return ingress.is_judging(self._core.own.peer) or ingress.waiting.has_any(envelopes)

    def is_idle(self) -> bool:
        """Whether no local write is queued or on its way to the disk."""
        return not (self._authoring.queued_count or self._authoring.in_flight())

    def possible_copies(self, namespace: str) -> list[Copy]:
        """The stores that would count for a durability class if all nodes were up."""
        return list(self._placement.possible_copies(namespace, clocks.read()))

    def exceeded_quota(self, agent: Chain, namespace: str, kinds: Sequence[int], size: int) -> str:
        """The limit that some drafts would exceed together, if any. `size` lacks their headers."""
        exceeded = partial(self._core.quotas.limit_exceeded_by_size, agent.org, namespace, kinds)
        if not exceeded(size + len(kinds) * _HEADER_BYTES_MAX):
            return ""
        header_bytes = self._authoring.header_bytes(agent, namespace, clocks.read())
        return exceeded(
            size + len(kinds) * header_bytes + (len(kinds) - 1) * _SEQUENCE_GROWTH_BYTES
        )

    def own_heads(self) -> dict[str, list[Head]]:
        """The ends of the logs that this node writes, by namespace."""
        return self._lag.own_heads()

    def holders(self, namespace: str) -> list[Holder]:
        """The known nodes that store a namespace."""
        return [
            Holder(peer, Inception(each.node), each.region, self._placement.is_reachable(peer))
            for peer, each in self._placement.holders(namespace, clocks.read()).items()
        ]

    def is_excluded_by_rights(self, member: Member, namespace: str) -> bool:
        """Whether a node is a writer with limited rights, and so does not store a namespace."""
        prefixes = narrow_prefixes(self._core.trust, member)
        return bool(prefixes) and not any_covers_namespace(prefixes, namespace)

    def other_writers(self, namespace: str) -> dict[PeerId, str]:
        """The names of this organisation's other nodes that take writes in a namespace.

        A mere replica writes only for agents that were invited to it. A node with the issuer key
        leaves replicas out, and any other node counts them. So of two nodes, one sees the other.
        """
        core, holders = self._core, self._placement.holders(namespace, clocks.read())
        if not holders.keys() - {core.own.peer}:
            return {}
        others = {
            peer: member
            for member in self._roster.local_members()
            if member.org == core.own.org and member.node != core.own.inception
            if (peer := peer_id(member.node, member.org)) in holders
        }
        counts_replicas = bool(others) and not self._holds_issuer_key()
        return {
            peer: member.name
            for peer, member in others.items()
            if counts_replicas or self._issues_agents(member, namespace)
        }

    def _holds_issuer_key(self) -> bool:
        records = (each.record for each in self._core.trust.records_of(IssuerRecord))
        holds = self._core.custody.holds
        return any(isinstance(each, IssuerRecord) and holds(each.key.digest) for each in records)

    def _issues_agents(self, member: Member, namespace: str) -> bool:
        listed = self._listed.nodes.get(member.node)
        chain = self._core.trust.chain_of(RecordId(member.record))
        if chain is None or (listed and listed.may_issue) or has_standby_mark(chain.capabilities):
            return True
        return any(
            right.actions & ISSUE_AGENT and covers_namespace(right.prefix, namespace)
            for right in chain.capabilities
        )

    def backlog(self, heads: list[Head]) -> tuple[int, int]:
        """How many deltas of these logs are at risk, and the replication lag in milliseconds."""
        return self._lag.backlog(heads, clocks.read())

    def save_confirmations(self) -> tuple[PutMeta, ...]:
        """The write that lets the next start know which writes have a second copy, if any."""
        return self._lag.confirmations.save(clocks.read().monotonic_us)

    def lag_bound_s(self, namespace: str) -> int:
        """The replication lag above which the policy refuses writes; 0 without a bound."""
        return lag_bound_s(self._core, namespace)

    async def wait_for_log(self, author: Inception, namespace: str) -> None:
        """Waits as long as a write would, while the agent's log is fetched after a revert.

        Call it before reading what a write will build on, because the fetch may change that.
        """
        while True:
            if not self._healing.delays(author, namespace, clocks.read()):
                return
            await turns.sleep(STEP_US / SECOND_US)

    def is_healing(self) -> bool:
        """Whether this node is healing a fork of its own logs, which hides both branches."""
        return self._healing.is_repairing(clocks.read())

    def durability_classes(self, namespace: str, requested: str = "") -> tuple[str, ...]:
        """The classes above `local` that the policy and the caller require."""
        return required_classes(self._core, namespace, requested)

    def depends_on_replicas(self, namespace: str, requested: str = "") -> bool:
        """True if a durability class or a bound on replication lag can refuse the write."""
        classes = self.durability_classes(namespace, requested)
        return bool(classes or lag_bound_s(self._core, namespace))

    def has_enough_holders(self, namespace: str, requested: str) -> bool:
        """True if `CheckWrite` would succeed at once and change nothing, so it can be left out."""
        if lag_bound_s(self._core, namespace):
            return False
        return self._lag.refusal(CheckWrite(namespace, requested), clocks.read()) is None

    def signer_records(self, signers: tuple[RecordId, ...]) -> tuple[bytes, ...]:
        """The trust chains of receipts' signers, and only those revocations that affect one."""
        trust = self._core.trust
        return self._signer_records(signers, (trust.version, trust.root and trust.root.id))

    def _find_signer_records(self, signers: tuple[RecordId, ...], _: object) -> tuple[bytes, ...]:
        trust, read = self._core.trust, self._core.reader.record
        chains = filter(None, map(trust.chain_of, signers))
        revocations = [each for chain in chains for each in trust.revocations_of(chain)]
        return needed_records(trust, [*signers, *revocations], read, with_revocations=False)

    def length_at_partners(self, head: Head) -> int:
        """How much of a log another organisation has confirmed in answer to `MeasureLag`."""
        return self._lag.at_partners.get(head.chain) or 0

    def reset_length_at_partners(self, head: Head) -> None:
        """Discards that figure, which is only reported, until the next measurement."""
        self._lag.at_partners.pop(head.chain)

    def as_signed(self, draft: Draft, namespace: str) -> Draft:
        """The draft as it is signed. A parent's id is blinded if some holder of `namespace` may not
        hold that parent."""
        return self._authoring.citing(draft, namespace)

    def prepare(self, command: Author, head: Head | None) -> list[Unsigned] | Refusal:
        """The batches for a client to sign, after `head` or else the end of the stored log."""
        return self._authoring.prepare(command, head, clocks.read())
