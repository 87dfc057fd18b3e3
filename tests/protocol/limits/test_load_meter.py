from hive.protocol.limits.load_meter import JOBS_PER_BATCH, SPACING_US_MAX, LoadMeter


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
    large_batches = (10, 60, 6)
    small_batches = (12, 55, 1)
    spacings = spacings_after(saturated, large_batches, small_batches)
    assert spacings == [SPACING_US_MAX, SPACING_US_MAX, 0]


def test_batches_alone_do_not_lengthen_the_spacing_of_a_node_with_time_to_spare():
    assert spacings_after((10, 60, 6)) == [0]
    assert spacings_after((2, 100, 1), (6, 20, 6)) == [SPACING_US_MAX, 0]
