"""`hive doctor` lists each key of a stolen node that is still valid, until its remedy has run."""

import json
import re
import shutil

import pytest

from hive.node.issuer.service import IssuerService
from hive.node.reporting.findings import Code
from hive.trust.identity.held_keys import keys_of_node
from simulations.nodes import homes
from tests.cli.threaded_nodes import world as cli  # noqa: F401
from tests.support.node.node_world import address, eventually
from tests.support.node.shared_agents_world import (
    FIRST,
    ORDINARY,
    PARTNER,
    STANDBY,
    issue,
    with_outsiders,
    with_standby,
    works,
)

pytestmark = pytest.mark.integration

ALL_KEYS = {"root_key_stolen", "org_key_stolen", "issuer_key_stolen", "agent_key_stolen"}


def remedies_in(report):
    """The first remedy of each code."""
    stolen = (found for found in report["findings"] if found["code"].endswith("_key_stolen"))
    return {found["code"]: found["remedy"] for found in reversed(list(stolen))}


# Real nodes, on which the printed commands run.


def printed(nodes, home):
    return remedies_in(json.loads(nodes.type(home, "doctor --json").stdout))


def commands(remedy):
    return re.findall(r"`hive ([^`]+)`", remedy)


def steal_and_restore(nodes, home):
    """The keys are copied with the disk, as `hive keys recover` would bring them back."""
    nodes.ask(home, f"backup {home}-monday")
    nodes.down(home)
    shutil.rmtree(f"{home}/store")
    nodes.ask(home, f"restore {home}-monday")
    nodes.up(home)
    return nodes.ask(home, f"revoke {nodes.nodes[home].own.name} --yes --wait 1")


def move(nodes, home, command):
    """The node runs in a thread of this process, so the command neither stops nor starts it."""
    nodes.down(home)
    moved = nodes.ask(home, f"{command.replace(' --up', '')} --yes")
    nodes.up(home)
    return moved


@pytest.mark.remedy(Code.ROOT_KEY_STOLEN)
def test_a_lone_company_ends_a_theft_with_a_move(cli):  # noqa: F811
    cli.start()
    cli.ask("acme", "remember 'Pump seven leaks'")
    federation = cli.nodes["acme"].federation
    revoked = steal_and_restore(cli, "acme")
    assert any("root, organisation, issuer" in warning for warning in revoked["warnings"])
    remedies = printed(cli, "acme")
    assert remedies.keys() == ALL_KEYS
    ((command,),) = {tuple(commands(remedy)) for remedy in remedies.values()}
    move(cli, "acme", command)
    assert cli.nodes["acme"].federation != federation
    assert not printed(cli, "acme")
    cli.ask("acme", "remember 'After the theft'")
    assert len(cli.ask("acme", "list")["memories"]) == 2


def test_a_partner_learns_of_a_stolen_root_key_and_follows_the_move(cli):  # noqa: F811
    cli.start()
    cli.enrol("bell")
    steal_and_restore(cli, "acme")
    remedies = eventually(lambda: printed(cli, "bell"), "bell reports the theft")
    assert remedies.keys() == {"root_key_stolen"}
    move(cli, "acme", commands(printed(cli, "acme")["root_key_stolen"])[0])

    invite = cli.ask("acme", "invite bell --kind org")["invite"]
    join = commands(remedies["root_key_stolen"])[0].replace("INVITE", invite)
    join = f"{join.replace(' --up', '')} --listen {address()} --no-wait"
    cli.down("bell")
    fingerprint = cli.ask("bell", f"{join} --yes")["fingerprint"]
    cli.ask("acme", f"org approve bell --fingerprint {fingerprint}")
    cli.ask("bell", f"{join} --yes")
    cli.up("bell")
    cli.settle()
    assert not printed(cli, "acme") | printed(cli, "bell")
    cli.share("bell", "acme", "commons")


def test_a_root_holder_expels_a_member_whose_only_node_was_stolen(cli):  # noqa: F811
    cli.start()
    cli.enrol("bell")
    steal_and_restore(cli, "bell")
    own = printed(cli, "bell")
    assert own.keys() == ALL_KEYS - {"root_key_stolen"}
    remedies = eventually(lambda: printed(cli, "acme"), "acme reports the theft")
    assert remedies.keys() == {"org_key_stolen"}
    cli.ask("acme", f"{commands(remedies['org_key_stolen'])[0]} --yes")
    assert not printed(cli, "acme")
    move(cli, "bell", commands(own["org_key_stolen"])[0])
    assert not printed(cli, "bell")
    cli.ask("bell", "remember 'After the theft'")


@pytest.mark.remedy(Code.ORG_KEY_STOLEN)
def test_the_other_root_holders_remove_a_stolen_root_key(cli):  # noqa: F811
    cli.start()
    cli.enrol("bell")
    for home in ("bell", "acme"):
        cli.ask(home, "org holders acme bell --threshold 2")
    eventually(lambda: cli.nodes["bell"].trust.root.record.threshold == 2, "bell has the new root")
    steal_and_restore(cli, "bell")
    assert "root_key_stolen" in eventually(lambda: printed(cli, "acme"), "acme reports the theft")
    cli.fails("acme", "org holders acme bell --threshold 2", 1, "--threshold 2 --renew")
    run = []

    def follow_doctor():
        for home in ("bell", "acme"):
            # A command that has just been completed would start another request.
            if cli.nodes["acme"].trust.root.id != cli.nodes["bell"].trust.root.id:
                return False
            (command,) = commands(printed(cli, "acme")["org_key_stolen"])
            if command.startswith("org holders"):
                run.append(command)
                cli.type(home, command)
        return command.startswith("org expel")

    eventually(follow_doctor, "bell is no root holder")
    assert list(dict.fromkeys(run)) == [
        "org holders acme bell --threshold 2 --renew",
        "org holders acme bell --threshold 1",
        "org holders acme --threshold 1",
    ]
    cli.ask("acme", f"{commands(printed(cli, 'acme')['org_key_stolen'])[0]} --yes")
    assert not printed(cli, "acme")
    cli.ask("acme", "remember 'After the theft'")


@pytest.mark.remedy(Code.AGENT_KEY_STOLEN, Code.ISSUER_KEY_STOLEN)
def test_the_printed_commands_replace_the_keys_of_a_stolen_standby(cli):  # noqa: F811
    cli.start()
    cli.ask("acme", "agent issue app")
    invite = cli.ask("acme", "invite acme-2 --standby")["invite"]
    cli.ask("standby", f"join {invite} --listen {address()}")
    cli.ask("acme", "revoke acme-2 --yes --wait 1")
    cli.ask("acme", "agent issue later")
    assert printed(cli, "acme").keys() == {"issuer_key_stolen", "agent_key_stolen"}
    run = []
    while (remedies := printed(cli, "acme")) and len(run) < 20:
        for command in commands(next(iter(remedies.values()))):
            cli.ask("acme", command)
            run.append(" ".join(command.split()[:3]))
    assert run == [
        "org rotate issuer",
        *["keys rotate app"] * 2,
        *["keys rotate me"] * 2,
        "org revoke acme",
        "org sign end",
        "org combine end",
        "org admit end.revocation",
    ]
    cli.ask("acme", "remember 'After the theft' --agent app")
    cli.ask("acme", "revoke acme-2 --yes --wait 1")
    assert not printed(cli, "acme")


# Simulated nodes.


async def remedies(world, node=FIRST):
    return remedies_in(await world.call(node, "doctor"))


def recorded_keys(world, node):
    found = world.node(node)
    return keys_of_node(found.trust.signed(found.own.record).record)


def test_a_retired_standby_is_no_theft():
    @with_standby
    async def scenario(world):
        await world.call(FIRST, "revoke", name=STANDBY, reason="retired", wait_s=1)
        assert not await remedies(world)


def test_a_stolen_writer_leaves_no_valid_key():
    @with_outsiders
    async def scenario(world):
        await world.call(ORDINARY, "remember", text="By the writer's own agent")
        await world.settle()
        assert not recorded_keys(world, ORDINARY)
        await world.call(FIRST, "revoke", name=ORDINARY, wait_s=1)
        await world.advance(5)
        assert not await remedies(world) | await remedies(world, PARTNER)


def test_a_standby_lists_the_keys_of_a_stolen_first_node():
    @with_standby
    async def scenario(world):
        await world.crash(FIRST)
        await world.call(STANDBY, "revoke", name=FIRST, wait_s=1)
        assert (await remedies(world, STANDBY)).keys() == ALL_KEYS


def test_a_standby_records_the_keys_that_it_inherits():
    @with_standby
    async def scenario(world):
        assert recorded_keys(world, STANDBY) == {"issuer"}
        await world.call(FIRST, "retire", name=FIRST, to=STANDBY)
        await world.advance(70)
        assert recorded_keys(world, STANDBY) == {"issuer", "next-issuer", "org", "root"}


def test_an_agent_with_a_derived_key_needs_a_new_seed():
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "abe", "derived")
        await world.advance(1)
        await world.remove(STANDBY)
        await world.call(FIRST, "revoke", name=STANDBY, wait_s=1)
        await world.call(FIRST, "org_rotate", key="issuer")
        remedy = (await remedies(world))["agent_key_stolen"]
        assert commands(remedy) == ["keys reseed", "keys rotate abe"]
        await world.call(FIRST, "keys_reseed")
        for name in ("abe", "abe", "acme-2-agent", "acme-2-agent", "me", "me"):
            assert "agent_key_stolen" in await remedies(world)
            await world.call(FIRST, "rotate", name=name)
        assert "agent_key_stolen" not in await remedies(world)
        assert await works(world, FIRST, token)


def test_a_restored_node_shows_the_keys_of_an_original_that_recorded_none(in_world, monkeypatch):
    """Release 0.12 recorded no keys."""

    async def scenario(world):
        machine = world.machines[FIRST]
        with monkeypatch.context() as patch:
            patch.setattr(IssuerService, "_keys_on_disk", lambda self: set())
            for _ in range(4):
                await world.jump(0.6)
                await world.advance(70)
            assert not recorded_keys(world, FIRST)
            await homes.back_up(machine)
        await homes.lose_disk(machine)
        await world.restart(FIRST)
        await world.call(FIRST, "revoke", name=FIRST, wait_s=1)
        assert (await remedies(world)).keys() == ALL_KEYS

    in_world(scenario, names=(FIRST,), is_governed=False)
