"""Draws the script of a `pools` run."""

from __future__ import annotations

from hive.wire.randomness import Stream

from ..features import ClientSettings
from ..script import CHOICES, FOUNDER, Step


def draw_pool_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    """Each step starts `ms` after a round of calls, and lasts for `seconds`."""
    stream = Stream(seed, "pools")
    steps = []
    for number in range(1, settings.length + 1):
        options = {
            "outage": stream.sample(CHOICES["outage"], 1)[0],
            "victim": stream.sample(("primary", *CHOICES["victim"]), 1)[0],
            "ms": str(stream.below(25)),
            "seconds": str(1 + stream.below(7)),
        }
        steps.append(Step(number, FOUNDER, "disrupt", options))
    return tuple(steps)
