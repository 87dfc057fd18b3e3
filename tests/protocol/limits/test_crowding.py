"""One organisation fills a waiting queue to evict the entries of others.

Each attack runs twice: against the real queue, where it evicts only its own entries, and against a
control in which all peers count as one organisation, where it succeeds.
"""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.memory.proofs.fork import ForkProof, fork_proof
from hive.protocol.attestation.record_sync import RecordSync, RecordSyncConfig
from hive.protocol.ingress.deferred import DeferredConfig, DeferredQueue
from hive.protocol.ingress.verdicts import Arrival
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.limits.rate_limits import Home
from hive.protocol.state.quarantine import PROOFS_OF_AUTHOR_MAX, PROOFS_OF_ORG_MAX, Quarantine
from hive.trust.envelope import Signature, Signed
from hive.wire.clock import MonotonicUs, Now, WallUs
from hive.wire.ids import DeltaId, Digest, Inception, PeerId, RecordId
from simulations.peers.world.federation import FOUNDED_MS
from tests.protocol.peer_history import AT_MS, log, observer, pen
from tests.support.protocol.peer_federation import EU, found, key

HOSTILE, HONEST = Inception(b"h" * 32), Inception(b"o" * 32)
HONEST_PEER = PeerId(b"o" * 20)
IS_SHARED = pytest.mark.parametrize("is_shared", [True, False], ids=["shared", "twin"])


def hostile_peer(n: int) -> PeerId:
    return PeerId(n.to_bytes(20, "big"))


# The queues.


@IS_SHARED
@pytest.mark.parametrize("kind", ["record", "position", "time", "bytes"])
def test_many_peers_of_one_organisation_displace_nothing_that_another_sent(
    kind: str, is_shared: bool
) -> None:
    """Threat (hostile organisation): Filling queues.
    Defence: The largest user loses its oldest entry.
    """

    def org_of(peer: PeerId | None) -> bytes:
        return HONEST if is_shared and peer == HONEST_PEER else HOSTILE

    config = DeferredConfig(count_max=64, bytes_max=64 * 100)
    room = DeferredQueue(config, org_of)
    arrival = Arrival(b"x" * 10, HONEST_PEER)
    record, chain = RecordId(b"r" * 32), Digest(b"c" * 32)
    delta = DeltaId(b"d" * 32)
    if kind == "time":
        room.until(delta, arrival, 5)
    elif kind == "position":
        room.for_position(delta, arrival, (chain, 7))
    else:
        room.for_record(delta, arrival, record)
    for n in range(200):
        size = 3_000 if kind == "bytes" else 10
        flood = Arrival(b"y" * size, hostile_peer(n % 16))
        room.for_record(DeltaId(n.to_bytes(32, "big")), flood, RecordId(b"q" * 32))
    released = {
        "time": lambda: room.release_due(9),
        "position": lambda: room.release_run(chain, 7),
    }.get(kind, lambda: room.release_record(record))()
    assert released == ([arrival] if is_shared else [])
    assert len(room) <= config.count_max
    assert room.dropped_count >= 200 - config.count_max


@IS_SHARED
def test_records_with_unknown_signers_evict_only_those_from_the_same_organisation(
    is_shared: bool,
) -> None:
    federation = found("acme", "bell", "corp")
    _, node = observer(federation)
    core = node.peer.core
    now = Now(MonotonicUs(1), WallUs((FOUNDED_MS + 1_000) * 1_000))
    keeping = record_sync(node.peer, RecordSyncConfig(orphan_count_max=32))
    orgs = {HONEST_PEER: HONEST if is_shared else HOSTILE}
    core.budgets.home_of = lambda peer: Home(orgs.get(peer, HOSTILE), "10.0.0.0/24")
    acme = federation.orgs["acme"]
    unknown = acme.node("unknown", EU)
    waiting = _below(unknown, "waiting")
    keeping.take([waiting.to_bytes()], HONEST_PEER, now)
    for n in range(100):
        keeping.take([_below(unknown, f"flood-{n}").to_bytes()], hostile_peer(n % 8), now)
    taken = keeping.take([unknown.to_bytes()], HONEST_PEER, now)
    assert unknown.id in taken.admitted
    assert (core.trust.signed(waiting.id) is not None) is is_shared


def record_sync(peer, config):
    return RecordSync(
        peer.core,
        config,
        peer.write_queue,
        peer.freshness_gossip,
        lambda *_: None,
        lambda *_: [],
        listed=lambda ids, sender: None,
    )


def _below(node: Signed, name: str) -> Signed:  # type: ignore[type-arg]
    """A session record that cannot be verified without the node's record."""
    from hive.trust.identity.issuing import issue_session

    return issue_session(
        node, key("unknown"), key=key(name).public, not_before_ms=FOUNDED_MS, capabilities=()
    )


def test_a_forged_copy_of_a_waiting_record_neither_evicts_it_nor_penalises_other_peers() -> None:
    federation = found("acme", "bell")
    _, node = observer(federation)
    core = node.peer.core
    now = Now(MonotonicUs(1), WallUs((FOUNDED_MS + 1_000) * 1_000))
    keeping = record_sync(node.peer, RecordSyncConfig())
    unknown = federation.orgs["acme"].node("unknown", EU)
    waiting = _below(unknown, "waiting")
    entry = waiting.signatures[0]
    forged = replace(waiting, signatures=(Signature(entry.key_digest, bytes(64)),))
    liar, bringer = hostile_peer(1), hostile_peer(2)
    keeping.take([waiting.to_bytes()], HONEST_PEER, now)
    keeping.take([forged.to_bytes()], liar, now)
    before = core.budgets.health(bringer)
    keeping.take([unknown.to_bytes()], bringer, now)
    assert core.trust.signed(waiting.id) is not None
    assert core.budgets.health(bringer) == before


# Fork proofs.


def forks(count: int) -> list[ForkProof]:
    """One fork for each of `count` authors."""
    federation = found("acme")
    acme = federation.orgs["acme"]
    writer = acme.node("acme-1", EU)
    proofs = []
    for n in range(count):
        author = pen(federation, acme.agent(f"eve-{n}"), writer)
        one, other = (log(author, text, at_ms=AT_MS)[0] for text in ("one", "other"))
        proofs.append(fork_proof(one, other))
    return proofs


def test_a_hostile_organisation_cannot_fill_memory_with_forks_of_many_authors() -> None:
    proofs = forks(2 * PROOFS_OF_ORG_MAX // PROOFS_OF_AUTHOR_MAX)
    quarantine, twin = Quarantine(), Quarantine()
    for position, proof in enumerate(proofs):
        for generation in range(PROOFS_OF_AUTHOR_MAX):
            quarantine.add(proof, generation, HOSTILE)
            twin.add(proof, generation, bytes([position]) * 32)
    assert quarantine.version == PROOFS_OF_ORG_MAX
    assert twin.version == 2 * PROOFS_OF_ORG_MAX
    assert quarantine.add(proofs[-1], 0, HONEST)


# The shared map.

PUTS = st.lists(st.tuples(st.integers(0, 4), st.integers(0, 30), st.integers(0, 40)), max_size=120)


@given(puts=PUTS, count_max=st.integers(1, 12), bytes_max=st.integers(1, 120))
def test_an_owner_below_an_equal_share_loses_nothing(
    puts: list[tuple[int, int, int]], count_max: int, bytes_max: int
) -> None:
    """Compared with a simple model, in which only the owner of the largest share loses entries."""
    room: SharedMap[int, int] = SharedMap(count_max, bytes_max)
    model: dict[int, tuple[int, int]] = {}
    for org, name, size in puts:
        displaced = room.put(bytes([org]), name, size, size)
        model.pop(name, None)
        model[name] = (org, size)
        for lost, _ in displaced:
            loser = model[lost][0]
            assert _share(model, loser, count_max, bytes_max) == max(
                _share(model, each, count_max, bytes_max) for each in range(5)
            )
            del model[lost]
        assert dict(room.items()) == {name: size for name, (_, size) in model.items()}
        assert len(model) <= count_max
        assert sum(size for _, size in model.values()) <= bytes_max


def _share(model: dict[int, tuple[int, int]], org: int, count_max: int, bytes_max: int) -> int:
    sizes = [size for owner, size in model.values() if owner == org]
    return max(len(sizes) * bytes_max, sum(sizes) * count_max)
