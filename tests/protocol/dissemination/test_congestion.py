import pytest

from hive.protocol.dissemination import events
from hive.protocol.dissemination.messages import CELL, ID_BYTES, Credit, IHave, Sent, WantPushes
from hive.protocol.limits.load_meter import SPACING_US_MAX
from hive.protocol.limits.load_state import Load
from hive.protocol.machine import Received
from hive.protocol.settings.dissemination import DisseminationConfig
from hive.wire.clock import SECOND_US
from tests.protocol.dissemination.helpers import PEER, SIZE, Writer


def test_a_relay_gains_no_time_by_replays_refused_copies_or_a_claimed_backlog():
    node = Writer()
    honest = b"h" * 20
    id = b"w" * ID_BYTES
    place = events.Place(b"bell", "eu", CELL)
    node.tell(events.MemberKnown(honest, place))
    node.tell(events.LinkOpened(honest, place))
    node.hear(Credit(0, 1))
    node.tell(events.Pushed(PEER, 1, False, b"", (id,), SIZE))
    node.machine.tree.not_taken(id)
    node.tell(Received(honest, IHave("commons", id, b"\1").to_body()))
    for _ in range(3):
        node.tell(events.Pushed(PEER, 1, False, b"", (b"o" * ID_BYTES,), 64 * SIZE))
        node.hear(Sent(0, 10**9, 10**9))
        node.wait()
    assert node.sent(WantPushes) == [WantPushes(id)]
    assert node.machine.tree.congestion.backlog_count(node.now_us) == 0


def test_a_relay_gains_no_time_by_its_own_large_writes_or_by_invented_ids():
    node = Writer()
    own = events.StoredDelta(b"o" * ID_BYTES, "commons", (), 0, bytes(64 * SIZE))
    withheld = b"w" * ID_BYTES
    node.tell(events.Pushed(PEER, 1, False, b"", (own.id,), 64 * SIZE))
    node.tell(events.DeltasStored((own,), PEER))
    node.hear(IHave("commons", withheld, b"\1"))
    node.wait()
    node.wait()
    assert node.sent(WantPushes) == [WantPushes(withheld)]
    assert not node.machine.tree.missing.has_old(node.now_us, is_busy=False)


@pytest.mark.parametrize(
    ("count", "size", "spacing_us", "load"),
    [
        (8, 100, 0, Load.QUIET),
        (9, 100, 0, Load.FLOWING),
        (1, 16 * SIZE, 0, Load.FLOWING),
        (1, 64 * SIZE, 0, Load.BEHIND),
        (1, 100, SPACING_US_MAX, Load.BUSY),
        (1, 64 * SIZE, SPACING_US_MAX, Load.OVERLOADED),
    ],
)
def test_the_load_follows_the_pushes_and_the_meter_and_ends_with_them(
    count, size, spacing_us, load
):
    node = Writer()
    node.meter.spacing_us = spacing_us
    node.receive(count, size)
    assert node.loads == (load, load)
    node.meter.spacing_us = 0
    node.now_us += 10 * SECOND_US
    assert node.loads == (Load.QUIET, Load.QUIET)


def test_a_neighbours_claims_do_not_make_reconciliation_wait():
    node = Writer()
    node.hear(Credit(0, 60_000))
    node.hear(Sent(0, 10**9, 10**9))
    node.receive(1, 100)
    assert node.loads == (Load.BUSY_NEARBY, Load.QUIET)
    assert node.machine.tree.congestion.load_in(None, node.now_us) is Load.QUIET


def test_an_old_missing_id_makes_reconciliation_wait_longer_at_a_busy_node():
    node = Writer()
    node.meter.spacing_us = SPACING_US_MAX
    node.hear(IHave("commons", b"w" * ID_BYTES, b"\1"))
    node.now_us += DisseminationConfig().tree.graft_longest_us + 1
    node.receive(1, 100)
    assert node.loads == (Load.BUSY, Load.OVERLOADED)
