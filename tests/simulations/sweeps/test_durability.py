"""P8 for each class, when as many disks are destroyed as it tolerates."""

import pytest

from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of, run


@pytest.mark.parametrize(
    ("name", "destroyed"),
    [("quorum:3", 2), ("local", 0), ("regions:2", 2), ("audit", 1)],
)
def test_acknowledged_writes_survive(name, destroyed):
    settings = {"durability.classes": f'["{name}"]', "durability.writes": "6"}
    outcome = run(case_of(with_settings(load("durability"), settings), 1))
    assert outcome.violations == ()
    assert outcome.sometimes.get("disk destroyed", 0) == destroyed
    assert outcome.sometimes[f"survived: {name.partition(':')[0]}"]
