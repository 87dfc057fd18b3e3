"""Draws the script of a `relays` run: requests, most of them with a fault in the middle."""

from __future__ import annotations

from hive.wire.randomness import Stream

from ..features import ClientSettings
from ..script import CHOICES, NODES, Step


def draw_relay_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    """A step's node gets the fault, `ms` after the relay has received `count` requests."""
    stream = Stream(seed, "relays")
    flows: list[str] = []
    while len(flows) < settings.length:
        flows += stream.sample(CHOICES["flow"], len(CHOICES["flow"]))
    steps = []
    for number, flow in enumerate(flows[: settings.length], 1):
        (node,) = stream.sample(NODES, 1)
        options = {"flow": flow}
        if stream.below(5):
            (options["fault"],) = stream.sample(CHOICES["fault"], 1)
            options["count"] = str(1 + stream.below(1 + stream.below(6)))
            options["ms"] = str(stream.below(8))
        steps.append(Step(number, node, "relayed", options))
    return tuple(steps)
