"""Scripts that once broke a guarantee. Each is named after its seed, which now draws another."""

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
