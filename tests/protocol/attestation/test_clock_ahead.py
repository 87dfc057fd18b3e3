"""What an issuer signed while its clock was ahead does not block later writes."""

from __future__ import annotations

import pytest

from hive.protocol.commands import AdmitRecords, Authored
from hive.trust.envelope import sign_record
from hive.trust.identity.issuing import renew_issuer
from hive.trust.records import RevocationRecord
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import Inception
from simulations.peers.world.federation import START_US
from tests.support.protocol.peer_federation import found, key
from tests.support.protocol.peer_world import World

DAY_US = 86_400 * SECOND_US


@pytest.mark.parametrize("is_renewed", [False, True], ids=["revoked", "renewed and revoked"])
def test_a_revocation_dated_in_the_future_does_not_stop_other_agents_writes(
    is_renewed: bool,
) -> None:
    """Its issuer is the only one of the federation, and may have been renewed meanwhile."""
    federation = found("acme")
    org, world = federation.orgs["acme"], World(federation)
    scribe, me = org.agent("scribe"), org.agent("me")
    one = world.add("acme", "acme-1", agents=(scribe,), is_issuer=True)
    two = world.add("acme", "acme-2", agents=(me,))
    world.join_all(one, two)
    world.run(15)
    one.skew_us = 20 * DAY_US
    at_ms = (START_US + world.now_us + one.skew_us) // MILLISECOND_US
    renewed = renew_issuer(org.record, (key("acme-org"),), org.issuer, not_before_ms=at_ms)
    revocation = make_revocation(
        federation=federation.id,
        org=Inception(org.record.record.inception),
        signer_record=(renewed if is_renewed else org.issuer).id,
        subject=Inception(scribe.record.inception),
        generation=0,
        reason=COMPROMISED,
        at_ms=at_ms,
    )
    signed = sign_record(revocation, org.issuer_key)
    made = (renewed.to_bytes(), signed.to_bytes()) if is_renewed else (signed.to_bytes(),)
    world.ask(one, AdmitRecords(made))
    world.run(1)
    assert one.peer.core.trust.records_of(RevocationRecord)
    one.skew_us = 0
    world.run(60)
    assert bool(two.peer.core.trust.revocation_index) is not is_renewed
    asked = world.remember(two, me, "it is right again")
    world.run(1)
    assert isinstance(two.answers[asked], Authored)
