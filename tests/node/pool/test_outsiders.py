"""A pool depends on no single node of its organisation, and its claims have one orderer."""

import re
from contextlib import closing
from unittest.mock import Mock

import pytest
import trio

from hive.errors import Conflict, QuorumNotMet, StateError
from hive.node.pool.outsiders import Outsiders
from hive.node.pool.table import PoolTable, Term
from hive.node.pool.voting import now_us
from hive.protocol.pool.membership import Membership
from simulations.nodes import operators
from simulations.nodes.pools.templates import POOL, await_ready, form_pool, primary_of, reconfigure

pytestmark = pytest.mark.integration
POLICY = 'namespace = "acme/app"\nretention_days = 365'
APP = {"namespace": "acme/app"}
FOURTH = "acme-4"


@pytest.fixture
def beside_writer(in_world):
    def run(scenario):
        async def when_ready(world):
            await await_ready(world)
            await world.advance(3)
            await scenario(world)

        in_world(when_ready, names=(*POOL, FOURTH), setup=form_pool, is_governed=False)

    return run


async def promote_fourth(world, pool):
    await operators.promote(world.machines["acme-1"], world.machines[FOURTH])
    await world.advance(5)
    await reconfigure(world, FOURTH, http_pool=pool)
    await await_ready(world, [FOURTH])


async def restart_all(world, names):
    for name in names:
        await world.crash(name)
    for name in names:
        await world.restart(name)
    await await_ready(world, names)


async def voter_findings(world, name):
    findings = (await world.call(name, "doctor"))["findings"]
    return [finding for finding in findings if finding["code"] == "pool_needs_voter"]


async def assert_writes_outlive_the_first_node(world):
    await world.advance(5)
    assert await voter_findings(world, "acme-2") == []
    await world.crash("acme-1")
    await world.advance(20)  # the policy's lease has ended by then
    assert (await world.call("acme-2", "remember", text="A reading", **APP))["id"]


def test_the_first_policy_makes_the_members_voters(beside_writer):
    @beside_writer
    async def _(world):
        await world.call("acme-1", "policy_propose", source=POLICY, approve=True)
        await assert_writes_outlive_the_first_node(world)


def test_doctor_names_a_single_voter_and_its_command_ends_that(in_pool):
    @in_pool
    async def _(world, *_):
        await world.call("acme-1", "policy_propose", source=POLICY, approve=True)
        await world.advance(5)
        (finding,) = await voter_findings(world, "acme-3")
        assert "acme-1" in finding["cause"]
        voters = re.findall(r"--voter (\w+)", finding["remedy"])
        drafted = await world.call("acme-1", "governance_draft", action="voters", voters=voters)
        await world.call("acme-1", "governance_apply", charter=drafted["charter"])
        await assert_writes_outlive_the_first_node(world)


def test_a_writer_refuses_claims_and_names_the_pool_that_orders_them(beside_writer):
    @beside_writer
    async def _(world):
        held = {"name": "task", **APP}
        fence = (await world.call("acme-2", "claim", **held))["fence"]
        with pytest.raises(StateError, match="pool web orders"):
            await world.call(FOURTH, "claim", **held)
        world.partition(FOURTH)
        await world.advance(20)
        with pytest.raises(StateError):
            await world.call(FOURTH, "claim", **held)
        await world.call("acme-2", "claim_renew", fence=fence, **held)
        await world.call("acme-2", "claim_release", fence=fence, **held)


def test_a_pool_does_not_depend_on_a_first_node_outside_it(beside_writer):
    """As in the Kubernetes example."""

    @beside_writer
    async def _(world):
        await promote_fourth(world, "web")
        await reconfigure(world, "acme-1", http_pool="")
        await world.advance(10)
        await world.call("acme-2", "claim", name="task", ttl_s=600, **APP)
        with pytest.raises(StateError, match="pool web orders"):
            await world.call("acme-1", "claim", name="task", **APP)
        await world.call("acme-1", "policy_propose", source=POLICY, approve=True)
        await assert_writes_outlive_the_first_node(world)
        await restart_all(world, [*POOL[1:], FOURTH])
        with pytest.raises(Conflict):
            await world.call("acme-3", "claim", name="task", **APP)


def test_two_pools_refuse_claims_also_after_restarts_in_a_partition(beside_writer):
    @beside_writer
    async def _(world):
        await promote_fourth(world, "batch")
        await world.advance(3)
        world.partition(FOURTH)
        await restart_all(world, [*POOL, FOURTH])
        for name in ("acme-2", FOURTH):
            with pytest.raises(StateError, match="another pool"):
                await world.call(name, "claim", name="task", **APP)
        world.heal()
        await reconfigure(world, FOURTH, http_pool="")
        await world.advance(10)
        assert (await world.call("acme-2", "claim", name="task", **APP))["fence"]


def test_a_standby_of_another_region_is_a_rival_until_it_has_answered_this_pool(tmp_path):
    membership = Membership("web", Mock(region="eu"), None, Mock(), 0)
    distant = Mock(region="us", peer=b"distant")
    membership.standbys = {distant.peer: distant}

    def rivals_after_restart(term):
        return Outsiders(Mock(), Mock(membership=membership), table, Mock()).rivals(term)

    with closing(PoolTable(tmp_path)) as table:
        assert rivals_after_restart(Term(1, 1)) == [distant]
        membership.greeted(distant.peer, None, now_us())
        assert rivals_after_restart(Term(1, 2)) == []
        membership.heard = {}
        assert rivals_after_restart(Term(1, 3)) == []
        assert rivals_after_restart(Term(2, 1)) == [distant]


def test_a_coordinated_namespace_outlasts_a_hung_disk_at_its_orderer(beside_writer):
    @beside_writer
    async def _(world):
        await world.stop(FOURTH)
        source = f"{POLICY}\ncoordinated = true"
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.advance(3)
        await world.call("acme-1", "claim", name="first", **APP)
        orderer = primary_of(world)  # the first node that needs an orderer takes the role
        other = next(name for name in POOL if name != orderer)
        world.hang_disk(orderer)
        with pytest.raises(QuorumNotMet):
            await world.call(other, "claim", name="in doubt", **APP)
        with trio.fail_after(10):
            await world.call(other, "claim", name="next", **APP)
        with pytest.raises(Conflict):
            await world.call(other, "claim", name="first", **APP)
