import pytest
import trio

from hive.node.runtime.group_verify import GATHER_US_MAX, VerifyGroup
from hive.protocol import events as ev
from hive.protocol.durability.lag import WantLogHeads
from hive.protocol.machine import Verify
from hive.protocol.messages import Deltas, Records
from tests.node.monitoring.helpers import (
    NAMES,
    READER,
    WRITER,
    count_stored_deltas,
    write_as_new_agents,
)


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


def group_with(payload, check_count=2):
    group = VerifyGroup(0, scale=1)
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
