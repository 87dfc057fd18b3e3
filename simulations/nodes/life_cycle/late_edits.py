"""Draws steps in which one node forgets a memory by key or by filter while another edits it.

Random steps seldom put an edit and a forget of one memory on the two sides of a partition.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.wire.randomness import Stream

from ..deployment_shapes import Deployment
from ..script import FOUNDER, Step, is_sharing, parse_step

PERCENT: Final = 40
LENGTH_MIN: Final = 20
"""A shorter script is meant to be quick."""
NAMESPACE: Final = "acme/shared"
_KEY: Final = f"in={NAMESPACE} key=gate"
_FORGET_TAG: Final = f"forget-tag in={NAMESPACE} tag=red"
CASES: Final = (
    (f"put {_KEY} tag=red", f"forget-key {_KEY}"),
    (f"put {_KEY} tag=red", "forget of={first}"),
    (f"put {_KEY} tag=red", _FORGET_TAG),
    (f"remember in={NAMESPACE} tag=red", _FORGET_TAG),
)
"""A write, and the forget that takes it."""
EDITS: Final = (
    ("update of={first}",),
    ("tag of={first} tag=blue", "update of={first}"),
    ("update of={first}", f"put {_KEY}"),
    (f"put {_KEY}", "update of={first}"),
)


def add_late_edits(stream: Stream, script: Sequence[Step]) -> tuple[Step, ...]:
    """Appends such steps to some of the scripts in which acme has two nodes that write apart."""
    if is_sharing(script) or len(script) < LENGTH_MIN or stream.below(100) >= PERCENT:
        return tuple(script)
    deployment = Deployment.of(script)
    editors = [
        name
        for name in deployment.own_nodes
        if name not in (FOUNDER, *deployment.pool) and deployment.may_write(name, NAMESPACE)
    ]
    if not editors:
        return tuple(script)
    (editor,) = stream.sample(editors, 1)
    ((write, forget),) = stream.sample(CASES, 1)
    (edits,) = stream.sample(EDITS, 1)
    lines = [
        f"{FOUNDER} settle",
        f"{FOUNDER} {write}",
        f"{FOUNDER} settle",
        f"{editor} partition",
        *(f"{editor} {edit}" for edit in edits),
        f"{FOUNDER} {forget}",
        *[f"{FOUNDER} put {_KEY}"] * stream.below(2),
        f"{FOUNDER} settle",
    ]
    start = max(step.number for step in script) + 1
    steps = (
        parse_step(f"{number} {line.format(first=start + 1)}")
        for number, line in enumerate(lines, start)
    )
    return (*script, *steps)
