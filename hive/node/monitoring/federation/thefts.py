"""Finds the keys of revoked nodes that a thief can still use.

A node that is revoked as compromised counts as stolen. Its records say which of the organisation's
keys it had (`hive.trust.identity.held_keys`), and its logs say which agents signed there. A key
file also has the key's successor, so one rotation does not lock the thief out. The exception is a
standby's issuer key, which it gets without the successor.

Nothing is stored: each answer follows from the trust records, so it changes with each remedy.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import trio

from hive.federation.file import issuers_of, orgs_of
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.identity.agent_table import DERIVED, AgentFilter
from hive.node.issuer.own_machines import personal_namespace
from hive.node.trust.seals import all_heads
from hive.trust.identity.clones import sources_of
from hive.trust.identity.departures import departures
from hive.trust.identity.held_keys import (
    ISSUER_KEY,
    NEXT_ISSUER_KEY,
    ORG_KEY,
    ROLES,
    ROOT_KEY,
    keys_of_node,
    tagged_keys,
)
from hive.trust.identity.standbys import has_standby_mark, stolen_nodes
from hive.trust.records import AgentRecord, IssuerRecord, NodeRecord, OrgRecord, RootRecord
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId

AGENT_PAGE_COUNT: Final = 256


@dataclass(frozen=True, slots=True)
class StolenNode:
    record: NodeRecord
    """Its newest record."""
    chain: Chain
    revoked_ms: int
    keys: frozenset[str]
    """The roles of the organisation's keys on its disk."""
    issuer_generation: int
    """The newest generation of the issuer key that it has; -1 if it has none."""


class StolenAgent(NamedTuple):
    record: AgentRecord
    local_name: str
    """Empty for an agent of another node."""
    rotations_left: int
    is_derived: bool
    """Whether its next keys come from a seed, which the thief may have too."""


def stolen_nodes_of(trust: TrustState, org: bytes) -> list[StolenNode]:
    """Repeating a revocation changes nothing, because the earliest one counts."""
    revoked_ms: dict[bytes, int] = {}
    for theft, record in stolen_nodes(trust, org):
        earlier_ms = revoked_ms.get(record.inception, theft.at_ms)
        revoked_ms[record.inception] = min(earlier_ms, theft.at_ms)
    found = (as_stolen(trust, inception, at_ms) for inception, at_ms in revoked_ms.items())
    return [stolen for stolen in found if stolen]


def as_stolen(trust: TrustState, inception: bytes, revoked_ms: int) -> StolenNode | None:
    """What a node has if it is revoked at this time; None if none of its records verifies."""
    verified = [
        (signed.record, chain)
        for signed in trust.named(inception.hex(), clocks.now_ms())
        if isinstance(signed.record, NodeRecord) and (chain := trust.chain_of(signed.id))
    ]
    if not verified:
        return None
    is_tagged = any(tagged_keys(record.storage_backends) for record, _ in verified)
    inferred = set() if is_tagged else _keys_of_clones(trust, inception)
    keys: set[str] = set()
    generation = -1
    for record, chain in verified:
        held = keys_of_node(record) | inferred
        if has_standby_mark(record.capabilities) and personal_namespace(record.capabilities):
            held |= set() if is_tagged else set(ROLES)  # a person's machine gets every key
        if ISSUER_KEY in held:
            newest = _generation(chain, IssuerRecord.LABEL) + (NEXT_ISSUER_KEY in held)
            generation = max(generation, newest)
        keys |= held
    record, chain = verified[-1]
    return StolenNode(record, chain, revoked_ms, frozenset(keys), generation)


def _keys_of_clones(trust: TrustState, source: bytes) -> set[str]:
    """A record may lack the tag, but a node that is restored from a backup starts with its keys."""
    records = (signed.record for signed in trust.records_of(NodeRecord))
    clones = {
        Inception(record.inception)
        for record in records
        if isinstance(record, NodeRecord) and _descends_from(record, source)
    }
    firsts = filter(None, map(trust.stored.first_of_node, clones)) if trust.stored else ()
    return {
        role
        for first in firsts
        if isinstance(first.record, NodeRecord)
        for role in tagged_keys(first.record.storage_backends)
    }


def _descends_from(record: NodeRecord, source: bytes) -> bool:
    return any(each.inception == source for each in sources_of(record))


def _generation(chain: Chain, kind: str) -> int:
    return next(subject.generation for subject in chain.subjects if subject.kind == kind)


# The organisation's keys.


def stolen_root(trust: TrustState, stolen: StolenNode) -> RootRecord | None:
    """The root in force at the revocation, if the thief can still sign with a key of it.

    A thief who meets the threshold alone can sign a rival for any later root, so none helps.
    """
    roots = [each.record for each in trust.records_of(RootRecord)]
    known = [root for root in roots if isinstance(root, RootRecord)]
    earlier = [root for root in known if root.not_before_ms <= stolen.revoked_ms]
    if ROOT_KEY not in stolen.keys or not earlier or trust.root is None:
        return None
    then, now = max(earlier, key=lambda root: root.number), trust.root.record
    holder = stolen.chain.org_name
    if all(key.holder != holder for key in then.keys):
        return None
    if then.threshold == 1:
        return then
    own = {key.key.digest for root in known for key in root.keys if key.holder == holder}
    had = own & {*(key.key.digest for key in then.keys), *then.next_digests}
    in_use = {*(key.key.digest for key in now.keys), *now.next_digests}
    return then if had & in_use else None


def has_stolen_root_key(trust: TrustState) -> bool:
    """Whether the thief of any organisation's node can still sign for the root."""
    orgs = {signed.record.inception for signed in orgs_of(trust)}
    return any(stolen_root(trust, node) for org in orgs for node in stolen_nodes_of(trust, org))


def has_valid_org_key(trust: TrustState, stolen: StolenNode) -> bool:
    """An organisation's own exit does not count, because its private namespaces go on working."""
    org = stolen.chain.org
    if ORG_KEY not in stolen.keys or (org != trust.own_org and org in departures(trust)):
        return False
    records = [signed for signed in orgs_of(trust) if signed.record.inception == org]
    earlier = (x.record.generation for x in records if x.record.not_before_ms < stolen.revoked_ms)
    newest = max([_generation(stolen.chain, OrgRecord.LABEL), *earlier]) + 1
    ids = [signed.id for signed in records if signed.record.generation <= newest]
    is_current = all(signed.record.generation <= newest for signed in records)
    return is_current or _is_any_valid(trust, ids)


def has_valid_issuer_key(trust: TrustState, stolen: StolenNode) -> bool:
    ids = [
        signed.id
        for signed in issuers_of(trust)
        if signed.record.inception == stolen.chain.issuer
        if signed.record.generation <= stolen.issuer_generation
    ]
    return _is_any_valid(trust, ids)


def issuer_rotations_left(trust: TrustState, stolen: StolenNode) -> int:
    """How many rotations give the issuer a key that the thief lacks."""
    current = max(issuer.generation for issuer in _issuer_records(trust, stolen))
    return max(0, stolen.issuer_generation + 1 - current)


def _issuer_records(trust: TrustState, stolen: StolenNode) -> Iterator[IssuerRecord]:
    records = (signed.record for signed in issuers_of(trust))
    return (record for record in records if record.inception == stolen.chain.issuer)


def _is_any_valid(trust: TrustState, ids: Sequence[RecordId]) -> bool:
    return any(
        chain.is_valid_within_org_at(clocks.now_ms()) and not trust.is_locally_revoked(chain)
        for chain in filter(None, map(trust.chain_of, ids))
    )


def needs_new_federation(trust: TrustState, org: bytes) -> bool:
    """Whether a thief has keys of this organisation that only a move replaces."""
    return any(
        stolen_root(trust, stolen) or has_valid_org_key(trust, stolen)
        for stolen in stolen_nodes_of(trust, org)
    )


# Agents' keys.


async def stolen_agents(node: NodeParts, thefts: Sequence[StolenNode]) -> list[StolenAgent]:
    """The unrevoked agents that signed on a stolen node, or that it shared with this node."""
    if not thefts:
        return []
    until_ms = {stolen.record.inception: _exposed_until_ms(node.trust, stolen) for stolen in thefts}
    exposed_ms: dict[Inception, int] = {}
    for head in await trio.to_thread.run_sync(lambda: list(all_heads(node.store))):
        if head.writer in until_ms:
            exposed_ms[head.author] = max(exposed_ms.get(head.author, 0), until_ms[head.writer])
    shared = [until_ms[x.record.inception] for x in thefts if _shared_agents(node, x.record)]
    for agent in await _local_agents(node) if shared else ():
        exposed_ms[agent] = max(exposed_ms.get(agent, 0), *shared)
    found = []
    for agent, at_ms in exposed_ms.items():
        if stolen := _stolen_agent(node, agent, at_ms):
            found.append(stolen)
        await trio.lowlevel.checkpoint()
    return sorted(found, key=lambda stolen: stolen.local_name or stolen.record.name)


def _exposed_until_ms(trust: TrustState, stolen: StolenNode) -> int:
    """A standby gets no further keys once it is revoked, or lacks the current issuer key."""
    later_ms = (
        issuer.not_before_ms
        for issuer in _issuer_records(trust, stolen)
        if 0 <= stolen.issuer_generation < issuer.generation
    )
    return min([stolen.revoked_ms, *later_ms])


def _shared_agents(node: NodeParts, stolen: NodeRecord) -> bool:
    """Whether both are standbys, or one was restored or copied from the other."""
    own = node.trust.signed(node.own.record)
    if own is None or not isinstance(own.record, NodeRecord):
        return False
    are_standbys = has_standby_mark(stolen.capabilities) and node.standbys.is_member
    is_clone = _descends_from(own.record, stolen.inception)
    return are_standbys or is_clone or _descends_from(stolen, own.record.inception)


async def _local_agents(node: NodeParts) -> list[Inception]:
    agents: list[Inception] = []
    after = ""
    while True:
        listed, after = await node.agents.page(AgentFilter(after=after), AGENT_PAGE_COUNT)
        agents += [agent.row.inception for agent in listed]
        if not after:
            return agents


def _stolen_agent(node: NodeParts, agent: Inception, exposed_ms: int) -> StolenAgent | None:
    """None if the agent is newer, is revoked, was rotated twice, or has no key on a disk."""
    trust = node.trust
    signed = node.agents.newest_record(agent)
    if signed is None or trust.stored is None:
        return None
    trust.load(signed.id, clocks.now_ms())
    if trust.is_signer_locally_revoked(signed.id):
        return None
    firsts = filter(None, map(trust.stored.oldest, trust.stored.series_named(agent.hex())))
    generations = [
        record.generation
        for record in (first.record for first in firsts)
        if isinstance(record, AgentRecord) and record.inception == agent
        if record.not_before_ms < exposed_ms and record.custody_class.startswith("file")
    ]
    rotations_left = max(generations, default=-2) + 2 - signed.record.generation
    if rotations_left <= 0:
        return None
    name = node.agents.name_of(agent)
    is_derived = bool(name) and node.agents.row(name, signed.record).custody == DERIVED
    return StolenAgent(signed.record, name, rotations_left, is_derived)
