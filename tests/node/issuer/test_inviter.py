"""An invite admits up to its number of nodes, and the issuer keeps to the node quota."""

import pytest
import trio

from hive.errors import ConfigError, NotPermitted, StateError, TransportError
from hive.node.issuer import enrolment
from simulations.nodes import operators
from tests.node.issuer.helpers import ALONE, invite, join, restart


async def race(world, text, count):
    """Joins concurrently. Returns the new homes, and the refusals by folder."""
    made, refused = [], {}

    async def attempt(folder):
        try:
            made.append(await join(world, text, folder))
        except NotPermitted as error:
            refused[folder] = str(error)

    async with trio.open_nursery() as nursery:
        for number in range(count):
            nursery.start_soon(attempt, f"racer-{number}")
    return made, refused


def test_concurrent_joins_and_a_crash_do_not_exceed_the_uses(in_world):
    async def scenario(world):
        text = await invite(world, 3)
        assert (await join(world, text, "first")).name == "pod-1"
        await restart(world)
        made, refused = await race(world, text, 4)
        assert sorted((x.name, x.agent) for x in made) == [
            ("pod-2", "pod-2-agent"),
            ("pod-3", "pod-3-agent"),
        ]
        assert ["used up" in each for each in refused.values()] == [True, True]
        assert await world.call("acme-1", "invite_list") == {"invites": []}
        assert (await join(world, await invite(world, 2), "later")).name == "pod-4"

    in_world(scenario, **ALONE)


def test_a_node_gets_the_name_it_asks_for_only_if_that_is_free_and_valid(in_world):
    async def scenario(world):
        text = await invite(world, 4)
        await world.call("acme-1", "invite", name="db")
        with pytest.raises(NotPermitted, match="not a valid name"):
            await join(world, text, "bad", name="Not a name")
        asked = enumerate(("web", "web", "acme-1", "db"))
        given = [(await join(world, text, f"n{at}", name=name)).name for at, name in asked]
        assert given == ["web", "web-1", "acme-1-1", "db-1"]
        with pytest.raises(ConfigError, match="several times"):
            await world.call("acme-1", "invite", name="scribe", kind="agent", uses=2)

    in_world(scenario, **ALONE)


def test_a_reverted_issuer_learns_the_lost_uses_from_the_newest_node(in_world):
    async def scenario(world):
        text = await invite(world, 2)
        await world.snapshot("acme-1")
        await join(world, text, "never-started")
        machine = world.add("acme-2")
        await join(world, text, "acme-2", name="acme-2", listen=machine.listen)
        await operators.first_start(machine)
        await world.settle()
        await world.revert("acme-1")
        await world.settle()
        with pytest.raises(NotPermitted, match="used up"):
            await join(world, text, "third")

    in_world(scenario, **ALONE)


def test_after_expiry_only_a_node_whose_answer_was_lost_can_finish(in_world, monkeypatch):
    def lose(*_):
        raise TransportError("lost")

    async def scenario(world):
        text = (await world.call("acme-1", "invite", name="pod", uses=3, hours=1))["invite"]
        with monkeypatch.context() as patch:
            patch.setattr(enrolment, "_opened", lose)
            with pytest.raises(TransportError):
                await join(world, text, "answered")
        await world.stop("acme-1")
        with pytest.raises(TransportError):
            await join(world, text, "unheard")
        await world.jump(0.1)
        with pytest.raises(StateError, match="expired"):
            await join(world, text, "unheard")
        await world.restart("acme-1")
        with pytest.raises(NotPermitted, match="expired"):
            await join(world, text, "unheard")
        assert (await join(world, text, "answered")).name == "pod-1"

    in_world(scenario, **ALONE)


def test_the_quota_refuses_invites_and_joins_until_a_node_retires_or_it_is_raised(in_world):
    async def scenario(world):
        await operators.enrol_org(world.machines["acme-1"], world.add("bell-1"), "bell", nodes=2)
        await world.settle()
        text = await invite(world, 3, "bell-1")
        (made,), refused = await race(world, text, 3)
        for each in refused.values():
            assert "quota is full: 2 of 2" in each
            assert "hive org grant bell --nodes 3" in each
        with pytest.raises(NotPermitted, match="quota"):
            await world.call("bell-1", "invite", name="other")
        second, third = refused
        await world.call("bell-1", "revoke", name=made.name, reason="retired", wait_s=1)
        assert (await join(world, text, second)).name == "pod-2"
        await world.call("acme-1", "org_grant", name="bell", nodes=3)
        await world.advance(10)
        assert (await join(world, text, third)).name == "pod-3", "a refusal spends no use"

    in_world(scenario, **ALONE)
