"""`hive invite --standby`: who gets which keys, and who counts as a full standby."""

from dataclasses import replace
from functools import partial
from unittest.mock import patch

import pytest

from hive.errors import (
    ConfigError,
    HiveError,
    MalformedFrame,
    NotPermitted,
    StateError,
    TransportError,
)
from hive.federation.invites import parse_invite
from hive.node import config
from hive.node.identity.records import FreshKeys, new_identity_request, node_renewal
from hive.node.issuer import enrolment
from hive.node.issuer.handover import seal_handover
from hive.node.issuer.messages import EnrolmentReply
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.standbys import has_standby_mark, is_full_standby
from simulations.nodes import operators
from tests.support.hosts.team import Clone

pytestmark = pytest.mark.integration

FIRST, WRITER = NAMES = ("acme-1", "acme-2")
STANDBY = "acme-3"


@pytest.fixture
def in_acme(in_world):
    return partial(in_world, names=NAMES)


async def add_standby(world, name=STANDBY, inviter=FIRST):
    await operators.enrol_standby(world.machines[inviter], world.add(name))
    await world.settle()
    return world.node(name)


def standbys_seen_by(world, observer):
    trust = world.node(observer).trust
    identities = {name: world.node(name).own for name in world.running}
    return [
        name for name, own in identities.items() if is_full_standby(trust, own.org, own.inception)
    ]


async def sealed_keys(giver, letter):
    answer = await giver.networking.listener.requests.answer(letter.to_body())
    return EnrolmentReply.from_body_untrusted(answer).sealed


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
        for _ in range(2):
            await world.call(WRITER, "issuer_standby", invite=made["invite"])
        await world.advance(20)  # the voters must hear of the new issuer node
        assert world.node(WRITER).own.inception == identity
        assert standbys_seen_by(world, FIRST) == standbys_seen_by(world, WRITER) == [FIRST, WRITER]
        await world.remove(FIRST)
        await world.jump(3)
        await world.advance(20)
        await world.call(WRITER, "remember", text="Its earlier agent still writes")


def test_only_the_invited_node_can_fetch_and_open_the_keys(in_acme):
    @in_acme
    async def scenario(world):
        standby = await add_standby(world)
        first = world.node(FIRST)
        request = standby.identity.standby_keys.request()
        sealed = await sealed_keys(first, request.letter)
        handover = request.open(sealed)
        assert handover.keys[0].keys[0] not in sealed

        stranger = world.node(WRITER).identity.standby_keys.request()
        assert not await sealed_keys(first, stranger.letter)
        redirected = replace(request.letter, datagram_key=stranger.letter.datagram_key)
        assert not await sealed_keys(first, redirected)
        with pytest.raises(MalformedFrame):
            stranger.open(sealed)
        forged = seal_handover(handover, request.letter, world.node(WRITER).keyring.signer("node"))
        with pytest.raises(MalformedFrame, match="not signed"):
            request.open(forged)

        await world.revoke_node(STANDBY)
        assert not await sealed_keys(first, request.letter)
        assert standbys_seen_by(world, FIRST) == [FIRST]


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


def test_a_rotated_key_reaches_the_standbys_but_not_those_that_a_stolen_one_invited(in_acme):
    @in_acme
    async def scenario(world):
        await operators.promote(world.machines[FIRST], world.machines[WRITER])
        await add_standby(world)
        planted = await add_standby(world, "acme-4", inviter=STANDBY)
        first = world.node(FIRST)
        await world.revoke_node(STANDBY)
        await world.call(FIRST, "org_rotate", key="issuer")
        await world.advance(10)
        key = first.keyring.signer("issuer").public
        holders = [name for name in world.names if world.node(name).signers.holds(key.digest)]
        assert holders == standbys_seen_by(world, FIRST) == [FIRST, WRITER]
        findings = (await world.call("acme-4", "doctor"))["findings"]
        (remedy,) = (found["remedy"] for found in findings if found["code"] == "issuer_rotated")
        assert "hive invite acme-4 --standby" in remedy

        service = first.identity.issuer_service
        for letter in (
            node_renewal(planted.keyring, planted.own.record),
            new_identity_request(planted.keyring, planted.own.record, FreshKeys.draw()),
        ):
            _, made = service.renew(letter, is_remote=True)
            assert not has_standby_mark(parse_untrusted(made).record.capabilities)
        with (
            patch.object(planted.identity.issuer_service, "signer_for", return_value=None),
            pytest.raises(NotPermitted, match="lacks the current issuer key"),
        ):
            await world.call("acme-4", "rotate", name="node")

        await operators.promote(world.machines[FIRST], world.machines["acme-4"])
        assert standbys_seen_by(world, FIRST) == [FIRST, WRITER, "acme-4"]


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


def test_a_restored_node_hands_over_no_key_until_it_knows_its_revocations(in_acme):
    @in_acme
    async def scenario(world):
        standby = await add_standby(world)
        letter = standby.identity.standby_keys.request().letter
        first = Clone(world, FIRST)
        await first.back_up()
        world.partition(FIRST)
        await first.restore(lost_disk=True)
        assert not await sealed_keys(world.node(FIRST), letter)
        await first.call("confirm_revocations")
        assert await sealed_keys(world.node(FIRST), letter)
