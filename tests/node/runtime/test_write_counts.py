"""What a write costs in commits, frames and reads, on two whole nodes in virtual time."""

import json
from collections import Counter

import pytest
import trio

from hive.memory.proofs.storage_receipts import verify_acknowledgement
from hive.node.network.links import Links
from hive.node.runtime.scheduling import (
    RECEIPTS_PER_WRITE,
    Scheduler,
)
from hive.protocol.messages import Deltas, Push
from hive.store.lmdb.reader import Snapshot
from hive.wire.schema import label_of_untrusted
from simulations.nodes.disk import _Store

NAMES = ("acme-1", "acme-2")


@pytest.fixture
def counts(monkeypatch):
    counts = Counter()

    def count(cls, method, weigh):
        original = getattr(cls, method)

        def counted(self, *arguments):
            counts.update(weigh(*arguments))
            return original(self, *arguments)

        monkeypatch.setattr(cls, method, counted)

    def frame(receiver, payload, *_):
        cls = {Push.LABEL: Push, Deltas.LABEL: Deltas}.get(label_of_untrusted(payload))
        envelopes = cls.from_body_untrusted(payload).envelopes if cls else ()
        return {"frames": 1, "deltas": len(envelopes)}

    count(_Store, "_commit_queued", lambda: ["commits"])
    count(Snapshot, "__enter__", lambda: ["reads"])
    count(Links, "send", frame)
    return counts


async def write(world, agent=None, durability="quorum:2"):
    where = {"namespace": f"acme/{agent or 'notes'}", "durability": durability}
    return await world.call("acme-1", "remember", agent, text="a note", **where)


async def issue(world, count):
    rights = [{"prefix": "acme", "actions": ["remember"]}]
    items = [{"name": f"agent-{n}", "capabilities": rights} for n in range(count)]
    await world.call("acme-1", "agent_issue_many", items=items)
    return [each["name"] for each in items]


@pytest.mark.parametrize(
    ("durability", "client_count", "limits"),
    [
        ("local", 1, {"commits": 1.2, "frames": 0.2, "reads": 6}),
        ("quorum:2", 1, {"commits": 2.1, "frames": 3.2, "reads": 13}),
        ("quorum:2", 16, {"commits": 0.5, "frames": 2.8, "reads": 38}),
    ],
)
def test_commits_frames_and_reads_per_write(in_world, counts, durability, client_count, limits):
    async def scenario(world):
        agents = await issue(world, 64) if client_count > 1 else [None] * 64
        await write(world)
        counts.clear()

        async def client(number):
            await trio.sleep(number / 2_000)  # further apart than a commit takes
            while agents:
                await write(world, agents.pop(), durability)

        async with trio.open_nursery() as nursery:
            for number in range(client_count):
                nursery.start_soon(client, number)
        await world.advance(0.2)
        assert counts["deltas"] == 64
        assert {x: counts[x] / 64 for x in limits if counts[x] / 64 > limits[x]} == {}

    in_world(scenario, names=NAMES)


def test_a_quorum_write_survives_the_loss_of_its_push(in_world, monkeypatch):
    send = Links.send

    def lossy(self, receiver, payload, *rest):
        if not label_of_untrusted(payload).startswith((Push.LABEL, "rc-")):
            send(self, receiver, payload, *rest)

    async def scenario(world):
        await write(world)
        monkeypatch.setattr(Links, "send", lossy)
        began_ms = world.now_ms
        assert len((await write(world))["durability"][0]["copies"]) == 2
        assert world.now_ms - began_ms < 1_000

    in_world(scenario, names=NAMES)


def test_a_reply_does_not_grow_with_revocations_or_renewals(in_world):
    async def scenario(world):
        before = await write(world)
        for agent in await issue(world, 5):
            await world.revoke_agent("acme-1", agent)
        for _ in range(3):
            await world.jump(0.7)
            await world.settle()
        after = await write(world)
        assert len(json.dumps(after)) <= len(json.dumps(before)) + 100  # less than any record
        assert verify_acknowledgement(after, None, world.now_ms, known=())["is_valid"]

    in_world(scenario, names=NAMES)


def test_a_flood_of_receipts_is_paused_like_other_frames():
    scheduler = Scheduler()
    assert not scheduler.take_receipt()
    scheduler.release()
    assert sum(scheduler.take_receipt() for _ in range(100)) == RECEIPTS_PER_WRITE
