"""What a node says about itself is what its callers get."""

import pytest

from hive.errors import NOT_CURRENT, Refused, ResourceError, StateError
from hive.node.issuer import client
from hive.node.monitoring import currency, health
from hive.node.monitoring.currency import is_ready_for_reads
from hive.node.reporting.findings import READS, WRITES
from hive.policy.table import PolicyTable
from simulations.nodes.deployment_shapes import Deployment
from simulations.nodes.deployments.setup import add_nodes, add_standby
from simulations.nodes.pools.templates import POOL, await_ready, form_pool, reconfigure
from tests.node.monitoring.federation.helpers import findings
from tests.node.storage.helpers import ACME, BELL, until

pytestmark = pytest.mark.integration

SECOND = "acme-2"
OWN = (ACME, SECOND)
TEXT = "Dora Vogel lives in Linz"


async def remember(world, node, namespace="acme"):
    return (await world.call(node, "remember", text=TEXT, namespace=namespace))["id"]


async def warnings(world, node, prefix="", **arguments):
    page = await world.call(node, "list", "", prefix=prefix, **arguments)
    return [text.removeprefix(NOT_CURRENT).strip() for text in page.get("warnings", ())]


def codes(world, node, calls=READS, namespace=""):
    return [found["code"] for found in currency.obstacles(world.node(node), calls, namespace)]


async def expire_on_a_full_disk(world, node):
    world.fill_disk(node)
    await world.jump(1.1)
    await world.advance(70)  # the attempts to renew are now a minute apart
    assert not is_ready_for_reads(world.node(node))


def test_a_freed_disk_is_ready_only_after_the_renewal_and_the_catch_up(in_world):
    async def scenario(world):
        id = await remember(world, ACME)
        await world.settle()
        await expire_on_a_full_disk(world, ACME)
        await world.call(SECOND, "forget", ids=[id])
        world.repair_disk(ACME)
        freed_ms = world.now_ms
        seen = set()
        while not is_ready_for_reads(world.node(ACME)):
            seen.update(codes(world, ACME))
            assert await warnings(world, ACME)
            await world.advance(0.05)
        assert "catching_up" in seen
        assert world.now_ms - freed_ms < 15_000
        assert (await world.call(ACME, "list"))["memories"] == []
        assert await warnings(world, ACME) == []
        assert health.is_ready(world.node(ACME))
        await remember(world, ACME)

    in_world(scenario, names=OWN, setup=add_standby, is_governed=False)


def test_an_absent_partner_cannot_keep_a_freed_disk_out_of_service(in_world):
    async def scenario(world):
        await expire_on_a_full_disk(world, BELL)
        await world.stop(ACME)
        world.repair_disk(BELL)
        await until(world, lambda: is_ready_for_reads(world.node(BELL)), seconds=45)
        assert await warnings(world, BELL, "commons")
        assert await warnings(world, BELL, "bell") == []
        await remember(world, BELL, "bell")

    in_world(scenario, names=(ACME, BELL))


@pytest.mark.parametrize("fault", ["stop", "expel", "lapse"])
def test_a_partner_cannot_affect_private_reads(in_world, fault):
    async def scenario(world):
        await remember(world, BELL, "bell")
        if fault == "expel":
            await world.call(ACME, "org_expel", name="bell")
        else:
            await world.stop(ACME)
        for _ in range(5 if fault == "lapse" else 0):
            await world.jump(25)
        await world.advance(60)
        assert is_ready_for_reads(world.node(BELL))
        page = await world.call(BELL, "list", "", prefix="bell")
        assert [memory["text"] for memory in page["memories"]] == [TEXT]
        assert "warnings" not in page

    in_world(scenario, names=(ACME, BELL))


def test_a_node_that_is_cut_off_warns_until_it_has_caught_up(in_world):
    async def scenario(world):
        id = await remember(world, ACME)
        await world.settle()
        world.partition(SECOND)
        await world.call(ACME, "forget", ids=[id])
        await world.advance(20)
        cause = (await findings(world, SECOND))["out_of_contact"]["cause"]
        assert await warnings(world, SECOND) == [cause]
        assert is_ready_for_reads(world.node(SECOND))
        assert await warnings(world, ACME) == []  # its writer cannot write without it
        world.heal()
        while await warnings(world, SECOND):
            await world.advance(0.05)
        assert (await world.call(SECOND, "list"))["memories"] == []

    in_world(scenario, names=OWN)


@pytest.mark.parametrize("absence", ["stopped", "suspended"])
def test_a_standby_that_was_away_for_a_day_warns_from_its_first_read(in_world, absence):
    async def scenario(world):
        world.partition(SECOND)
        if absence == "stopped":
            await world.stop(SECOND)
        world._environment.clock.jump(2 * 86_400)
        await world.restart(SECOND)
        assert await warnings(world, SECOND)

    in_world(scenario, names=OWN, setup=add_standby, is_governed=False)


def test_a_standby_warns_from_its_first_read_after_a_suspend_within_its_record(in_world):
    async def scenario(world):
        await world.advance(10)
        assert await warnings(world, SECOND) == []
        world.partition(SECOND)
        world._environment.clock.jump(20)
        assert await warnings(world, SECOND)

    in_world(scenario, names=OWN, setup=add_standby, is_governed=False)


def test_a_lone_node_never_warns_of_missed_writes(in_world):
    async def scenario(world):
        await world.jump(3)
        await world.advance(20)
        assert codes(world, ACME) + codes(world, ACME, WRITES) == []

    in_world(scenario, names=(ACME,), is_governed=False)


def test_a_pool_member_with_a_mistyped_residency_rule_warns(in_world):
    async def scenario(world):
        await remember(world, ACME, "acme/eu")
        await reconfigure(world, POOL[2], residency=("acme/eu=lcoal",))
        await await_ready(world)
        cause = (await findings(world, POOL[2]))["namespace_excluded"]["cause"]
        for prefix in ("acme/eu", "acme/eu/people", "acme", ""):
            assert await warnings(world, POOL[2], prefix) == [cause]
        assert cause in str(await world.call(POOL[2], "recall", text="Dora", prefix="acme/eu"))
        assert await warnings(world, POOL[2], "acme/us") == []
        with pytest.raises(StateError, match="residency"):
            await remember(world, ACME, "acme/eu")
        assert codes(world, ACME, WRITES, "acme/eu") == ["excluded_by_setting"]

        await reconfigure(world, POOL[2], residency=())
        await await_ready(world)
        assert await warnings(world, POOL[2], "acme/eu") == []
        assert (await world.call(POOL[2], "list", prefix="acme/eu"))["memories"]

    in_world(scenario, names=POOL, setup=form_pool)


async def add_pool_and_writer(world):
    await add_nodes(world, Deployment("pool", has_writer=True, partners="none"))


async def add_node_in_eu_west(world):
    await add_nodes(world, Deployment("remote", has_writer=False, partners="none"))


@pytest.mark.parametrize(("region", "is_mistyped"), [("eu-west", False), ("eu-wset", True)])
def test_a_wide_read_warns_only_of_a_residency_rule_that_allows_no_node(
    in_world, region, is_mistyped
):
    async def scenario(world):
        await reconfigure(world, ACME, residency=(f"acme/eu={region}",))
        await world.settle()
        await until(world, lambda: "catching_up" not in codes(world, ACME))
        (warning,) = await warnings(world, ACME, "acme/eu")
        assert "residency rule" in warning
        for prefix in ("acme", ""):
            assert await warnings(world, ACME, prefix) == ([warning] if is_mistyped else [])

    in_world(scenario, names=(ACME,), setup=add_node_in_eu_west, is_governed=False)


def test_a_pool_member_warns_of_its_own_rule_although_a_node_is_in_that_region(in_world):
    async def scenario(world):
        await reconfigure(world, POOL[2], residency=("acme/eu=us-east",))
        await await_ready(world)
        (warning,) = await warnings(world, POOL[2], "acme")
        assert "residency rule" in warning

    in_world(scenario, names=(ACME,), setup=add_pool_and_writer, is_governed=False)


def test_an_agent_without_rights_learns_nothing_of_an_excluded_namespace(in_world):
    async def scenario(world):
        rights = [{"prefix": "acme/us", "actions": ["recall"]}]
        await world.call(ACME, "agent_issue", name="outsider", capabilities=rights)
        await reconfigure(world, ACME, residency=("acme/eu=eu-west",))
        assert await warnings(world, ACME, "acme/eu")
        for prefix in ("acme/eu", ""):
            assert "warnings" not in await world.call(ACME, "list", "outsider", prefix=prefix)

    in_world(scenario, names=(ACME,))


def test_doctor_reports_a_default_namespace_outside_the_strict_interest(in_world):
    async def scenario(world):
        await reconfigure(world, SECOND, interest=("acme/ops",), strict_interest=True)
        await world.settle()
        with pytest.raises(StateError, match="strict interest") as refused:
            await world.call(SECOND, "remember", text=TEXT)
        assert (
            refused.value.hint in (await findings(world, SECOND))["excluded_by_setting"]["detail"]
        )
        assert health.is_ready(world.node(SECOND))
        await remember(world, SECOND, "acme/ops")

    in_world(scenario, names=OWN)


def test_reads_warn_of_writes_that_a_quota_keeps_out(in_world):
    async def scenario(world):
        await reconfigure(world, BELL, quota_namespace_entities_max=1)
        await world.settle()
        for name in ("Ann", "Bob", "Cem"):
            await world.call(ACME, "entity_register", name=name, namespace="commons/people")
        await world.advance(5)
        cause = (await findings(world, BELL))["writes_over_quota"]["cause"]
        assert await warnings(world, BELL, "commons") == [cause]
        assert await warnings(world, BELL, "bell") == []

        await reconfigure(world, BELL, quota_namespace_entities_max=100)
        await world.settle()
        assert await warnings(world, BELL, "commons") == []

    in_world(scenario, names=(ACME, BELL))


def test_reads_warn_while_a_governance_reset_denies_them(in_world, monkeypatch):
    async def scenario(world):
        await remember(world, ACME)
        monkeypatch.setattr(PolicyTable, "has_unprotected_writes", lambda table: True)
        page = await world.call(ACME, "list", "")
        assert page["memories"] == []
        assert (await findings(world, ACME))["policies_pending"]["cause"] in page["warnings"][0]

    in_world(scenario, names=(ACME,))


def test_a_node_whose_agents_may_no_longer_read_is_not_ready(in_world):
    async def scenario(world):
        await world.stop(ACME)
        await world.jump(2)
        assert await warnings(world, SECOND)
        assert is_ready_for_reads(world.node(SECOND))
        await world.jump(400)
        with pytest.raises(Refused):
            await world.call(SECOND, "list", "")
        assert not is_ready_for_reads(world.node(SECOND))

    in_world(scenario, names=OWN)


async def revert_and_repair(world, folder):
    await world.snapshot(ACME)
    await remember(world, ACME)
    await world.call(ACME, "backup", path=str(folder))
    await world.revert(ACME)
    await world.call(ACME, "repair", backup=str(folder), wait_s=0)


def test_a_reverted_node_is_not_ready_while_it_refuses_its_tokens(in_world, tmp_path):
    async def scenario(world):
        token = (await world.call(ACME, "token_create"))["token"]
        await revert_and_repair(world, tmp_path / "backup")
        with pytest.raises(ResourceError):
            await world.call(ACME, "list", bearer=token)
        (outage,) = health.outages(world.node(ACME), for_reads=True)
        assert outage["code"] == "revocations_unconfirmed"
        assert await warnings(world, ACME) == [outage["cause"]]

        await world.call(ACME, "confirm_revocations")
        assert health.is_ready(world.node(ACME))
        assert "warnings" not in await world.call(ACME, "list", bearer=token)

    in_world(scenario, names=(ACME,), is_governed=False)


def test_a_reverted_node_that_refuses_only_an_invite_stays_ready(in_world, tmp_path):
    async def scenario(world):
        await world.call(ACME, "invite", name="guest", writer=True)
        await revert_and_repair(world, tmp_path / "backup")
        await world.advance(1)
        token = (await world.call(ACME, "token_create"))["token"]
        assert codes(world, ACME) == ["revocations_unconfirmed"]
        assert health.outages(world.node(ACME)) == []
        assert (await world.call(ACME, "list", bearer=token))["warnings"]

    in_world(scenario, names=(ACME,), is_governed=False)


def test_a_writer_reports_why_its_reverted_issuer_declines_the_renewal(in_world):
    async def scenario(world):
        await world.snapshot(ACME)
        await remember(world, ACME)
        await world.settle()
        await world.revert(ACME)
        await world.settle()
        await world.jump(0.6)
        await world.advance(5)
        assert "restored" in (await findings(world, SECOND))["renewal_declined"]["detail"]

        await world.jump(0.6)
        await world.advance(60)
        found = await findings(world, SECOND)
        remedy = found["renewal_declined"]["remedy"]
        assert "`hive confirm-revocations`" in remedy
        failing = [each for each in found.values() if each["severity"] != "info"]
        assert {each["remedy"] for each in failing} == {remedy}
        assert found["not_fresh"]["detail"] == found["renewal_declined"]["cause"]
        with pytest.raises(Refused) as refused:
            await remember(world, SECOND)
        assert refused.value.hint == remedy
        assert await warnings(world, SECOND)

        await world.call(ACME, "confirm_revocations")
        await world.settle()
        assert "renewal_declined" not in await findings(world, SECOND)
        await remember(world, SECOND)

    in_world(scenario, names=OWN, is_governed=False)


def test_a_writer_asks_an_issuer_that_withholds_its_statements(in_world):
    async def scenario(world):
        await world.snapshot(ACME)
        await remember(world, ACME)
        await world.settle()
        await world.stop(BELL)  # only a partner or the operator can confirm the revocations
        await world.revert(ACME)
        await world.advance(200)
        with pytest.raises(Refused) as refused:
            await remember(world, SECOND)
        assert "`hive confirm-revocations`" in refused.value.hint

        await world.call(ACME, "confirm_revocations")
        await world.advance(70)
        assert "renewal_declined" not in await findings(world, SECOND)
        await remember(world, SECOND)

    in_world(scenario, names=(*OWN, BELL))


def test_a_node_with_a_hung_disk_is_ready_only_for_reads(in_world):
    async def scenario(world):
        world.hang_disk(SECOND, "store")
        await remember(world, ACME)
        await world.advance(13)
        assert [found["code"] for found in health.outages(world.node(SECOND))] == ["disk_hung"]
        assert is_ready_for_reads(world.node(SECOND))
        assert await warnings(world, SECOND)
        world.repair_disk(SECOND)
        await world.settle()
        assert health.is_ready(world.node(SECOND))
        assert await warnings(world, SECOND) == []

    in_world(scenario, names=OWN)


def test_a_node_without_the_issuer_key_declines_nothing(in_world):
    async def scenario(world):
        await world.stop(ACME)
        await world.jump(2)
        await world.advance(15)
        assert "holds no valid issuer key" in str(world.log(SECOND))
        assert "renewal_declined" not in await findings(world, SECOND)

    in_world(scenario, names=POOL)


def test_an_issuers_reason_cannot_control_a_terminal():
    assert client.IssuerDeclined("host:1", "no\x1b[2J\nway").reason == "no[2Jway"


def test_a_node_that_has_expelled_its_only_partner_is_not_alone(in_world):
    async def scenario(world):
        await world.stop(BELL)
        await world.advance(20)
        assert "alone" in await findings(world, ACME)
        await world.call(ACME, "org_expel", name="bell")
        for _ in ("before a restart", "after it"):
            await world.advance(15)
            assert not {"alone", "out_of_contact"} & set(await findings(world, ACME))
            await world.stop(ACME)
            await world.restart(ACME)

    in_world(scenario, names=(ACME, BELL))
