"""Draws the script of a `captures` run."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.wire.randomness import Stream

from ..features import ClientSettings
from ..script import CHOICES, FOUNDER, NODES, VERBS, Step

LAPTOP: Final = NODES[1]
WEIGHTS: Final = {
    "capture": 9,
    "erase-subject": 2,
    "offline": 2,
    "partition": 1,
    "crash": 1,
    "settle": 2,
    "share": 3,
}


def draw_capture_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    """Nothing is shared in the first third, because sharing can end all capture."""
    stream, steps = Stream(seed, "captures"), list[Step]()
    verbs = [verb for verb, weight in WEIGHTS.items() for _ in range(weight)]
    while len(steps) < settings.length:
        verb = verbs[stream.below(len(verbs))]
        if verb == "share" and 3 * len(steps) < settings.length:
            continue
        is_anywhere = verb in ("capture", "erase-subject")
        node = FOUNDER if verb == "share" or (is_anywhere and not stream.below(3)) else LAPTOP
        options = {name: stream.sample(CHOICES[name], 1)[0] for name in VERBS[verb][0].split()}
        steps.append(Step(len(steps) + 1, node, verb, options))
    mixed = _with_projects(Stream(seed, "projects"), steps)
    return tuple(replace(step, number=number) for number, step in enumerate(mixed, 1))


def _with_projects(stream: Stream, steps: list[Step]) -> list[Step]:
    """Puts a step of a project before each step. Sharing and stopping alternate."""
    mixed, shared = list[Step](), set[str]()
    for step in steps:
        (project,) = stream.sample(CHOICES["project"], 1)
        if stream.below(3):
            node, verb = LAPTOP if stream.below(2) else FOUNDER, "project-store"
        else:
            node, verb = FOUNDER, "project-stop" if project in shared else "project-share"
            shared ^= {project}
        mixed += [Step(0, node, verb, {"project": project}), step]
    return mixed
