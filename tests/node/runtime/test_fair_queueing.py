"""One organisation's flood delays only itself, also when an honest neighbour relays it.

The driver gets real frames of three organisations under a clock that stands still.
"""

from __future__ import annotations

import io
from types import SimpleNamespace

import pytest
import trio
import trio.testing
from hypothesis import given
from hypothesis import strategies as st

from hive.node import clocks
from hive.node.concurrency.turns import CallQueue
from hive.node.network.transports import Transports
from hive.node.reporting.logs import Log
from hive.node.reporting.metrics import Metrics
from hive.node.runtime.driver import QUEUE_COUNT_MAX, Driver
from hive.node.runtime.workers import Verifiers
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords
from hive.protocol.machine import Verify
from hive.protocol.messages import Deltas, Push
from hive.protocol.reconciliation.messages import Served
from hive.wire.schema import label_of_untrusted
from tests.support.node.builders import make_indexer
from tests.support.protocol.peer_world import three


@pytest.fixture(scope="module")
def scene():
    """acme's node, the peers of bell and corp, and frames by (author, deltas in the run)."""
    world, _, nodes, agents = three()
    frames, perform = {}, world._perform_one

    def record(node, effect):
        if isinstance(effect, ev.SendFrame) and label_of_untrusted(effect.payload) == Push.LABEL:
            frames[node.name[:4], count] = effect.payload
        perform(node, effect)

    world._perform_one = record
    for count in (1, 64):
        for node, agent in zip(nodes, agents, strict=True):
            world.remember(node, agent, *(f"{n} {'word ' * 40}" for n in range(count)))
        world.run(0.2)
    acme, bell, corp = (node.peer.core for node in nodes)
    return SimpleNamespace(
        peer=nodes[0].peer, core=acme, bell=bell.own.peer, corp=corp.own.peer, frames=frames
    )


def driver_of(scene, handle=None):
    own = {"deadline": 2**62, "handle": handle, "unstored_version": ()}
    peer = SimpleNamespace(**(vars(scene.peer) | own))
    store, log = scene.core.reader, Log(io.StringIO(), "error")
    return Driver(
        peer,
        store,
        None,
        make_indexer(store, None),
        Transports(),
        calls=CallQueue(width=1),
        metrics=Metrics(),
        log=log,
        on_news=lambda news: None,
        issuers_changed=lambda: None,
        evaluate=None,
        damage_found=lambda: None,
    )


def handled(scene, monkeypatch, events, *, is_awaited=True, effects=()):
    """The frames that reach the peer before any time passes."""
    now, seen = clocks.read(), []
    monkeypatch.setattr(clocks, "read", lambda: now)

    def handle(event, now):
        if not isinstance(event, ev.FrameReceived):
            return []
        seen.append(event)
        return effects

    async def main():
        driver = driver_of(scene, handle)
        async with trio.open_nursery() as nursery:
            await nursery.start(driver.run)
            if is_awaited:
                nursery.start_soon(driver.ask, AdmitRecords(()))
            await trio.testing.wait_all_tasks_blocked()
            for event in events:
                driver.post(event)
            await trio.testing.wait_all_tasks_blocked()
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock())
    return seen


@pytest.mark.parametrize("count", [1, 64])
@pytest.mark.parametrize("path", ["direct", "relayed", "fetched"])
def test_the_pause_after_a_flood_frame_delays_no_other_organisation(
    scene, monkeypatch, path, count
):
    """Threat (malicious peer): Stalling gossip with a flood, direct or relayed.
    Defence: Pauses, message queues, link rate limits and the graft cache are divided by
    organisation.
    """
    payload = scene.frames["corp", count]
    if path == "fetched":
        payload = Deltas(Push.from_body_untrusted(payload).envelopes).to_body()
    flood = ev.FrameReceived(scene.corp if path == "direct" else scene.bell, payload)
    honest = [ev.FrameReceived(scene.bell, scene.frames[org, count]) for org in ("bell", "acme")]
    assert handled(scene, monkeypatch, [flood] * 100 + honest) == [flood, *honest]


def test_replaying_an_authors_frames_does_not_use_up_that_authors_share(scene, monkeypatch):
    replay, honest = (
        ev.FrameReceived(peer, scene.frames["acme", 1]) for peer in (scene.corp, scene.bell)
    )
    assert handled(scene, monkeypatch, [replay] * 100 + [honest]) == [replay, honest]


def test_many_nodes_of_one_organisation_share_one_turn(scene, monkeypatch):
    home_of = scene.core.budgets.home_of
    monkeypatch.setattr(scene.core.budgets, "home_of", lambda p: home_of(p) or home_of(scene.corp))
    flood = [ev.FrameReceived(bytes([n]) * 20, scene.frames["corp", 1]) for n in range(50)]
    honest = ev.FrameReceived(scene.bell, scene.frames["bell", 1])
    assert handled(scene, monkeypatch, [*flood, honest], is_awaited=False).index(honest) == 1


def test_a_flood_does_not_pile_up_at_the_verifiers(scene, monkeypatch):
    async def never(*_):
        await trio.sleep_forever()

    monkeypatch.setattr(Verifiers, "verify", never)
    flood = [ev.FrameReceived(scene.corp, scene.frames["corp", 64])] * 100
    verify = Verify(1, (None,) * 512)
    assert len(handled(scene, monkeypatch, flood, is_awaited=False, effects=[verify])) == 2


def test_only_the_flood_is_dropped_from_a_relay_that_also_carries_honest_frames(scene):
    driver = driver_of(scene)
    flood, honest = (ev.FrameReceived(scene.bell, scene.frames[org, 1]) for org in ("corp", "acme"))

    async def main():
        with trio.fail_after(1):
            for event in [flood] * (QUEUE_COUNT_MAX + 1) + [honest] * 10:
                driver.post(event)
                await driver.has_room(scene.bell)

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))
    assert len(driver.inbox) < QUEUE_COUNT_MAX
    assert [driver.inbox.take() for _ in range(20)] == [flood, honest] * 10


def test_relayed_frames_are_not_reordered_past_a_stream_close_or_the_end_of_a_reply(scene):
    inbox, relayed = driver_of(scene).inbox, ev.FrameReceived(scene.bell, scene.frames["corp", 1])
    served = ev.FrameReceived(scene.bell, Served(1, 1, 0).to_body())
    for rest in ([served], [ev.StreamClosed(scene.bell), ev.StreamOpened(scene.bell), relayed]):
        events = [relayed] * 3 + rest
        for event in events:
            inbox.put(event)
        assert list(iter(inbox.take, None)) == events
        assert len(inbox) == inbox.bytes_count == 0


@given(st.sampled_from([1, 64]), st.integers(0, 600), st.binary(max_size=6), st.booleans())
def test_damaged_frames_are_queued_for_ingress_to_refuse(scene, count, at, damage, is_cut):
    frame, inbox = scene.frames["corp", count], driver_of(scene).inbox
    event = ev.FrameReceived(scene.bell, frame[:at] + damage + (b"" if is_cut else frame[at + 1 :]))
    inbox.put(event)
    assert inbox.take() is event
