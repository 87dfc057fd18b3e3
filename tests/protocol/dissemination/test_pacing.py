"""One link's window and spacing, and the load that sets the spacing."""

import pytest

from hive.protocol.dissemination import events
from hive.protocol.dissemination.config import DisseminationConfig
from hive.protocol.dissemination.disseminator import Disseminator
from hive.protocol.dissemination.flow import REPORT_US, WINDOW_BYTES_MIN, FlowPorts, Inflow
from hive.protocol.dissemination.load import JOBS_PER_BATCH, SPACING_US_MAX, LoadMeter
from hive.protocol.dissemination.messages import (
    CELL,
    ID_BYTES,
    CancelPushes,
    Credit,
    IHave,
    Push,
    Sent,
    WantPushes,
)
from hive.protocol.limits.load_state import Load
from hive.protocol.machine import Received, Send, Ticked
from hive.protocol.messages import Records
from hive.protocol.reconciliation.holds import WAITS, Holds
from hive.wire.clock import SECOND_US, Now
from hive.wire.schema import label_of_untrusted

PEER = b"p" * 20
SIZE = 1_024
WINDOW_COUNT = WINDOW_BYTES_MIN // SIZE


class Writer:
    """A node with one neighbour."""

    def __init__(self):
        self.now_us = 10 * SECOND_US
        self.frames = []
        self.forbidden = set()
        self.uncommitted = set()
        self.count = 0
        self.meter = LoadMeter()
        place = events.Place(b"acme", "eu", CELL)
        self.machine = Disseminator(
            DisseminationConfig(),
            b"w" * 20,
            place,
            ("",),
            lambda peer, namespace, regions: namespace not in self.forbidden,
            b"seed",
            is_durable=lambda payload: payload.id not in self.uncommitted,
            flow=FlowPorts(is_paced=lambda peer: True, meter=self.meter),
        )
        self.tell(events.MemberKnown(PEER, place))
        self.tell(events.LinkOpened(PEER, place))
        self.tell(events.InterestHeard(PEER, ("",)))

    def tell(self, event):
        effects = self.machine.handle(event, Now(self.now_us, self.now_us))
        self.frames += [effect.payload for effect in effects if isinstance(effect, Send)]

    def hear(self, message):
        self.tell(Received(PEER, message.to_body()))

    def write(self, count=1, org=b"acme", namespace="commons"):
        ids = [(self.count + number).to_bytes(ID_BYTES) for number in range(count)]
        self.count += count
        for id in ids:
            delta = events.StoredDelta(id, namespace, (), 0, id.ljust(SIZE), id, org, (id,))
            self.tell(events.DeltasStored((delta,), None))
        return ids

    def receive(self, count, size):
        for _ in range(count):
            self.count += 1
            id = self.count.to_bytes(ID_BYTES)
            delta = events.StoredDelta(id, "commons", (), 0, bytes(size))
            self.tell(events.Pushed(PEER, 1, False, b"", (id,), size))
            self.tell(events.DeltasStored((delta,), PEER))

    @property
    def loads(self):
        """The node's load, and the one that reconciliation reads for `commons`."""
        congestion = self.machine.tree.congestion
        return congestion.load(self.now_us), congestion.load_in("commons", self.now_us)

    def wait(self):
        self.now_us += SPACING_US_MAX
        self.tell(Ticked())

    def sent(self, cls):
        frames = (frame for frame in self.frames if label_of_untrusted(frame) == cls.LABEL)
        return list(map(cls.from_body_untrusted, frames))

    @property
    def pushed(self):
        return [envelope[:ID_BYTES] for push in self.sent(Push) for envelope in push.envelopes]


def spaced():
    """A writer whose next pushes must wait."""
    writer = Writer()
    writer.hear(Credit(0, 512))
    assert writer.write() == writer.pushed
    writer.frames.clear()
    return writer


def test_a_batch_merges_namespaces_behind_one_frame_of_records():
    writer = spaced()
    ids = writer.write(3) + writer.write(3, namespace="commons/other")
    assert writer.frames == []
    writer.wait()
    assert list(map(label_of_untrusted, writer.frames)) == [Records.LABEL, Push.LABEL]
    assert writer.pushed == ids == list(writer.sent(Records)[0].envelopes)


def test_a_write_that_awaits_a_receipt_skips_the_spacing():
    writer = spaced()
    ids = writer.write(2)
    writer.tell(events.PushesAwaited(PEER))
    assert writer.pushed == ids


def test_a_queued_write_is_not_sent_if_it_is_erased_forbidden_or_uncommitted():
    writer = spaced()
    erased, kept, uncommitted = writer.write(3)
    (forbidden,) = writer.write(namespace="secret")
    writer.machine.tree.payloads.forget(erased, b"")
    writer.forbidden.add("secret")
    writer.uncommitted.add(uncommitted)
    writer.wait()
    writer.hear(WantPushes(erased + forbidden + uncommitted))
    assert writer.pushed == [kept]
    writer.uncommitted.clear()
    writer.wait()
    assert writer.pushed == [kept, uncommitted]


def test_a_full_window_holds_a_flood_but_not_another_organisations_write():
    writer = Writer()
    flood = writer.write(WINDOW_COUNT + 50)
    writer.wait()
    count = len(writer.pushed)
    assert WINDOW_COUNT <= count < WINDOW_COUNT + 12
    honest = writer.write(org=b"bell")
    writer.wait()
    assert writer.pushed == flood[:count] + honest
    assert writer.sent(Sent)[-1].queued_count == len(flood) - count
    writer.hear(Credit(WINDOW_BYTES_MIN, 0))
    assert writer.pushed == flood[:count] + honest + flood[count:]
    assert writer.sent(Sent)[-1].queued_count == 0


def test_a_cancelled_write_is_sent_only_on_request():
    writer = spaced()
    (queued,) = writer.write()
    later = writer.count.to_bytes(ID_BYTES)
    writer.hear(CancelPushes(7, queued + later))
    assert writer.sent(Sent) == [Sent(7, SIZE, 0)]
    assert writer.write() == [later]
    writer.wait()
    assert writer.pushed == []
    writer.hear(WantPushes(later))
    assert writer.pushed == [later]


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
    assert not node.machine.tree.missing.has_old(node.now_us)


def test_dropped_frames_and_credits_do_not_close_the_window_for_ever():
    inflow = Inflow()
    credits = []
    for turn, is_queued in enumerate([False, True, False, False], 1):
        inflow.reported(Sent(0, WINDOW_BYTES_MIN, 9), turn * REPORT_US, is_queued=is_queued)
        credits.append(inflow.due_credit(0, turn * REPORT_US))
    assert credits == [None, None, Credit(WINDOW_BYTES_MIN, 0), Credit(WINDOW_BYTES_MIN, 0)]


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


def spacings_after(*phases):
    """Each phase has its seconds, the per cent of them that are busy, and the size of a batch."""
    meter = LoadMeter()
    now_us = 0
    spacings = []
    for seconds, busy_percent, payload_count in phases:
        for _ in range(int(10 * seconds)):
            meter.payload_count += payload_count
            for job in range(JOBS_PER_BATCH):
                meter.began(job, now_us)
            for job in range(JOBS_PER_BATCH):
                meter.ended(job, now_us + 1_000 * busy_percent)
            now_us += 100_000
        spacings.append(meter.spacing_us)
    return spacings


def test_a_node_that_keeps_up_with_single_writes_wants_no_spacing():
    assert spacings_after((10, 60, 1), (10, 30, 1), (0.5, 100, 1), (1, 30, 1)) == [0, 0, 0, 0]


def test_the_spacing_lasts_only_while_single_writes_would_overload_the_node():
    saturated = (2, 100, 1)
    large_batches = (10, 20, 6)
    small_batches = (12, 20, 2)
    spacings = spacings_after(saturated, large_batches, small_batches)
    assert spacings == [SPACING_US_MAX, SPACING_US_MAX, 0]


def test_a_node_that_returns_to_a_busy_namespace_catches_up_at_once():
    assert not Holds(lambda namespace: Load.FLOWING, [PEER]).skips_offer(PEER, "busy", 1)
    assert Holds(lambda namespace: Load.BEHIND, [PEER]).skips_offer(PEER, "busy", 1)


def test_steady_load_postpones_an_offer_only_for_a_while():
    holds = Holds(lambda namespace: Load.FLOWING if namespace == "busy" else Load.QUIET)
    assert not holds.skips_offer(PEER, "quiet", 1)
    assert holds.skips_offer(PEER, "busy", 1)
    assert holds.take_due(5 * SECOND_US) is None
    due_us = 1 + WAITS[Load.FLOWING].offer_s * SECOND_US
    assert holds.take_due(due_us) == PEER
    assert not holds.skips_offer(PEER, "busy", due_us)
