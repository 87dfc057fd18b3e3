from dataclasses import replace

import pytest

from simulations.nodes.script import parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize("shape", ["standby", "pool"])
def test_a_crowd_of_orders_is_grouped_and_survives_faults(shape):
    lines = [
        f"0 acme-1 deploy shape={shape}",
        "1 acme-1 order crowd=yes durability=quorum",
        "2 acme-1 order crowd=yes strike=full-disk us=1000 victim=primary",
        "3 acme-1 settle",
        "4 acme-1 order crowd=yes strike=crash us=3000 victim=primary",
        "5 acme-1 settle",
        "6 acme-1 erase-order",
    ]
    outcome = run(replace(case_of(load("life-cycle"), 1), script=parse_script(lines)))
    assert outcome.violations == ()
    assert outcome.faults["grouped-writes"] >= 1
