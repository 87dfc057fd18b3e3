"""Draws the script of a `standbys` run: changes at both issuer nodes, with faults in between."""

from __future__ import annotations

from typing import Final

from hive.wire.randomness import Stream

from ..features import ClientSettings
from ..script import CHOICES, NODES, Step

ISSUERS: Final = NODES[:2]


def draw_standby_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    """Each round adds to every topic and ends some. The last step destroys a node."""
    stream = Stream(seed, "standbys")
    actions: list[tuple[str, dict[str, str]]] = []
    while len(actions) < settings.length:
        begun = []
        for topic in stream.sample(CHOICES["topic"], len(CHOICES["topic"])):
            actions.append(("state-add", {"topic": topic}))
            begun.append(topic)
            if stream.below(2):
                actions.append(("disturb", {"how": stream.sample(CHOICES["how"], 1)[0]}))
            if stream.below(4):
                actions.append(("state-end", {"topic": begun.pop(stream.below(len(begun)))}))
    actions[settings.length - 1 :] = [("destroy", {})]
    return tuple(
        Step(number, stream.sample(ISSUERS, 1)[0], verb, options)
        for number, (verb, options) in enumerate(actions, 1)
    )
