from __future__ import annotations

import pytest

from simulations.peers.faults.byzantine import LIES
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import case_of, run
from tests.simulations.peers.world.helpers import SMALL


@pytest.mark.parametrize("lie", LIES)
def test_a_liar_of_each_kind_lies_and_honest_nodes_keep_their_promises(lie: str) -> None:
    text = SMALL.replace("all = 0.2", "") + f'[liars]\ncount = 1\nkinds = ["{lie}"]\n'
    if lie == "revoked author":
        text = text.replace("[users]", "[users]\nrevokes = 4")
    outcome = run(case_of(parse(text, lie), 1))
    assert outcome.violations == ()
    assert outcome.sometimes[f"lie: {lie}"] > 0
