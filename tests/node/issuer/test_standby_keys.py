"""`hive invite --standby`: who gets which keys, and who counts as a full standby."""

from unittest.mock import patch

import pytest

from hive.errors import (
    ConfigError,
    HiveError,
    NotPermitted,
    StateError,
    TransportError,
)
from hive.federation.invites import parse_invite
from hive.node import config
from hive.node.issuer import enrolment
from simulations.nodes import operators
from tests.node.issuer.helpers import FIRST, STANDBY, WRITER, add_standby, standbys_seen_by

pytestmark = pytest.mark.integration


def test_a_standby_gets_the_issuer_key_without_its_successor_and_stands_in(in_acme):
    @in_acme
    async def scenario(world):
        await world.stop(FIRST)
        config.amend(world.machines[FIRST].home.config_file, offline_recall_days=7)
        await world.settle()
        assert standbys_seen_by(world, FIRST) == []
        memory = await world.call(FIRST, "remember", text="Pump seven leaks")
        standby = await add_standby(world)
        first = world.node(FIRST)
        assert (
            standbys_seen_by(world, FIRST) == standbys_seen_by(world, STANDBY) == [FIRST, STANDBY]
        )
        current, successor = first.keyring.material("issuer")
        assert standby.keyring.material("issuer")[0] == current
        assert successor not in standby.keyring.series("issuer").keys
        assert not {"root", "org"} & {*standby.keyring.names()}
        assert standby.settings.offline_recall_days == 7

        await world.remove(FIRST)
        await world.jump(3)
        await world.advance(20)
        own = await world.call(STANDBY, "remember", text="Pump seven is repaired")
        memories = [await world.call(STANDBY, "get", id=made["id"]) for made in (memory, own)]
        assert memories[0]["author"] == memories[1]["author"]
        await world.call(WRITER, "remember", text="Renewed by the standby")
        assert standbys_seen_by(world, STANDBY) == [STANDBY]


def test_a_writer_becomes_a_standby_in_place(in_acme):
    @in_acme
    async def scenario(world):
        identity = world.node(WRITER).own.inception
        plain = await world.call(FIRST, "invite", name="other", writer=True)
        with pytest.raises(StateError, match="not for a standby"):
            await world.call(WRITER, "issuer_standby", invite=plain["invite"])
        for limit in ({"uses": 2}, {"kind": "agent"}, {"capabilities": [{"actions": ["recall"]}]}):
            with pytest.raises(ConfigError, match="one node with all"):
                await world.call(FIRST, "invite", name=WRITER, standby=True, **limit)
        made = await world.call(FIRST, "invite", name=WRITER, standby=True)
        assert made["invite"].startswith("hive:standby:")
        assert "hands over the issuer key" in made["warnings"][0]
        with pytest.raises(StateError, match="this node made the invite"):
            await world.call(FIRST, "issuer_standby", invite=made["invite"])
        for is_changed in (True, False):
            done = await world.call(WRITER, "issuer_standby", invite=made["invite"])
            assert done["changed"] is is_changed
        await world.advance(20)  # the voters must hear of the new issuer node
        assert world.node(WRITER).own.inception == identity
        assert standbys_seen_by(world, FIRST) == standbys_seen_by(world, WRITER) == [FIRST, WRITER]
        await world.remove(FIRST)
        await world.jump(3)
        await world.advance(20)
        await world.call(WRITER, "remember", text="Its earlier agent still writes")


def test_a_standbys_invite_works_only_at_the_node_that_made_it(in_acme):
    @in_acme
    async def scenario(world):
        standby = await add_standby(world)
        made = await world.call(FIRST, "invite", name="acme-4", standby=True)
        role = world.node(FIRST).identity.issuer_service.standby_role
        assert parse_invite(made["invite"]).id in role.stored.invites
        role.stored = standby.identity.issuer_service.standby_role.stored
        with pytest.raises(NotPermitted, match="does not know the invite"):
            await operators.join_node(world.add("acme-4"), made["invite"])


def test_a_first_node_that_was_reverted_to_before_its_invite_rejoins_its_standby(in_acme):
    @in_acme
    async def scenario(world):
        await add_standby(world)
        await world.revert(FIRST)
        await world.settle()
        await world.advance(5)
        assert (
            standbys_seen_by(world, FIRST) == standbys_seen_by(world, STANDBY) == [FIRST, STANDBY]
        )


def test_an_interrupted_join_continues_and_the_standby_keeps_to_its_region(in_acme):
    @in_acme
    async def scenario(world):
        await world.remove(WRITER)
        await world.stop(FIRST)
        config.amend(world.machines[FIRST].home.config_file, residency=("acme/eu=local",))
        await world.restart(FIRST)
        await world.advance(12)
        await world.call(FIRST, "remember", text="Bruno lives in Bonn", namespace="acme/eu")
        await world.call(FIRST, "remember", text="Pump seven leaks")
        made = await world.call(FIRST, "invite", name=STANDBY, standby=True, region="us")
        machine = world.add(STANDBY)
        with (
            patch.object(enrolment, "fetch_keys", side_effect=TransportError("cut")),
            pytest.raises(TransportError),
        ):
            await operators.join_node(machine, made["invite"])
        await world.crash(FIRST)
        await world.restart(FIRST)
        await operators.join_node(machine, made["invite"])
        await world.advance(20)
        assert world.files_containing(STANDBY, "Pump seven leaks")
        assert not world.files_containing(STANDBY, "Bruno lives")
        with pytest.raises(HiveError, match=r"region|residency"):
            await world.call(STANDBY, "remember", text="Clara", namespace="acme/eu")


def test_a_long_expired_writer_is_promoted_but_not_one_that_missed_its_revocation(in_acme):
    @in_acme
    async def scenario(world):
        await operators.enrol_node(world.machines[FIRST], world.add(STANDBY))
        await world.settle()
        for name in (WRITER, STANDBY):
            await world.stop(name)
        await world.revoke_node(WRITER)
        await world.jump(40)
        await world.advance(12)
        made = await world.call(FIRST, "invite", name=STANDBY, standby=True)
        arguments = {"invite": made["invite"]}
        with pytest.raises(NotPermitted, match="refused: this node was revoked"):
            await world.machines[WRITER].call_stopped("issuer_standby", None, arguments)
        await world.machines[STANDBY].call_stopped("issuer_standby", None, arguments)
        await world.restart(STANDBY)
        assert standbys_seen_by(world, FIRST) == [FIRST, STANDBY]
