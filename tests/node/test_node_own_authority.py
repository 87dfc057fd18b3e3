"""P19 on whole nodes: `bell` uses its private namespace while the founder, `acme`, is away."""

from functools import partial

import pytest

from hive.errors import HiveError
from hive.trust.records import FreshnessRecord

NAMES = ("acme-1", "bell-1", "bell-2")
BELL = NAMES[1:]

pytestmark = pytest.mark.integration


@pytest.fixture
def run(in_world):
    return partial(in_world, names=NAMES)


async def write(world, node, text, namespace="bell", **options):
    return (await world.call(node, "remember", text=text, namespace=namespace, **options))["id"]


async def texts(world, node, prefix="bell"):
    found = await world.call(node, "recall", text="note", prefix=prefix, count=50)
    return {hit["text"] for hit in found["hits"]}


async def refusal(call):
    with pytest.raises(HiveError) as caught:
        await call
    return getattr(caught.value, "reason", str(caught.value))


async def skip_days(world, days):
    """Moves the clocks, and gives the nodes time to renew their records and reconnect."""
    await world.jump(days)
    await world.advance(150)


async def use_private_memory(world, label):
    """Each node writes two replicated notes, and the other forgets one. Returns those kept."""
    for writer, other in (BELL, BELL[::-1]):
        await write(world, writer, f"note {label} by {writer}", durability="quorum:2")
        id = await write(world, writer, "note to forget", durability="quorum:2")
        await world.call(other, "forget", ids=[id])
    await world.advance(2)
    kept = {f"note {label} by {writer}" for writer in BELL}
    for node in BELL:
        found = await texts(world, node)
        assert kept <= found
        assert "note to forget" not in found
    return kept


def test_the_own_issuer_keeps_only_private_namespaces_fresh(run):
    @run
    async def scenario(world):
        await world.advance(25)
        assert len(world.node("acme-1").trust.records_of(FreshnessRecord)) == 1
        await world.stop("acme-1")
        await world.advance(60)
        await use_private_memory(world, "after a minute")
        for node in BELL:
            assert await refusal(write(world, node, "note", "commons")) == "not_fresh"
        world.partition("bell-2")
        await world.advance(45)
        assert await refusal(write(world, "bell-2", "note")) == "not_fresh"


@pytest.mark.parametrize("is_upgraded", [True, False])
def test_private_memory_outlives_the_organisation_record_and_the_root(run, is_upgraded):
    async def scenario(world):
        await world.stop("acme-1")
        kept = set()
        for days in (2, 89, 20, 700):
            await skip_days(world, days)
            kept |= await use_private_memory(world, f"after {days} days")
            assert await refusal(write(world, "bell-1", "note", "commons"))
        for node in BELL:
            await world.crash(node)
            await world.restart(node)
        await world.advance(30)
        kept |= await use_private_memory(world, "after a restart")
        await world.restart("acme-1")
        await world.advance(5)
        await world.settle()
        await write(world, "bell-2", "note for all", "commons", durability="quorum:3")
        for node in BELL:
            assert await texts(world, node) == kept

    run(scenario, is_upgraded=is_upgraded)
