"""No other organisation can take private memory away."""

import pytest

from hive.errors import Refused
from hive.protocol.authoring import Authoring
from simulations.nodes import homes

NAMES = ("acme-1", "bell-1", "bell-2")
BELL = NAMES[1:]


async def authors(world, node, agent=None):
    listed = await world.call(node, "list", agent)
    return {memory["text"]: memory["author_name"] for memory in listed["memories"]}


async def wait_for_exit(world):
    for _ in range(60):
        if all(world.node(name).identity.departure.is_erased for name in BELL):
            return
        await world.advance(5)
    raise AssertionError("the exit did not arrive")


async def end_membership(world, how):
    if how == "left":
        await world.call("bell-1", "org_leave")
    else:
        await world.call("acme-1", "org_expel", name="bell", reason=how)
    await wait_for_exit(world)


@pytest.mark.parametrize("how", ["left", "compromised"])
def test_private_memory_works_on_all_nodes_long_after_an_exit(in_world, how):
    async def scenario(world):
        await world.call("bell-1", "agent_issue", name="host")
        first = await world.call("bell-1", "remember", "host", text="tabs", namespace="bell")
        await world.call("acme-1", "remember", text="foreign", namespace="commons")
        await world.settle()
        await end_membership(world, how)
        assert (await world.call("bell-1", "recall", "host", text="tabs"))["hits"]
        assert (await world.call("bell-1", "capabilities", "host"))["can_write"]
        await world.call("bell-1", "remember", "host", text="soon", namespace="bell")
        findings = (await world.call("bell-1", "doctor"))["findings"]
        # A frame that was on its way when the link ended is reported as refused.
        assert {finding["code"] for finding in findings} - {"no_session"} == {"departed"}
        assert "hive init --move" in findings[0]["remedy"]
        for name in NAMES:
            await world.crash(name)
        await world.jump(400)
        for name in BELL:
            await world.restart(name)
        await world.advance(90)
        await world.call("bell-2", "agent_issue", name="new")
        await world.call("bell-2", "remember", "new", text="late", namespace="bell")
        await world.call("bell-1", "forget", "host", ids=[first["id"]])
        await world.advance(10)
        for name, agent in zip(BELL, ("host", "new"), strict=True):
            assert await authors(world, name, agent) == {"soon": "host", "late": "new"}

    in_world(scenario, names=NAMES)


def test_a_move_keeps_the_writes_from_before_the_expulsion_was_known(in_world):
    async def scenario(world):
        await world.call("bell-1", "agent_issue", name="host")
        await world.settle()
        world.partition(*BELL)
        for namespace in ("commons", "bell/commons"):
            await world.call("bell-1", "remember", "host", text=namespace, namespace=namespace)
        await world.call("acme-1", "org_expel", name="bell", wait_s=1)
        await world.advance(330)
        await world.call(
            "bell-1", "remember", "host", text="queued", namespace="commons", queue=True
        )
        assert world.node("bell-1").outbox.entries
        world.heal()
        await wait_for_exit(world)
        await world.advance(10)
        assert not await authors(world, "acme-1")
        await homes.found_and_move(world.machines["bell-1"])
        await homes.follow(world.machines["bell-1"], world.machines["bell-2"])
        for name in BELL:
            kept = await authors(world, name)
            assert kept == dict.fromkeys(("commons", "bell/commons", "queued"), "host")

    in_world(scenario, names=NAMES)


def test_a_former_member_writes_nothing_shared(in_world, monkeypatch):
    async def scenario(world):
        await end_membership(world, "left")
        with pytest.raises(Refused, match="not a private namespace") as raised:
            await world.call("bell-1", "remember", text="late", namespace="commons", queue=True)
        assert "hive init --move" in raised.value.hint
        monkeypatch.setattr(Authoring, "_command_refusal", lambda *arguments: None)
        with pytest.raises(Refused, match="not a private namespace"):  # by ingress
            await world.call("bell-1", "remember", text="late", namespace="commons")

    in_world(scenario, names=NAMES)


def test_those_whom_their_own_organisation_revoked_stay_out(in_world):
    async def scenario(world):
        for agent in ("before", "after"):
            await world.call("bell-1", "agent_issue", name=agent)
        await world.revoke_agent("bell-1", "before")
        await end_membership(world, "retired")
        await world.call("bell-1", "remember", "after", text="kept", namespace="bell")
        await world.call("bell-2", "remember", text="sealed", namespace="bell")
        await world.revoke_agent("bell-1", "after")
        await world.revoke_node("bell-2")
        await world.advance(10)
        for node, agent in (("bell-1", "before"), ("bell-1", "after"), ("bell-2", "")):
            for operation in ("recall", "remember"):
                with pytest.raises(Refused, match="revoked"):
                    await world.call(node, operation, agent, text="kept", namespace="bell")
        await homes.found_and_move(world.machines["bell-1"])
        agents = (await world.call("bell-1", "agents"))["agents"]
        assert not {"before", "after"} & {agent["name"] for agent in agents}
        assert (await authors(world, "bell-1")).keys() == {"kept", "sealed"}

    in_world(scenario, names=NAMES)


def test_a_private_policy_and_a_restore_need_no_voters_after_an_exit(in_world):
    async def scenario(world):
        source = 'namespace = "bell"\naudit_reads = true\n'
        await world.call("bell-1", "policy_propose", source=source, approve=True)
        await world.advance(30)
        assert world.node("bell-1").access.policies.of("bell").audits_reads
        await end_membership(world, "retired")
        await world.advance(120)
        await world.call("bell-1", "remember", text="saved", namespace="bell")
        before = world.node("bell-1").store.last_row()
        assert (await world.call("bell-1", "recall", text="saved"))["hits"]
        await world.advance(10)
        assert world.node("bell-1").store.last_row() > before  # the read log
        await homes.back_up(world.machines["bell-1"])
        await homes.lose_disk(world.machines["bell-1"])
        await world.restart("bell-1")
        await world.advance(30)
        await world.call("bell-1", "remember", text="restored", namespace="bell")
        assert (await authors(world, "bell-1")).keys() == {"saved", "restored"}

    in_world(scenario, names=NAMES)
