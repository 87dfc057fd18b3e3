from hive.protocol.coordination.liveness import SLOW_US_FIRST, Liveness
from hive.wire.randomness import Stream

PEER = b"backup"


def test_a_backup_that_stalls_again_stays_out_for_longer_unless_it_reconnects():
    liveness = Liveness(Stream(b"seed", "liveness"))
    pause_us = SLOW_US_FIRST * 3 // 2  # longer than the first delay with its jitter
    liveness.stalled(PEER, 0)
    liveness.stalled(PEER, 1)  # another transfer notices the same stall
    assert liveness.is_slow(PEER, SLOW_US_FIRST - 1)
    assert not liveness.is_slow(PEER, pause_us)
    liveness.stalled(PEER, pause_us)
    assert liveness.is_slow(PEER, 2 * pause_us)
    liveness.reconnected(PEER)
    assert not liveness.is_slow(PEER, 2 * pause_us)
