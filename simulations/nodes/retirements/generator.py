"""Draws the script of a `retirements` run."""

from __future__ import annotations

from hive.wire.randomness import Stream

from ..features import ClientSettings
from ..script import CHOICES, FOUNDER, Step


def draw_retirement_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    """The roles take turns. `kill` happens `ms` after the start, but a disk is lost before it."""
    stream = Stream(seed, "retirements")
    posts = stream.sample(CHOICES["post"], len(CHOICES["post"]))
    steps = []
    for number in range(1, settings.length + 1):
        options = {
            "post": posts[number % len(posts)],
            "kill": stream.sample(CHOICES["kill"], 1)[0],
            "ms": str(stream.below(stream.sample((150, 1_500), 1)[0])),
        }
        steps.append(Step(number, FOUNDER, "hand-over", options))
    return tuple(steps)
