"""A whole node with a backlog of other nodes' writes, in virtual time."""

import pytest
import trio

from cli.operate.status import status_text
from hive.node.monitoring.backlog import Backlog
from hive.node.runtime.driver import VERIFYING_CHECKS_MAX
from hive.protocol import events as ev
from hive.protocol.messages import Deltas, Records
from hive.wire.ids import DeltaId
from tests.node.monitoring.helpers import (
    NAMES,
    READER,
    WRITER,
    count_stored_deltas,
    write_as_new_agents,
)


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
