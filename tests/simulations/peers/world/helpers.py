"""Helpers that several test files of this package use."""

from __future__ import annotations

from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Case, case_of

SMALL = """
[world]
nodes = 4
orgs = ["acme", "bell"]
root_holders = 16
[phases]
warm_s = 8
inject_s = 12
converge_s = 120
[users]
writes = 8
[faults]
all = 0.2
"""


def small(seed: int) -> Case:
    return case_of(parse(SMALL, "small"), seed)
