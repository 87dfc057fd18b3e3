"""An organisation's quota of permanent records is bounded, and grows with time."""

from hive.trust.envelope import sign_record
from hive.trust.records import SealEntry
from hive.trust.revocation import RETIRED, make_revocation
from hive.trust.seals.paged_seals import paged
from hive.trust.verdicts import Admitted
from hive.trust.verification.state import PERIOD_MS, TrustConfig, TrustState
from simulations.peers.world.federation import FOUNDED_MS
from tests.support.protocol.peer_federation import found


def revoker(**limits):
    """A function that offers the nth revocation by an issuer, and says whether it was admitted."""
    federation = found("acme", threshold=1)
    acme, state = federation.orgs["acme"], TrustState(federation.id, TrustConfig(**limits))
    for envelope in federation.records:
        state.admit(envelope, FOUNDED_MS)

    def revoke(number, periods=0, log_count=0):
        record = make_revocation(
            federation=federation.id,
            org=acme.record.record.inception,
            signer_record=acme.issuer.id,
            subject=number.to_bytes(32),
            generation=0,
            reason=RETIRED,
            at_ms=acme.issuer.record.not_before_ms,
            seal=[SealEntry(n.to_bytes(32), 1, bytes(32)) for n in range(log_count)],
        )
        signed = sign_record(paged(record)[0] if log_count else record, acme.issuer_key)
        now_ms = FOUNDED_MS + periods * PERIOD_MS + 1_000
        return isinstance(state.admit(signed.to_bytes(), now_ms), Admitted)

    return revoke


def test_the_allowance_of_revocations_grows_each_period():
    revoke = revoker(revocation_count_max=4)
    assert [revoke(n) for n in range(3)] == [True, True, False]
    assert [revoke(n, periods=1) for n in range(2, 5)] == [True, True, False]


def test_paged_seals_have_their_own_growing_allowance():
    revoke = revoker(seal_entry_count_max=1, paged_entry_count_max=80)
    assert revoke(0, log_count=40)
    assert not revoke(1, log_count=10)
    assert revoke(1, periods=1, log_count=10)
