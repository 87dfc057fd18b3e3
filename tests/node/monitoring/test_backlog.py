"""A whole node with a backlog of other nodes' writes, in virtual time."""

import pytest
import trio

from cli.operate.status import status_text
from hive.node.monitoring.backlog import Backlog
from hive.node.runtime.driver import VERIFYING_CHECKS_MAX
from hive.node.runtime.group_verify import GATHER_US_MAX, VerifyGroup
from hive.protocol import events as ev
from hive.protocol.durability.lag import WantLogHeads
from hive.protocol.machine import Verify
from hive.protocol.messages import Deltas, Records
from hive.protocol.ports import PutDelta
from hive.wire.ids import DeltaId

WRITER, READER = NAMES = ("acme-1", "bell-1")


async def write_as_new_agents(world, count):
    names = [f"agent-{number}" for number in range(count)]
    await world.call(WRITER, "agent_issue_many", items=[{"name": name} for name in names])
    ids = []
    for name in names:
        memory = await world.call(WRITER, "remember", name, text=name, namespace="commons")
        ids.append(DeltaId(bytes.fromhex(memory["id"])))
    return ids


def count_stored_deltas(node):
    """A list that gains the number of deltas in each later write to the store."""
    counts = []
    submit = node.driver._commits.submit

    def count_and_submit(writes, *rest):
        counts.append(sum(isinstance(write, PutDelta) for write in writes))
        submit(writes, *rest)

    node.driver._commits.submit = count_and_submit
    return counts


@pytest.mark.integration
def test_many_deferred_deltas_are_admitted_in_several_events(in_world, monkeypatch):
    # In threads, the second batch can be verified first, and is then stored with the first.
    monkeypatch.setattr("hive.node.runtime.driver.INLINE_COUNT_MAX", 1_000)

    async def scenario(world):
        writer = world.node(WRITER)
        reader = world.node(READER)
        writer.driver.links.send = lambda *frame: None
        deltas = [writer.store.delta(id).delta for id in await write_as_new_agents(world, 48)]
        stored_counts = count_stored_deltas(reader)
        for message in (
            Deltas(tuple(delta.to_bytes() for delta in deltas)),
            Records(tuple(writer.store.record(delta.header.leaf) for delta in deltas)),
        ):
            reader.driver.post(ev.FrameReceived(writer.own.peer, message.to_body()))
            await trio.sleep(0.2)
        assert list(filter(None, stored_counts)) == [32, 16]

    in_world(scenario, names=NAMES)


@pytest.mark.integration
@pytest.mark.parametrize("count", [3, 20], ids=["on the event loop", "in a thread"])
def test_queued_frames_of_many_authors_share_one_write_without_the_forged_one(in_world, count):
    async def scenario(world):
        writer = world.node(WRITER)
        reader = world.node(READER)
        writer.driver.links.send = lambda *frame: None
        ids = await write_as_new_agents(world, count)
        stored_counts = count_stored_deltas(reader)
        for id in ids:
            delta = writer.store.delta(id).delta
            envelope = delta.to_bytes()
            if id == ids[0]:
                envelope = envelope.replace(delta.proof.signature, bytes(64))
            record = writer.store.record(delta.header.leaf)
            for message in (Records((record,)), Deltas((envelope,))):
                reader.driver.post(ev.FrameReceived(writer.own.peer, message.to_body()))
        await trio.sleep(0.5)

        assert list(filter(None, stored_counts)) == [count - 1]
        assert list(filter(reader.store.has, ids)) == ids[1:]
        assert reader.metrics.refused["forged_signature"] == 1

    in_world(scenario, names=NAMES)


@pytest.mark.integration
@pytest.mark.parametrize(("waited_s", "is_one_write"), [(0, False), (2, True)])
def test_a_starved_node_gathers_an_old_backlog_for_longer(in_world, waited_s, is_one_write):
    async def scenario(world):
        writer = world.node(WRITER)
        reader = world.node(READER)
        writer.driver.links.send = lambda *frame: None
        deltas = [writer.store.delta(id).delta for id in await write_as_new_agents(world, 8)]
        stored_counts = count_stored_deltas(reader)
        records = Records(tuple(writer.store.record(delta.header.leaf) for delta in deltas))
        handle = reader.driver._handle
        clock = trio.lowlevel.current_clock()

        def handle_slowly(event, now):
            clock.jump(0.04 * isinstance(event, ev.FrameReceived))
            handle(event, now)

        await trio.sleep(1)
        reader.driver._handle = handle_slowly
        for message in (records, *(Deltas((delta.to_bytes(),)) for delta in deltas)):
            reader.driver.post(ev.FrameReceived(writer.own.peer, message.to_body()))
        clock.jump(waited_s)
        await trio.sleep(2)
        assert sum(stored_counts) == 8
        assert (max(stored_counts) == 8) is is_one_write

    in_world(scenario, names=NAMES)


async def reports_of_backlog(world, node):
    status = await world.call(node, "status")
    findings = (await world.call(node, "doctor"))["findings"]
    return {
        status["backlog"]["is_behind"],
        "Behind" in status_text(status),
        "behind" in [finding["code"] for finding in findings],
        "\nhive_backlog_behind 1" in (await world.call(node, "exposition"))["text"],
    }


@pytest.mark.integration
@pytest.mark.parametrize(
    ("text_bytes", "wait_s", "is_held"),
    [(10, 6, False), (30_000, 1, True)],
    ids=["in its inbox", "at its neighbour"],
)
def test_a_node_with_a_backlog_says_so_writes_privately_and_recovers(
    in_world, text_bytes, wait_s, is_held
):
    async def scenario(world):
        reader = world.node(READER)
        assert await reports_of_backlog(world, READER) == {False}

        reader.driver._verifying_count += VERIFYING_CHECKS_MAX  # its verifiers are saturated
        for number in range(12):
            text = f"report {number} " + "." * text_bytes
            last = await world.call(WRITER, "remember", text=text, namespace="commons")
        await trio.sleep(wait_s)
        assert await reports_of_backlog(world, READER) == {True}
        assert await reports_of_backlog(world, WRITER) == {False}
        assert bool((await world.call(READER, "status"))["backlog"]["at_peers"]) is is_held
        with trio.fail_after(0.1):
            await world.call(READER, "remember", text="A private note", namespace="bell")

        reader.driver._verifying_count -= VERIFYING_CHECKS_MAX
        await trio.sleep(5)
        assert reader.store.has(DeltaId(bytes.fromhex(last["id"])))
        assert await reports_of_backlog(world, READER) == {False}

    in_world(scenario, names=NAMES)


def test_only_a_long_catch_up_counts_as_behind():
    assert Backlog(wait_ms=0, held_count=0, unfetched_count=500).is_behind
    assert not Backlog(wait_ms=0, held_count=0, unfetched_count=5).is_behind


def group_with(payload, check_count=2):
    group = VerifyGroup(0)
    group.add(ev.FrameReceived(b"sender", payload), [Verify(1, (None,) * check_count)])
    return group


def test_a_group_is_bounded_by_time_bytes_and_signatures():
    assert not group_with(bytes(800)).is_complete(GATHER_US_MAX - 1)
    assert group_with(bytes(800)).is_complete(GATHER_US_MAX)
    assert group_with(bytes(64_000)).is_complete(0)
    assert group_with(bytes(800), check_count=200).is_complete(0)


def test_only_a_request_by_a_sender_of_the_deltas_ends_their_group():
    group = group_with(bytes(800))
    request = WantLogHeads(()).to_body()
    assert group.precedes(ev.FrameReceived(b"sender", request))
    assert not group.precedes(ev.FrameReceived(b"other", request))
    assert not group.precedes(ev.FrameReceived(b"sender", Records(()).to_body()))
