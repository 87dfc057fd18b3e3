"""What a second machine must not gain or share. Each case has a control that is accepted."""

from dataclasses import replace
from functools import partial
from unittest.mock import patch

import pytest
import trio

from hive.memory.sharing import Sharing
from hive.node.issuer.enrolment import join
from hive.node.projects.decision_markers import Change, DecisionMarkers
from simulations.nodes import operators

pytestmark = pytest.mark.integration

ACTIONS = ["recall", "remember", "forget_own"]
SHARED = "commons/shop"


def prefixes_of(node):
    return {right.prefix for right in node.trust.signed(node.own.record).record.capabilities}


def test_a_writer_with_chosen_rights_gains_no_namespace_at_renewal(in_world):
    async def scenario(world):
        rights = [{"prefix": "acme/web", "actions": [*ACTIONS, "issue_agent"]}]
        made = await world.call("acme-1", "invite", name="acme-2", writer=True, capabilities=rights)
        machine = world.add("acme-2")
        enrol = partial(join, machine.home.path, made["invite"], listen=machine.listen)
        await trio.to_thread.run_sync(partial(enrol, run=trio.from_thread.run))
        await operators.first_start(machine)
        first_record = world.node("acme-2").own.record
        for _ in range(3):
            await world.jump(4)
            await world.settle()
        assert world.node("acme-2").own.record != first_record
        assert prefixes_of(world.node("acme-2")) == {"acme/web"}

    in_world(scenario, names=("acme-1",), is_governed=False)


def test_a_start_by_a_revoked_author_shares_nothing(team):
    @team
    async def scenario(world, ann, bob):
        node = world.node(ann.node)
        rights = [{"prefix": name, "actions": ACTIONS} for name in (ann.org, "commons")]
        await ann.call("agent_issue", name="leaver", capabilities=rights)
        markers = DecisionMarkers(node)
        with patch.object(node, "settings", replace(node.settings, agent="leaver")):
            await markers._write(Change.STARTED, SHARED, Sharing("shop", changed_ms=world.now_ms))
        assert markers.applied_to(Sharing("shop")).bound == SHARED

        await world.call(ann.node, "revoke", name="leaver", reason="retired")
        assert node.store.forgets_of(markers._target(Change.STARTED, "shop"))
        assert not markers.applied_to(Sharing("shop")).bound


def test_the_start_of_another_project_does_not_share_this_one(team):
    @team
    async def scenario(world, ann, bob):
        markers = DecisionMarkers(world.node(ann.node))
        await markers._write(Change.STARTED, SHARED, Sharing("shop", changed_ms=world.now_ms))
        diary = Sharing("diary", other_names=("shop",))
        assert not markers.applied_to(diary).bound
        assert markers.applied_to(diary._replace(merged_names=("shop",))).bound == SHARED
