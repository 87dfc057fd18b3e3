"""A new node starts with its inviter's residency and retention, and stores what `--allow` names."""

from dataclasses import replace

import pytest

from hive.node import config
from simulations.nodes.operators import join_node

pytestmark = pytest.mark.integration

RULES = {"residency": ("acme/eu=local",), "retention": ("acme/chat=1",)}


async def restart_with(world, name, **settings):
    await world.stop(name)
    file = world.machines[name].home.config_file
    config.write(file, replace(config.load(file, environment={}), **settings))
    await world.restart(name)


async def add(world, name, **terms):
    invite = await world.call("acme-1", "invite", name=name, **terms)
    await join_node(world.add(name), invite["invite"])


async def differences(world, name):
    findings = (await world.call(name, "doctor"))["findings"]
    return [each["detail"] for each in findings if each["code"] == "rules_differ"]


@pytest.mark.parametrize("writer", [True, False])
def test_a_new_node_gets_the_rules_and_an_existing_one_is_named(in_world, writer):
    @in_world
    async def scenario(world):
        await restart_with(world, "acme-1", **RULES)
        await add(world, "acme-9", writer=writer, region="us-east")
        settings = world.node("acme-9").settings
        assert (settings.residency, settings.retention) == tuple(RULES.values())
        assert settings.interest == world.node("acme-2").settings.retention == ()
        await world.call("acme-1", "remember", text="Bruno lives in Bonn", namespace="acme/eu")
        await world.advance(30)
        assert not world.files_containing("acme-9", "Bonn")
        assert await differences(world, "acme-1") == [
            "acme-2 lacks residency acme/eu=local; acme-2 lacks retention acme/chat=1"
        ]
        assert "acme-1 has retention acme/chat=1" in (await differences(world, "acme-2"))[0]

        await restart_with(world, "acme-2", **RULES)
        await restart_with(world, "acme-9", retention=())  # it is meant to keep memories longer
        await world.advance(30)
        assert await differences(world, "acme-1") == ["acme-9 lacks retention acme/chat=1"]
        assert world.node("acme-9").settings.retention == ()


def test_a_writer_stores_only_what_its_invite_allows(in_world):
    @in_world
    async def scenario(world):
        await world.call("acme-1", "remember", text="Dismiss Dora", namespace="acme/board")
        await world.call("acme-1", "remember", text="We open at nine", namespace="acme/kiosk")
        allowed = [{"prefix": "acme/kiosk", "actions": ["remember", "recall"]}]
        await add(world, "acme-9", writer=True, capabilities=allowed)
        await world.advance(30)
        await world.call("acme-9", "remember", text="We close at six")
        await world.advance(10)
        assert world.files_containing("acme-9", "nine")
        assert world.files_containing("acme-1", "six")
        assert not world.files_containing("acme-9", "Dismiss")
        assert world.node("acme-9").settings.strict_interest, "super-peer duty would widen it"
