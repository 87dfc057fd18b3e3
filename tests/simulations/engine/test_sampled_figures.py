"""A run with `whole_cells` prints only the figures that were compared with whole runs."""

from dataclasses import replace

import pytest

from simulations.engine.measurement_text import text_rows
from simulations.engine.measurements import (
    CatchUp,
    Congestion,
    FaultSpan,
    Measurements,
    WriteResult,
)
from simulations.engine.runs.figures import values_of
from simulations.engine.scopes import PRIVATE, SHARED

SHARED_WRITES = [WriteResult(0, delivery_us=9_000, most_holders_us=5_000, scope=SHARED)] * 40
PRIVATE_WRITES = [WriteResult(0, delivery_us=2_000, most_holders_us=1_000, scope=PRIVATE)] * 60
SAMPLED = Measurements(
    duration_us=1_000_000,
    writes=SHARED_WRITES,
    catch_ups=[CatchUp(0, 3, 2_000_000)] * 40,
    converged_us=3_000_000,
    false_death_count=0,
    signatures_made_per_node={"node": 1},
    is_sampled=True,
)


def test_counts_and_the_median_delivery_are_kept():
    assert values_of(SAMPLED.to_plain()) == {
        "writes_accepted": 40,
        "writes_refused": 0,
        "never_delivered": 0,
        "delivery_to_most_p50_ms": 5,
        "shared_delivery_to_most_p50_ms": 5,
        "shared_refused": 0,
        "catch_up_unfinished": 0,
    }


def test_only_shared_writes_are_timed():
    rows = dict(text_rows(replace(SAMPLED, writes=SHARED_WRITES + PRIVATE_WRITES).to_plain()))
    timed = {label: text for label, text in rows.items() if "delivery" in label}
    assert timed == {"shared delivery to 90% of holders": "p50 5 ms (40 timed)"}


def test_limited_links_have_a_verdict_and_neither_delivery_times_nor_traffic():
    measured = replace(SAMPLED, bytes_per_node={"node": 1})
    figures = replace(measured, congestion=Congestion(0.95, 1, 0)).to_plain()
    assert figures["congestion"] == {"is_too_slow": True}
    assert not [key for key in values_of(figures) if "delivery" in key]
    assert "bytes_per_node" in measured.to_plain().keys() - figures.keys()
    assert "too slow" in dict(text_rows(figures))["links"]


@pytest.mark.parametrize(
    ("faults", "writes", "text"),
    [
        (["partition: c"], SHARED_WRITES, "p50 2 s (40 timed)"),
        (["partition: c"], SHARED_WRITES + PRIVATE_WRITES, "left out by whole_cells"),
        (["outage: c"], SHARED_WRITES, "left out by whole_cells"),
        (["partition: c", "loss"], SHARED_WRITES, "left out by whole_cells"),
    ],
)
def test_the_catch_up_has_a_median_only_for_shared_writes_after_partitions(faults, writes, text):
    spans = [FaultSpan(0, 1_000, name) for name in faults]
    figures = replace(SAMPLED, faults=spans, writes=writes).to_plain()
    assert dict(text_rows(figures))["time to catch up"] == text
