"""`hive doctor` reports a stolen standby for as long as its issuer key is valid."""

import base64

import pytest

from hive.federation.ceremony import combine_ceremony, sign_ceremony
from hive.federation.file import read_revocation
from tests.support.node.shared_agents_world import FIRST, STANDBY, with_standby

pytestmark = pytest.mark.integration


async def remedies(world):
    findings = (await world.call(FIRST, "doctor"))["findings"]
    return [found["remedy"] for found in findings if found["code"] == "issuer_key_stolen"]


async def end_previous_issuer(world):
    made = await world.call(FIRST, "propose_revocation", name="acme", kind="previous-issuer")
    proposal = made["proposal"].encode()
    signature = sign_ceremony(proposal, world.node(FIRST).keyring)
    founded, _ = read_revocation(
        combine_ceremony(proposal, [signature], world.now_ms), world.now_ms
    )
    records = [base64.b64encode(envelope).decode() for envelope in founded.envelopes]
    await world.call(FIRST, "admit_records", records=records)


def test_the_finding_lasts_until_the_earlier_key_has_ended():
    @with_standby
    async def scenario(world):
        assert not await remedies(world)
        await world.remove(STANDBY)
        await world.call(FIRST, "revoke", name=STANDBY, wait_s=1)
        (remedy,) = await remedies(world)
        assert "hive org rotate issuer" in remedy
        await world.call(FIRST, "org_rotate", key="issuer")
        assert await remedies(world) == [remedy]
        await world.jump(0.6)
        await world.advance(70)
        await end_previous_issuer(world)
        assert not await remedies(world)


def test_a_retired_standby_is_no_theft():
    @with_standby
    async def scenario(world):
        await world.call(FIRST, "revoke", name=STANDBY, reason="retired", wait_s=1)
        assert not await remedies(world)
