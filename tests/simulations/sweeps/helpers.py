"""Helpers that several test files of this package use."""

from __future__ import annotations

import json
from dataclasses import replace

from hive.wire.clock import SECOND_US
from simulations.peers.faults.disk_faults import DamagedEntries
from simulations.peers.world.workload import Remember
from simulations.sweeps.scenario import load, parse, with_settings
from simulations.sweeps.trial import case_of

THREE = """
[world]
org_sizes = [3]
[phases]
warm_s = 6
inject_s = 6
[users]
write_rate = 1
"""


def event(**keys):
    return "[[events]]\n" + "".join(f"{key} = {json.dumps(x)}\n" for key, x in keys.items())


def case_with(events, *writes, inject_s=6):
    """Each write is a second of the inject phase and a node. Node 2 is alone in `ap`."""
    deeds = tuple(
        Remember(at_us=(6 + second) * SECOND_US, node=node, number=number)
        for number, (second, node) in enumerate(writes)
    )
    text = THREE.replace("inject_s = 6", f"inject_s = {inject_s}") + events
    return replace(case_of(parse(text, "test"), 0), deeds=deeds)


SCENARIO = with_settings(load("operations"), {"phases.inject_s": "4", "phases.converge_s": "20"})
WRITE = Remember(at_us=3 * SECOND_US, node=2, number=0, count=1, is_common=True)
TORN = DamagedEntries(
    name="damaged entries", at_us=4 * SECOND_US, for_us=2 * SECOND_US, node=0, number=0, count=1
)
