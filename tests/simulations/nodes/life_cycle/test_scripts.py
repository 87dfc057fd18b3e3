"""Scripts that once broke a guarantee. Each is named after the seed that drew it at the time."""

from dataclasses import replace
from pathlib import Path

import pytest

from simulations.nodes.script import parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run

SCRIPTS = sorted(Path(__file__).with_name("scripts").glob("*.txt"))


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.stem)
def test_a_saved_script_breaks_no_guarantee(path):
    script = parse_script(path.read_text("utf-8").splitlines())
    case = replace(case_of(load("life-cycle"), int(path.stem)), script=script)
    assert run(case).violations == ()


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize(
    "losses",
    [
        ("acme-2 replace", "acme-3 restore-backup"),
        ("acme-3 restore-backup", "acme-2 replace"),
        ("acme-2 replace", "acme-3 replace"),
    ],
    ids=", ".join,
)
def test_a_reset_recovers_a_pool_that_lost_two_of_its_three_voters(losses):
    start = "deploy shape=pool", "policy in=acme/shared audit=reads", "settle"
    steps = *(f"acme-1 {step}" for step in start), "acme-3 backup", *losses
    script = parse_script([f"{number} {step}" for number, step in enumerate(steps)])
    assert run(replace(case_of(load("life-cycle"), 72034), script=script)).violations == ()
