"""Adds steps and options to a drawn script that meet nodes while they are full, behind or restored.

Each function has its own random stream, so the other steps of a seed do not depend on it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, TypeVar

from hive.wire.randomness import Stream

from ..deployment_shapes import Deployment
from ..script import CHOICES, FOUNDER, Step, is_sharing
from .losses import possible_losses
from .misreports import possible_states

T = TypeVar("T")

FORGET_PERCENT: Final = 60
REVOCATION_PERCENT: Final = 45
RESTORE_PERCENT: Final = 30
INTERRUPTION_PERCENT: Final = 40
LOSS_PERCENT: Final = 40
REVERT_PERCENT: Final = 50
MISREPORT_PERCENT: Final = 50
SEAL_PERCENT: Final = 25
CROWD_PERCENT: Final = 50
OPTION_OF: Final = {
    "deploy": "regional",
    "roll-setting": "rule",
    "rotate-issuer": "amid",
    "hand-over": "amid",
}
"""Half of the steps with these verbs get the option."""
OPENING_COUNT: Final = 6
"""These steps stay first, and the last third of a script stays last. Both may be planned."""


def add_obstacles(stream: Stream, script: Sequence[Step]) -> tuple[Step, ...]:
    return _Generator(stream, script).draw()


def add_last_steps(stream: Stream, script: Sequence[Step]) -> tuple[Step, ...]:
    """Appends steps that interrupt reads, take a namespace away, or revert a node beside a writer.

    They come last, because the models could not follow a restore to a time before their policies.
    """
    return _Generator(stream, script).draw_last()


def add_crowds(stream: Stream, script: Sequence[Step]) -> tuple[Step, ...]:
    """Gives some orders other clients' orders beside them, so that the node groups their writes."""
    return tuple(
        replace(step, options={**step.options, "crowd": "yes"})
        if step.verb == "order" and stream.below(100) < CROWD_PERCENT
        else step
        for step in script
    )


def add_misreport(stream: Stream, script: Sequence[Step]) -> tuple[Step, ...]:
    """Appends a step that tries a node's probes. A sharing model could not follow its faults."""
    states = possible_states(Deployment.of(script))
    is_possible = states and len(script) >= 3 * OPENING_COUNT and not is_sharing(script)
    if not is_possible or stream.below(100) >= MISREPORT_PERCENT:
        return tuple(script)
    (state,) = stream.sample(list(states), 1)
    ((node, peer),) = stream.sample(states[state], 1)
    number = max(step.number for step in script) + 1
    return (*script, Step(number, node, "misreport", {"state": state, "peer": peer}))


def add_revocations(stream: Stream, script: Sequence[Step]) -> tuple[Step, ...]:
    """Appends a step that revokes a writer's agents. It is the last, because weeks pass in it."""
    deployment = Deployment.of(script)
    is_possible = deployment.writers and len(script) >= 3 * OPENING_COUNT and not is_sharing(script)
    if not is_possible or stream.below(100) >= SEAL_PERCENT:
        return tuple(script)
    (node,) = stream.sample(list(deployment.issuers), 1)
    number = max(step.number for step in script) + 1
    return (*script, Step(number, node, "revoke-apart", {"peer": deployment.writers[0]}))


class _Generator:
    def __init__(self, stream: Stream, script: Sequence[Step]) -> None:
        self._stream = stream
        self._deployment = Deployment.of(script)
        self._steps = list(script)

    def _chance(self, percent: int) -> bool:
        return self._stream.below(100) < percent

    def _choose(self, items: Sequence[T]) -> T:
        return items[self._stream.below(len(items))]

    def draw(self) -> tuple[Step, ...]:
        deployment = self._deployment
        if len(self._steps) < 3 * OPENING_COUNT:
            return tuple(self._steps)
        if len(deployment.nodes) > 1 and self._chance(FORGET_PERCENT):
            node = self._choose(deployment.own_nodes)
            peer = self._choose([other for other in deployment.nodes if other != node])
            options = self._obstacle(node, peer) | ({"match": "text"} if self._chance(30) else {})
            self._insert([Step(0, node, "obstructed-forget", options)])
        if self._chance(REVOCATION_PERCENT):
            node = self._choose(deployment.issuers)
            options = self._obstacle(node, self._choose(deployment.issuers))
            self._insert([Step(0, node, "obstructed-revoke", options)])
        if len(deployment.issuers) > 1 and self._chance(RESTORE_PERCENT):
            self._restore_to_before_rotation(self._choose(deployment.issuers[1:]))
        return tuple(map(self._with_option, self._steps))

    def draw_last(self) -> tuple[Step, ...]:
        deployment = self._deployment
        if len(self._steps) < 3 * OPENING_COUNT:
            return tuple(self._steps)
        last = []
        if self._chance(INTERRUPTION_PERCENT):
            options = {
                "end": self._choose(CHOICES["end"]),
                "peer": self._choose(deployment.issuers),
                "ms": str(self._stream.below(1_000)),
            }
            last.append(Step(0, self._choose(deployment.issuers), "interrupt-reads", options))
        if (losses := possible_losses(deployment)) and self._chance(LOSS_PERCENT):
            way = self._choose(list(losses))
            node, peer = self._choose(losses[way])
            last.append(Step(0, node, "lose-namespace", {"way": way, "peer": peer}))
        # A revert pauses sharing, which the model of a sharing script would have to be told.
        can_revert = deployment.writers and not deployment.pool and not is_sharing(self._steps)
        if can_revert and self._chance(REVERT_PERCENT):
            options = {"peer": deployment.writers[0]}
            last.append(Step(0, self._choose(deployment.issuers), "revert-beside", options))
        first_number = max(step.number for step in self._steps) + 1
        numbered = enumerate(self._stream.sample(last, len(last)), first_number)
        return (*self._steps, *(replace(step, number=number) for number, step in numbered))

    def _obstacle(self, node: str, peer: str) -> dict[str, str]:
        obstacles = ["full-disk", "full-disk", "hung-disk"]
        if peer != node:
            obstacles += ["backlog"]
            obstacles += ["over-quota", "narrow-interest"] * (peer not in self._deployment.pool)
        options = {"obstacle": self._choose(obstacles), "peer": peer}
        if options["obstacle"].endswith("-disk") and self._chance(30):
            options["files"] = self._choose(CHOICES["files"])
        return options

    def _restore_to_before_rotation(self, standby: str) -> None:
        """It replaces the script's own rotation, which costs as much as many other steps."""
        self._steps = [step for step in self._steps if step.verb != "rotate-issuer"]
        other = "new-disk" if is_sharing(self._steps) else "revert"
        restore, misses_key = self._choose(
            (("restore-backup", True), ("restore-backup", False), (other, False))
        )
        rotation = [Step(0, standby, "rotate-issuer", {"amid": "partition"} if misses_key else {})]
        last = [Step(0, standby, restore), Step(0, FOUNDER, "token-revoke")]
        self._insert(
            [Step(0, FOUNDER, "settle"), Step(0, FOUNDER, "token"), Step(0, standby, "backup")],
            *(([], rotation + last) if misses_key else (rotation, last)),
        )

    def _insert(self, *groups: Sequence[Step]) -> None:
        """Puts the groups at random places, in this order, and numbers their steps."""
        place_count = len(self._steps) * 2 // 3 - OPENING_COUNT
        places = sorted(OPENING_COUNT + self._stream.below(place_count) for _ in groups)
        added_count = 0
        for place, group in zip(places, groups, strict=True):
            for step in group:
                number = max(known.number for known in self._steps) + 1
                self._steps.insert(place + added_count, replace(step, number=number))
                added_count += 1

    def _with_option(self, step: Step) -> Step:
        if (name := OPTION_OF.get(step.verb)) is None or self._chance(50):
            return step
        return replace(step, options={name: self._choose(CHOICES[name]), **step.options})
