from hive.protocol.dissemination.flow import REPORT_US, WINDOW_BYTES_MIN, Inflow
from hive.protocol.dissemination.messages import Credit, Sent
from tests.protocol.dissemination.helpers import SIZE, Writer

WINDOW_COUNT = WINDOW_BYTES_MIN // SIZE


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


def test_dropped_frames_and_credits_do_not_close_the_window_for_ever():
    inflow = Inflow()
    credits = []
    for turn, is_queued in enumerate([False, True, False, False], 1):
        inflow.reported(Sent(0, WINDOW_BYTES_MIN, 9), turn * REPORT_US, is_queued=is_queued)
        is_due = inflow.is_credit_due(0, turn * REPORT_US)
        credits.append(inflow.give_credit(0, turn * REPORT_US) if is_due else None)
    assert credits == [None, None, Credit(WINDOW_BYTES_MIN, 0), Credit(WINDOW_BYTES_MIN, 0)]
