"""Draws the faults of a seed. The workers run throughout, so the script has no other steps."""

from __future__ import annotations

from hive.wire.randomness import Stream

from ..features import ClientSettings
from ..script import NODES, Step


def draw_fault_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    """Rounds of one to three simultaneous faults, each followed by a recovery."""
    stream, steps = Stream(seed, "coordination"), list[Step]()
    verbs = [x for x in ("crash", "partition", "revert") if x not in settings.without]

    def add(node: str, verb: str, **options: str) -> None:
        steps.append(Step(len(steps) + 1, node, verb, options))

    while len(steps) < settings.length:
        nodes = stream.sample(NODES, 1 + stream.below(3)) if verbs else []
        faults = [(node, verbs[stream.below(len(verbs))]) for node in nodes]
        for node, verb in faults:
            if verb == "revert":
                add(node, "snapshot")
        add(NODES[0], "wait", seconds="1")
        for node, verb in faults:
            add(node, verb)
            if verb == "crash" and stream.below(3) == 0:
                add(node, "restart")
        add(NODES[0], "wait", seconds=str((1, 6, 6)[stream.below(3)]))
        add(NODES[0], "settle")
    return tuple(steps)
