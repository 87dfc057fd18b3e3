"""The writes that a governance reset cuts off stay protected, erasable and usable."""

from contextlib import suppress
from itertools import repeat
from types import SimpleNamespace

import pytest

from hive.errors import HiveError, Refused
from hive.memory.deltas.log import State
from hive.protocol.policy.watermark_review import WatermarkReview
from hive.protocol.recovery.branches import BranchFetcher
from simulations.nodes import homes
from simulations.nodes.operators import enrol_node
from tests.api.cut_off.helpers import (
    PAIR,
    POLICY,
    TRADES,
    propose,
    reset,
    reset_alone,
    texts,
    write,
)
from tests.api.erasure.helpers import erase_and_certify

pytestmark = pytest.mark.integration

VOID_ENTRY = SimpleNamespace(state=State.VOID)


async def drop_decisions(world, *others):
    for node in others:
        await world.stop(node)
    await reset_alone(world)
    for node in ("acme-2", *others):
        await world.restart(node)
    await world.advance(20)


def test_a_write_stays_in_its_regions_and_keeps_its_id(in_world, monkeypatch):
    receiving_regions = set()
    take = BranchFetcher._take

    def record_region(fetcher, page, *rest):
        if page.envelopes:
            receiving_regions.add(fetcher.core.own.region)
        return take(fetcher, page, *rest)

    monkeypatch.setattr(BranchFetcher, "_take", record_region)
    policy = f'{POLICY}\nregions = ["local"]'

    async def scenario(world):
        await enrol_node(world.machines["acme-1"], world.add("acme-3"), "", "us-east")
        await world.settle()
        await propose(world, f'{POLICY}\nregions = ["local", "us-east"]')
        await homes.back_up(world.machines["acme-1"])
        await propose(world, policy)
        old_id = await write(world, "acme-2", "Bruno sold", **TRADES)
        await drop_decisions(world, "acme-3")
        assert receiving_regions == {"local"}
        holder = world.machines["acme-2"]
        await homes.back_up(holder)
        await world.call("acme-3", "repair", backup=str(homes.backup_folder(holder) / "data"))
        found = await world.call("acme-3", "subject_find", term="Bruno")
        assert "`hive doctor` in local" in str(found["warnings"])
        early = await world.call("acme-2", "cut_off_restore", all=True)
        assert "`regions`" in early["skipped"][0]["reason"]
        assert not world.files_containing("acme-3", "Bruno")

        await propose(world, policy)
        await world.advance(40)
        await world.call("acme-2", "cut_off_restore", all=True)
        await world.call("acme-2", "update", id=old_id, text="Bruno bought")
        assert await texts(world, "acme-1") == ["Bruno bought"]
        assert not world.files_containing("acme-3", "Bruno")
        await world.call("acme-2", "forget", ids=[old_id])
        await world.call("acme-2", "compact")
        assert not world.files_containing("acme-2", "Bruno")

    in_world(scenario, names=PAIR)


def test_a_certificate_names_the_regions_of_a_dropped_policy(in_world):
    async def scenario(world):
        await enrol_node(world.machines["acme-1"], world.add("acme-3"), "", "us-east")
        await world.settle()
        await homes.back_up(world.machines["acme-1"])
        await propose(world, f'{POLICY}\nregions = ["local"]')
        await write(world, "acme-2", "Bruno sold", **TRADES)
        await drop_decisions(world, "acme-3")
        await world.restart("acme-3")
        await write(world, "acme-1", "Bruno bought")
        await world.advance(10)
        _, outstanding = await erase_and_certify(world, "acme-3", "Bruno")
        assert "not searched: acme/trades, other_region" in outstanding

        await propose(world, f'{POLICY}\nregions = ["local", "us-east"]')
        await world.advance(40)
        found = await world.call("acme-3", "subject_find", term="Bruno")
        assert "this node's region" not in str(found["warnings"])

    in_world(scenario, names=PAIR)


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_an_excluded_agent_cannot_read_while_the_reset_is_applied(
    in_world, monkeypatch, is_interrupted
):
    rule = '@id("closed") forbid (principal, action == Hive::Action::"recall", resource);'

    async def scenario(world):
        rights = [{"prefix": "acme", "actions": ["recall"]}]
        await world.call("acme-2", "agent_issue", name="clerk", capabilities=rights)
        await homes.back_up(world.machines["acme-1"])
        await propose(world, f"{POLICY}\nrules = '{rule}'")
        secret = await write(world, "acme-2", "Bruno sold", **TRADES)
        await write(world, "acme-2", "Open to all")
        await reset_alone(world)
        if is_interrupted:
            with monkeypatch.context() as patch:
                patch.setattr(WatermarkReview, "_stored_deltas", lambda _: repeat(VOID_ENTRY))
                for _ in range(2):
                    await world.restart("acme-2")
                    await world.advance(5)
                with pytest.raises(HiveError):
                    await world.call("acme-2", "get", id=secret, agent="clerk")
                await world.stop("acme-2")
        await world.restart("acme-2")
        for _ in range(50):
            with suppress(HiveError):
                assert "Bruno" not in str(
                    await world.call("acme-2", "get", id=secret, agent="clerk")
                )
            await world.advance(0.02)
        await world.advance(5)
        listed = await world.call("acme-2", "list", agent="clerk")
        assert [memory["text"] for memory in listed["memories"]] == ["Open to all"]

    in_world(scenario, names=PAIR)


def test_a_certificate_names_a_partners_cut_off_writes(in_world):
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        source = 'namespace = "commons"'
        action = await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.advance(3)
        await world.call("bell-1", "policy_approve", id=action["id"])
        await world.advance(8)
        await write(world, "bell-1", "Bruno sold", namespace="commons")
        await drop_decisions(world, "bell-1")
        await write(world, "acme-1", "Bruno bought")
        _, outstanding = await erase_and_certify(world, "acme-1", "Bruno")
        assert outstanding == ["not searched: commons, cut_off_elsewhere"]
        await world.call("bell-1", "cut_off_drop", all=True)
        await world.advance(3)
        assert not (await erase_and_certify(world, "acme-1", "Bruno"))[1]

    in_world(scenario, names=(*PAIR, "bell-1"))


def test_a_write_whose_approval_survives_a_reset_stays_live(in_world):
    async def scenario(world):
        await propose(world, f'{POLICY}\n[approval]\napprovers = ["acme"]\nactions = ["write"]')
        with pytest.raises(Refused, match="approv"):
            await write(world, "acme-1", "Sold 40 lots", **TRADES)
        (action,) = (await world.call("acme-1", "policy_pending"))["actions"]
        await world.call("acme-1", "policy_approve", id=action["id"])
        await world.advance(80)
        await reset(world)
        await world.advance(10)
        assert await texts(world, "acme-2") == ["Sold 40 lots"]

    in_world(scenario, names=PAIR)


def test_an_org_forget_whose_approval_was_dropped_does_not_block_its_log(in_world):
    async def scenario(world):
        rule = await write(world, "bell-1", "A rule", namespace="commons", durability="quorum:3")
        await world.call("acme-1", "org_expel", name="bell", wait_s=1)
        await world.remove("bell-1")
        await world.advance(5)
        await homes.back_up(world.machines["acme-1"])
        (action,) = (await world.call("acme-2", "org_forget", name="bell", ids=[rule]))["actions"]
        await world.call("acme-1", "policy_approve", id=action["id"])
        await world.advance(80)
        await drop_decisions(world)
        await write(world, "acme-2", "Later", namespace="commons", durability="quorum:2")
        assert await texts(world, "acme-1") == ["A rule", "Later"]
        await world.call("acme-1", "org_forget", name="bell", ids=[rule])
        await world.advance(10)
        assert [await texts(world, node) for node in PAIR] == [["Later"]] * 2

    in_world(scenario, names=(*PAIR, "bell-1"))
