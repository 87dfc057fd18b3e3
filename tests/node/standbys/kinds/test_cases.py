import pytest

from hive.node.erasure.case_notes import CaseNotes
from tests.node.standbys.kinds.helpers import FIRST, STANDBY, certify, destroy_first, erase, meet
from tests.support.hosts.team import Clone

pytestmark = pytest.mark.integration


def test_a_case_gets_its_certificate_after_its_node_is_lost(in_pair):
    @in_pair
    async def scenario(world):
        for text in ("Bruno paid", "The pump leaks"):
            await world.call(FIRST, "remember", text=text)
        case = await erase(world, FIRST)
        await world.advance(1)
        await destroy_first(world)
        assert (await certify(world, STANDBY, case))["outstanding"] == []
        world.node(STANDBY).store.apply([CaseNotes(is_partial=True).to_write(0)])
        assert (await certify(world, STANDBY, case))["outstanding"]


def test_a_standby_certifies_nothing_that_the_search_did_not_see(in_pair):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "remember", text="Bruno paid")
        world.partition(STANDBY)
        await world.call(STANDBY, "remember", text="Bruno has asthma")
        await world.advance(1)
        case = await erase(world, FIRST)
        await meet(world)
        assert (await certify(world, STANDBY, case))["outstanding"]
        assert await erase(world, STANDBY) == case
        await world.settle()
        made = await certify(world, FIRST, case)
        assert (made["outstanding"], len(made["certificate"]["entries"])) == ([], 2)


@pytest.mark.parametrize(("prefix", "has_gap"), [("", False), ("acme", True)])
def test_the_copies_of_a_stop_are_late_only_if_their_originals_were_not_searched(
    in_pair, prefix, has_gap
):
    @in_pair
    async def scenario(world):
        clone = Clone(world, FIRST)
        await clone.call("project_bind", namespace="commons/shop")
        await clone.store("Prices are in cents")
        await clone.call("remember", text="Bruno paid")
        await meet(world)
        erased = await clone.call("subject_erase", term="Bruno", prefix=prefix, allow_broad=True)
        await clone.call("project_unshare")
        await meet(world)
        for node in (STANDBY, FIRST):
            assert ("arrived_later" in str(await certify(world, node, erased["case"]))) == has_gap
