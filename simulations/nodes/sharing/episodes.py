"""Draws an ending in which a person's two machines act while they cannot reach each other.

Single random steps seldom do that: it needs a second machine, a shared memory, a fault, and then
changes on both sides.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeVar

from hive.wire.randomness import Stream

from ..deployment_shapes import Deployment
from ..script import FOUNDER, MEMBERS_SECOND, Step

T = TypeVar("T")

PERCENT: Final = 50
MEMBER: Final = "bell-1"
ACTION_COUNT: Final = 6
ACTIONS: Final = (
    *[("second", "host-store")] * 2,
    *[("second", "host-update")] * 3,
    *[("first", "host-update")] * 2,
    *[("first", "project-undo")] * 2,
    *[("first", "project-publish")] * 2,
    ("first", "project-offer"),
    ("second", "project-undo"),
    ("second", "project-publish"),
)


def with_episode(
    stream: Stream, steps: Sequence[Step], deployment: Deployment, project: str
) -> tuple[Step, ...]:
    """Half of the scripts get an episode in place of their last steps, if they are long enough."""
    if stream.below(100) >= PERCENT:
        return tuple(steps)
    drawn = _Episode(stream, deployment, project).draw()
    kept_count = len(steps) - len(drawn)
    if kept_count < ACTION_COUNT:
        return tuple(steps)
    stored = kept_count + 1 + [verb for _, verb, _ in drawn].index("host-store")
    episode = (
        Step(number, node, verb, options | ({"of": str(stored)} if verb == "host-update" else {}))
        for number, (node, verb, options) in enumerate(drawn, kept_count + 1)
    )
    return *steps[:kept_count], *episode


class _Episode:
    def __init__(self, stream: Stream, deployment: Deployment, project: str) -> None:
        self._stream = stream
        self._project = project
        self._machines = {"first": MEMBER, "second": MEMBERS_SECOND}
        if deployment.second_machine and stream.below(2):
            self._machines = {"first": FOUNDER, "second": deployment.second_machine}
        self._steps: list[tuple[str, str, dict[str, str]]] = []

    def _choose(self, items: Sequence[T]) -> T:
        return items[self._stream.below(len(items))]

    def _add(self, machine: str, verb: str, **options: str) -> None:
        if verb.startswith("project-") or verb == "host-store":
            options["project"] = self._project
        if verb == "project-offer":
            options["to"] = "cora"
        self._steps.append((self._machines[machine], verb, options))

    def draw(self) -> list[tuple[str, str, dict[str, str]]]:
        is_member = self._machines["first"] == MEMBER
        self._add("first", "host-store", **self._choose(({}, {}, {"key": "door"})))
        self._add("first", self._choose(("project-offer", "project-offer", "project-publish")))
        self._add("first", "second-machine" if is_member else "settle")
        self._add("second", "read")
        self._add("second", self._choose(("partition", "offline")))
        for _ in range(ACTION_COUNT):
            machine, verb = self._choose(ACTIONS)
            self._add(machine, verb, **({} if verb == "host-store" else {"apart": "yes"}))
        last = ("settle", "home-move", *["second-lost"] * is_member)
        self._add("first", self._choose(last))
        return self._steps
