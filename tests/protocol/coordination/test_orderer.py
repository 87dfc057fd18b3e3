from hive.protocol.coordination.messages import Status, Verb
from hive.protocol.coordination.table import PAGE_ENTRY_COUNT_MAX, unpack
from tests.protocol.coordination.helpers import Rig

YEAR_S = 365 * 86_400


def test_a_writer_whose_lock_expired_cannot_overwrite_the_next_writer():
    rig = Rig()
    assert rig.ask(Verb.LOCK, 1) == {1: Status.OK}
    assert rig.ask(Verb.LOCK, 2) == {}
    assert rig.ask(Verb.LOCK, 2, at_s=7) == rig.ask(Verb.SWAP, 2, at_s=7) == {2: Status.OK}
    assert rig.ask(Verb.SWAP, 1, at_s=7) == {1: Status.CONFLICT}


def test_a_restarted_orderer_recognises_a_repeated_swap():
    rig = Rig()
    rig.ask(Verb.SWAP, 1)
    rig.restart()
    assert rig.ask(Verb.SWAP, 1) | rig.ask(Verb.SWAP, 2) == {1: Status.OK, 2: Status.CONFLICT}


def test_a_clock_that_is_years_ahead_drops_other_claims_only_from_a_full_page():
    rig = Rig()
    keys = [number.to_bytes(16) for number in range(PAGE_ENTRY_COUNT_MAX + 1)]
    for nonce, key in enumerate(keys[:-2], 1):
        rig.ask(Verb.SWAP, nonce, key=key, ttl_ms=60_000)
    for nonce, key in enumerate(keys[-2:], 1_000):
        answer = rig.ask(Verb.SWAP, nonce, 3 * YEAR_S, key, confirmed_ms=2_000, ttl_ms=60_000)
        assert answer == {nonce: Status.OK}
        assert len(unpack(rig.table.pages[0])) == PAGE_ENTRY_COUNT_MAX
    assert rig.ask(Verb.SWAP, 2_000, at_s=3, key=keys[0]) == {2_000: Status.CONFLICT}
