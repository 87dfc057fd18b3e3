"""A revocation truncates each log at its first bad position, and reads only the tail to do so."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held
from hive.protocol.config import PeerConfig
from hive.protocol.messages import Deltas, Records
from hive.protocol.persistence.truncation import Truncation
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import issue_session
from hive.trust.records import RevocationRecord, SealEntry
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.trust.verdicts import Admitted
from hive.trust.verification.state import TrustConfig
from hive.wire.ids import Digest, FederationId, Inception
from hive.wire.schema import Record
from simulations.peers.world.federation import FOUNDED_MS, Federation
from tests.protocol.peer_history import AT_MS, HOUR_MS, log, observer, pen, revoked, tell
from tests.support.protocol.peer_federation import EU, US, found, key
from tests.support.protocol.peer_world import Node, World
from tests.support.tiers import first_by_default

LONG = 600


class Counted:
    """A reader that counts the deltas it was asked for."""

    def __init__(self, reader: Any) -> None:
        self._reader = reader
        self.count = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._reader, name)

    def chain_slice(self, chain: Digest, first: int, count: int) -> tuple[Held, ...]:
        found: tuple[Held, ...] = self._reader.chain_slice(chain, first, count)
        self.count += len(found)
        return found


def stocked() -> tuple[Federation, World, Node, dict[str, list[Delta]], Any]:
    """An observer with a long log of ann, short ones of bob, and one of another organisation."""
    federation = found("acme", "bell", threshold=1)
    acme, bell = federation.orgs["acme"], federation.orgs["bell"]
    agents = {name: acme.agent(name, not_before_ms=AT_MS - HOUR_MS) for name in ("ann", "bob")}
    agents["eve"] = bell.agent("eve", not_before_ms=AT_MS - HOUR_MS)
    nodes = [acme.node(f"acme-{n}", EU, AT_MS - HOUR_MS) for n in (1, 2)]
    far = bell.node("bell-1", US, AT_MS - HOUR_MS)
    session = issue_session(
        agents["bob"], key("bob"), key=key("stand-in").public, not_before_ms=AT_MS - HOUR_MS // 2
    )
    logs = {
        "ann": log(pen(federation, agents["ann"], nodes[0]), *(f"a{n}" for n in range(LONG))),
        "bob": log(pen(federation, agents["bob"], nodes[0]), "b1", "b2"),
        "bob elsewhere": log(pen(federation, agents["bob"], nodes[1]), "B1", "B2"),
        "eve": log(pen(federation, agents["eve"], far), "e1", "e2", namespace="bell/notes"),
    }
    world, node = observer(federation)
    records = [*agents.values(), *nodes, far, session]
    tell(world, node, [Records((each.to_bytes(),)) for each in records])
    for deltas in logs.values():
        for first in range(0, len(deltas), 100):
            some = tuple(delta.to_bytes() for delta in deltas[first : first + 100])
            tell(world, node, [Deltas(some)])
    who = {
        "ann": agents["ann"].record.inception,
        "bob": agents["bob"].record.inception,
        "node": nodes[0].record.inception,
        "issuer": acme.issuer.record.inception,
        "org": acme.record.record.inception,
        "session": session.id,
        "nobody": bytes(32),
    }
    return federation, world, node, logs, who


def ended(
    federation: Federation, subject: bytes, logs: dict[str, list[Delta]], keep: int
) -> Signed[RevocationRecord]:
    """A revocation by acme that cuts off the last `keep` deltas of each log, or all if it is 0."""
    acme = federation.orgs["acme"]
    seal = []
    for deltas in logs.values():
        if keep and len(deltas) > keep:
            last = deltas[-1 - keep]
            seal.append(SealEntry(last.header.chain, last.header.sequence, last.id))
    record = make_revocation(
        federation=FederationId(federation.id),
        org=Inception(acme.record.record.inception),
        signer_record=acme.record.id,
        subject=Inception(subject),
        generation=0,
        reason=COMPROMISED,
        at_ms=AT_MS,
        seal=seal,
    )
    return sign_record(record, key("acme-org"))


REACHED = {
    "ann": ("ann",),
    "bob": ("bob", "bob elsewhere"),
    "node": ("ann", "bob"),
    "issuer": ("ann", "bob", "bob elsewhere"),
    "org": ("ann", "bob", "bob elsewhere"),
    "session": (),
    "nobody": (),
}


@pytest.mark.parametrize("keep", first_by_default(1, [1, 0]))
@pytest.mark.parametrize("subject", REACHED)
def test_a_revocation_truncates_only_its_subjects_logs_and_only_beyond_the_seal(
    subject: str, keep: int
) -> None:
    """With `keep` 1 each log loses its last delta, and with 0 all of them."""
    federation, world, node, logs, who = stocked()
    revocation = ended(federation, who[subject], logs, keep)
    tell(world, node, [Records((revocation.to_bytes(),))])
    for name, deltas in logs.items():
        head = node.store.head(deltas[0].header.chain)
        left = 0 if head is None else head.sequence
        whole = len(deltas)
        assert left == ((whole - 1 if keep else 0) if name in REACHED[subject] else whole)


def test_revoking_an_agent_reads_only_the_tail_of_its_log() -> None:
    federation, _, node, logs, who = stocked()
    core = node.peer.core
    core.reader = counted = Counted(core.reader)  # type: ignore[assignment]
    revocation = ended(federation, who["ann"], logs, 5)
    assert core.trust.admit(revocation.to_bytes(), AT_MS)
    assert len(Truncation(core).after(revocation)) == 1  # type: ignore[arg-type]
    assert counted.count <= 6


def test_revoking_an_organisation_reads_one_delta_of_every_log_and_the_tails_of_its_own() -> None:
    federation, _, node, logs, who = stocked()
    core = node.peer.core
    core.reader = counted = Counted(core.reader)  # type: ignore[assignment]
    revocation = ended(federation, who["org"], logs, 1)
    assert core.trust.admit(revocation.to_bytes(), AT_MS)
    assert len(Truncation(core).after(revocation)) == 3  # type: ignore[arg-type]
    assert counted.count <= len(logs) + 3 * 2


def test_revoking_another_organisation_reads_one_delta_of_each_unaffected_log() -> None:
    federation, _, node, logs, _ = stocked()
    core, corp = node.peer.core, federation.orgs["bell"]
    core.reader = counted = Counted(core.reader)  # type: ignore[assignment]
    subject = corp.record.record.inception
    plain = replace(ended(federation, subject, logs, 0).record, org=subject)
    revocation = sign_record(replace(plain, signer_record=corp.record.id), key("bell-org"))
    assert core.trust.admit(revocation.to_bytes(), AT_MS)
    assert [cut.last_sequence for cut in Truncation(core).after(revocation)] == [0]  # type: ignore[arg-type, union-attr]
    assert counted.count <= len(logs) + 2


def test_an_issuers_revocation_of_its_own_organisation_truncates_and_reads_nothing() -> None:
    """Each costs only one signature, so thousands could keep a peer with many logs busy."""
    federation, _, node, logs, who = stocked()
    core, issuer = node.peer.core, federation.orgs["acme"].issuer
    core.reader = counted = Counted(core.reader)  # type: ignore[assignment]
    plain = ended(federation, who["org"], logs, 0).record
    revocation = sign_record(replace(plain, signer_record=issuer.id), key("acme-issuer"))
    assert isinstance(core.trust.admit(revocation.to_bytes(), AT_MS), Admitted)
    assert Truncation(core).after(revocation) == []  # type: ignore[arg-type]
    assert counted.count == 0


def test_a_revocation_removes_an_agents_deltas_after_its_record_was_evicted() -> None:
    """Expired agent records are evicted from memory, but their agents can still be revoked."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    old, writer = acme.agent("old"), acme.node("acme-old", EU)
    theirs = log(pen(federation, old, writer), "o1", at_ms=FOUNDED_MS + HOUR_MS)
    newer = [acme.agent(f"new-{number}", AT_MS - HOUR_MS) for number in range(4)]
    told: list[Record] = [Records((each.to_bytes(),)) for each in (old, writer)]
    told += [Deltas((theirs[0].to_bytes(),))]
    told += [Records((each.to_bytes(),)) for each in newer]
    told += [Records((revoked(acme, old).to_bytes(),))]
    for leaf_count_max in (100, 4):
        config = PeerConfig(trust=TrustConfig(leaf_count_max=leaf_count_max))
        world, node = observer(federation, config=config)
        tell(world, node, told[:-1])
        assert node.store.delta(theirs[0].id) is not None
        is_kept = node.peer.core.trust.signed(old.id) is not None
        assert is_kept == (leaf_count_max == 100)
        tell(world, node, told[-1:])
        assert node.store.delta(theirs[0].id) is None
