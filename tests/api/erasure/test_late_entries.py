from functools import partial

import pytest

from hive.api.erasure.late_entries import DOUBT_S
from simulations.nodes import homes
from tests.api.erasure.helpers import erase_and_certify


async def outstanding_of(world, erased):
    return (await world.call("acme-1", "subject_certificate", case=erased["case"]))["outstanding"]


@pytest.mark.integration
@pytest.mark.parametrize("wait_s", [0, DOUBT_S + 1])
def test_a_late_entry_stays_a_gap_after_a_restart_and_a_narrower_request(in_world, wait_s):
    @partial(in_world, names=("acme-1", "acme-2"))
    async def _(world):
        await world.call("acme-1", "remember", text="Bruno ordered", namespace="acme")
        await world.advance(10)
        world.partition("acme-2")
        await world.call("acme-2", "remember", text="Bruno paid", namespace="acme/orders")
        first = await world.call("acme-1", "subject_erase", term="Bruno", prefix="acme")
        (warning,) = first["warnings"]  # none about the store: the partition is not detected yet
        assert warning.startswith("the outbox of acme-2 was not searched")
        await world.advance(wait_s)
        await world.stop("acme-1")
        await world.settle()
        assert "not searched: acme, arrived_later" in await outstanding_of(world, first)
        await world.call("acme-1", "subject_erase", term="Bruno", prefix="acme/bruno")
        assert "not searched: acme, arrived_later" in await outstanding_of(world, first)
        again, outstanding = await erase_and_certify(world, "acme-1", "Bruno", prefix="acme")
        assert (again["case"], outstanding) == (first["case"], [])


@pytest.mark.integration
@pytest.mark.parametrize("wait_s", [0, 30])
def test_a_cut_off_entry_that_only_another_node_had_is_a_gap(in_world, wait_s):
    @partial(in_world, names=("acme-1", "acme-2"))
    async def _(world):
        await world.call("acme-2", "agent_issue", name="clerk")
        await world.call("acme-1", "remember", text="Bruno ordered", namespace="acme")
        await world.settle()
        world.partition("acme-2")
        await world.call("acme-2", "remember", text="Bruno paid", namespace="acme", agent="clerk")
        await world.revoke_agent("acme-2", "clerk")
        await world.advance(wait_s)
        first = await world.call("acme-1", "subject_erase", term="Bruno")
        world.heal()
        for _ in range(20):  # also while the entry is on its way
            await world.call("acme-2", "compact")
            assert await outstanding_of(world, first)
            await world.advance(0.25)
        await world.settle()
        await world.advance(5)
        assert "not searched: the store, arrived_later" in await outstanding_of(world, first)
        again, outstanding = await erase_and_certify(world, "acme-1", "Bruno")
        assert (again["case"], outstanding) == (first["case"], [])
        assert [world.files_containing(name, "Bruno") for name in world.names] == [[], []]


@pytest.mark.integration
def test_the_hash_of_a_term_leaves_the_store_if_no_doubt_arises(in_world):
    @partial(in_world, names=("acme-1", "acme-2"))
    async def _(world):
        await world.call("acme-1", "remember", text="Bruno ordered")
        await world.advance(10)
        await world.call("acme-1", "subject_erase", term="Bruno")
        await world.advance(DOUBT_S + 1)
        assert world.node("acme-1").store.meta("subject-case/marks/0") == b"{}"


@pytest.mark.integration
@pytest.mark.parametrize(
    ("laptop", "expected"), [("acme-2", ["not searched: the store, holder_absent"]), ("bell-1", [])]
)
def test_an_expired_node_may_return_with_entries_that_were_not_searched(in_world, laptop, expected):
    @partial(in_world, names=("acme-1", laptop))
    async def _(world):
        world.partition(laptop)
        await world.call(laptop, "remember", text="Bruno paid", namespace="commons")
        await world.stop(laptop)
        with world.without(laptop):
            await world.jump(days=2)
            await world.settle()
            await world.call("acme-1", "remember", text="Bruno ordered", namespace="acme")
            first, outstanding = await erase_and_certify(world, "acme-1", "Bruno")
        assert outstanding == expected
        await world.settle()
        assert "not searched: the store, arrived_later" in await outstanding_of(world, first)


@pytest.mark.integration
def test_a_restored_node_repeats_a_doubted_search(in_world):
    @partial(in_world, names=("acme-1", "acme-2"))
    async def _(world):
        await world.call("acme-2", "remember", text="Bruno ordered")
        first = await world.call("acme-2", "subject_erase", term="Bruno")
        await homes.back_up(world.machines["acme-2"])
        await world.stop("acme-2")
        await homes.lose_disk(world.machines["acme-2"])
        await world.settle()
        issued = await world.call("acme-2", "subject_certificate", case=first["case"])
        assert "not searched: the store, arrived_later" in issued["outstanding"]
        again, outstanding = await erase_and_certify(world, "acme-2", "Bruno")
        assert again["case"] == first["case"]
        assert "arrived_later" not in str(outstanding)
