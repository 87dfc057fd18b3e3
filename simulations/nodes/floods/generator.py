"""Draws the script of a `floods` run."""

from __future__ import annotations

from typing import Final

from hive.wire.randomness import Stream

from ..features import ClientSettings
from ..script import CHOICES, FOUNDER, NODES, Step

PARTNERS: Final = NODES[2:]
VOLUME_MIB: Final = (6, 8, 16)
INDEX_MIB: Final = (1, 1, 2, 64)
FLOOD_KIB: Final = (400, 1_500, 3_000)
LATER_VERBS: Final = ("flood", "flood", "forget-flood", "limit-index", "crash", "partition")


def draw_flood_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    """Every script begins with the limits and a flood."""
    stream = Stream(seed, "floods")
    verbs = ["limit-volume", "limit-index", "flood"]
    while len(verbs) < settings.length:
        verbs += stream.sample(LATER_VERBS, 1)
    numbered = enumerate(verbs[: settings.length], 1)
    return tuple(_draw_step(stream, number, verb) for number, verb in numbered)


def _draw_step(stream: Stream, number: int, verb: str) -> Step:
    (partner,) = stream.sample(PARTNERS, 1)
    match verb:
        case "limit-volume" | "limit-index":
            (size_mib,) = stream.sample(VOLUME_MIB if verb == "limit-volume" else INDEX_MIB, 1)
            return Step(number, FOUNDER, verb, {"mib": str(size_mib)})
        case "flood":
            (load,) = stream.sample(CHOICES["load"], 1)
            (size_kib,) = stream.sample(FLOOD_KIB, 1)
            return Step(number, partner, verb, {"load": load, "kib": str(size_kib)})
        case "crash":
            return Step(number, FOUNDER, verb)
        case _:
            return Step(number, partner, verb)
