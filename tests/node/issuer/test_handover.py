from dataclasses import replace
from unittest.mock import patch

import pytest

from hive.errors import MalformedFrame, NotPermitted
from hive.node.identity.records import FreshKeys, new_identity_request, node_renewal
from hive.node.issuer.handover import seal_handover
from hive.node.issuer.messages import EnrolmentReply
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.standbys import has_standby_mark
from simulations.nodes import operators
from tests.node.issuer.helpers import FIRST, STANDBY, WRITER, add_standby, standbys_seen_by
from tests.support.hosts.team import Clone

pytestmark = pytest.mark.integration


async def sealed_keys(giver, letter):
    answer = await giver.networking.listener.requests.answer(letter.to_body())
    return EnrolmentReply.from_body_untrusted(answer).sealed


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
