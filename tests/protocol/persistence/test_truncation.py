"""Truncating a log takes effect at once, and deltas leave the disk in batches."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pytest

from hive.errors import StoreError
from hive.memory.deltas.delta import Delta
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Recalled
from hive.protocol.machine import Token
from hive.protocol.messages import Deltas, Records
from hive.protocol.ports import Truncate, Write
from hive.protocol.state import truncation as log_cuts
from hive.protocol.state.truncation import CUTS_META, TRUNCATION_BATCH_COUNT
from hive.store.memory_store import MemoryStore
from hive.trust.records import AgentRecord, SealEntry
from hive.wire.ids import Digest
from hive.wire.schema import Record
from simulations.peers.world.federation import START_US, Federation
from tests.protocol.peer_history import (
    AT_MS,
    HOUR_MS,
    PEERS,
    log,
    observer,
    pen,
    revoked,
    tell,
)
from tests.support.protocol.ingress_gate import Pen
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import Node, World
from tests.support.trust.rotations import Rotation, rotate_agent

GOOD = 2
"""The number of deltas that the seal keeps."""
LOG_LENGTHS = (3 * TRUNCATION_BATCH_COUNT + 7, *(20 for _ in range(30)))


class Slowly(MemoryStore):
    """Counts the deltas that each disk write removes."""

    def __init__(self) -> None:
        super().__init__()
        self.cut_counts: list[int] = []
        self.cut_last: dict[Digest, None] = {}
        """The logs from which the latest disk write removed something."""
        self.refused: Truncate | None = None
        """The first disk write of this truncation is refused."""

    def apply(self, writes: Sequence[Write]) -> None:
        cuts = [Truncate(w.chain, w.last_sequence) for w in writes if isinstance(w, Truncate)]
        if self.refused in cuts:
            self.refused = None
            raise StoreError("the disk is gone")
        before = self._held_count()
        super().apply(writes)
        if (taken := before - self._held_count()) > 0:
            self.cut_counts.append(taken)
            self.cut_last = dict.fromkeys(cut.chain for cut in cuts)

    def _held_count(self) -> int:
        return sum(head.sequence for name in self.namespaces() for head in self.heads(name))


@dataclass
class Scene:
    """An observer with one long log of ann and many short ones, and the revocation of her key."""

    federation: Federation
    world: World
    node: Node
    store: Slowly
    logs: list[list[Delta]]
    rotation: Rotation[AgentRecord]

    @property
    def revocation(self) -> Record:
        return Records((self.rotation.revocation.to_bytes(), self.rotation.record.to_bytes()))

    def revoke(self) -> None:
        """Delivers the revocation to the observer, and nothing after it."""
        frame = ev.FrameReceived(PEERS[0], self.revocation.to_body())
        self.world._deliver(self.node, frame)

    def ends(self, node: Node | None = None) -> set[int]:
        """The lengths of the logs as the peer reports them."""
        pending = (node or self.node).peer.core.pending
        heads = [pending.head(deltas[0].header.chain) for deltas in self.logs]
        return {head.sequence if head else 0 for head in heads}

    def ends_on_disk(self) -> set[int]:
        heads = [self.store.head(deltas[0].header.chain) for deltas in self.logs]
        return {head.sequence if head else 0 for head in heads}


@pytest.fixture
def scene() -> Scene:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    place = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    anns = pen(federation, ann, place)
    logs = [
        log(anns, *(f"{number}/{at}" for at in range(length)), namespace=f"acme/{number}")
        for number, length in enumerate(LOG_LENGTHS)
    ]
    store = Slowly()
    world, node = observer(federation, store=store)
    tell(world, node, [Records((each.to_bytes(),)) for each in (ann, place)])
    for deltas in logs:
        for first in range(0, len(deltas), 100):
            some = deltas[first : first + 100]
            tell(world, node, [Deltas(tuple(delta.to_bytes() for delta in some))])
    last = [deltas[GOOD - 1] for deltas in logs]
    rotation = rotate_agent(
        acme.issuer,
        acme.issuer_key,
        ann,
        revealed=key("ann-next"),
        next_digest=key("ann-3").public.digest,
        seal=[SealEntry(each.header.chain, GOOD, each.id) for each in last],
        now_ms=AT_MS,
    )
    found_scene = Scene(federation, world, node, store, logs, rotation)
    assert found_scene.ends() == set(LOG_LENGTHS)
    return found_scene


@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_no_disk_write_removes_more_than_one_batch(
    scene: Scene, is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(log_cuts, "TRUNCATION_BATCH_COUNT", 1 << 20)
        scene.node.peer.core.pending.cuts._room = 1 << 20
    scene.revoke()
    assert scene.ends() == {GOOD}
    scene.world.run(0.1)
    assert scene.ends_on_disk() == {GOOD}
    assert sum(scene.store.cut_counts) == sum(LOG_LENGTHS) - GOOD * len(LOG_LENGTHS)
    assert (max(scene.store.cut_counts) > TRUNCATION_BATCH_COUNT) is is_twin


def test_a_truncation_continues_after_a_restart(scene: Scene) -> None:
    scene.revoke()
    assert scene.ends_on_disk() != {GOOD}
    world, _ = observer(scene.federation)
    again = world.add_observer(store=scene.store, boot=2, is_recovered=True)
    assert scene.ends(again) == {GOOD}
    world.run(1)
    assert scene.ends_on_disk() == {GOOD}
    third = world.add_observer(store=scene.store, boot=3, is_recovered=True)
    assert not third.peer.core.pending.cuts


@pytest.mark.parametrize("has_begun", [False, True])
def test_a_truncation_continues_when_the_disk_recovers(scene: Scene, has_begun: bool) -> None:
    scene.node.store_fails = not has_begun
    scene.revoke()
    scene.node.store_fails = True
    scene.world.run(5)
    assert scene.ends_on_disk() != {GOOD}
    assert scene.ends() == {GOOD}
    scene.node.store_fails = False
    scene.world.run(5)
    assert scene.ends_on_disk() == {GOOD}


def test_new_deltas_of_a_log_wait_for_its_truncation_to_finish(scene: Scene) -> None:
    federation, longest = scene.federation, scene.logs[0]
    node = federation.orgs["acme"].node("acme-1", EU, AT_MS - HOUR_MS)
    new = Pen(federation, scene.rotation.record, node, key("ann-next"), key("acme-1"))
    after = longest[GOOD - 1]
    renewed = log(new, "n1", "n2", after=after, namespace=after.header.namespace)
    scene.revoke()
    for delta in renewed:
        frame = ev.FrameReceived(PEERS[1], Deltas((delta.to_bytes(),)).to_body())
        scene.world._put(0, scene.node.peer.core.own.peer, frame)
    scene.world.run(5)
    head = scene.store.head(longest[0].header.chain)
    assert head is not None
    assert head.delta == renewed[-1].id


@pytest.mark.parametrize("refused_end", [GOOD, 39], ids=["last bit", "bit before"])
def test_a_retried_truncation_removes_nothing_that_was_written_since(
    scene: Scene, refused_end: int
) -> None:
    """Other writes reach the disk before the peer retries the truncation."""
    acme, longest = scene.federation.orgs["acme"], scene.logs[0]
    node, bob = acme.node("acme-1", EU, AT_MS - HOUR_MS), acme.agent("bob", AT_MS - HOUR_MS)
    new = Pen(scene.federation, scene.rotation.record, node, key("ann-next"), key("acme-1"))
    texts = (f"new {number}" for number in range(120))
    renewed = log(new, *texts, after=longest[GOOD - 1], namespace="acme/0")
    others = log(pen(scene.federation, bob, node), "b1", "b2")
    scene.store.refused = Truncate(longest[0].header.chain, refused_end)
    scene.revoke()
    scene.world.run(0)
    assert scene.store.refused is None
    frames = [Records((bob.to_bytes(),)), *(Deltas((each.to_bytes(),)) for each in others)]
    for frame in (*frames, Deltas(tuple(each.to_bytes() for each in renewed))):
        scene.world._deliver(scene.node, ev.FrameReceived(PEERS[1], frame.to_body()))
        scene.world.run(0)
    scene.world.run(5)
    head = scene.store.head(longest[0].header.chain)
    assert head is not None
    assert head.delta == renewed[-1].id


def test_a_truncation_that_fails_before_an_earlier_one_is_durable_is_still_retried() -> None:
    """Deltas written between the two truncations may lie beyond the second."""
    chain, under_way = Digest(b"c" * 32), log_cuts.LogCuts(MemoryStore())
    for token, end in ((Token(1), 3), (Token(2), 5)):
        under_way.decide(chain, end)
        under_way.begin(token, [Truncate(chain, end)])
    under_way.fail(Token(2))
    under_way.settle(Token(1))
    assert under_way.end_of(chain) == 5
    assert under_way.next_batch() == (Truncate(chain, 5),)


def test_cut_off_deltas_are_not_recalled_while_they_are_still_on_disk() -> None:
    federation = found("acme")
    acme = federation.orgs["acme"]
    ann, bob = (acme.agent(name) for name in ("ann", "bob"))
    world = World(federation)
    node = world.add("acme", "acme-1", agents=(ann, bob), is_issuer=True)
    world.run(1)
    world.remember(node, ann, "otters hold hands")
    world.remember(node, bob, "otters hold stones")
    world.run(1)
    node.store_fails = True
    world.ask(node, AdmitRecords((revoked(acme, ann, at_ms=START_US // 1_000).to_bytes(),)))
    world.run(1)
    asked = world.recall(node, bob, "otters")
    world.run(1)
    answer = node.answers[asked]
    assert isinstance(answer, Recalled)
    assert [hit.held.delta.header.author for hit in answer.hits] == [bob.record.inception]


def test_a_short_log_reopens_while_a_longer_one_is_being_truncated(scene: Scene) -> None:
    """Otherwise truncating a million deltas would block other authors.

    Threat (hostile organisation): Forcing huge truncations.
    Defence: Logs are truncated in small steps, in turn.
    """
    scene.revoke()
    scene.world.run(1)
    assert [*scene.store.cut_last] == [scene.logs[0][0].header.chain]


def test_the_stored_list_of_pending_truncations_is_empty_once_they_finish(scene: Scene) -> None:
    scene.revoke()
    noted: Any = scene.store.meta(CUTS_META)
    scene.world.run(1)
    left: Any = scene.store.meta(CUTS_META)
    assert len(noted) > len(left) == 1
