"""Draws a script in which people share projects.

As in the other scripts, a seed leaves out a random subset of the verbs. Most steps stay with one
person and one project, so that a start, a stop and a restore meet on the same memories.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, TypeVar

from hive.wire.randomness import Stream

from ..deployment_shapes import Deployment, draw_deployment
from ..script import BACKED_UP, CHOICES, DEPLOYMENT_VERBS, FOUNDER, VERBS, Step, drawn_options
from .episodes import with_episode

T = TypeVar("T")

WEIGHTS: Final = {
    "host-store": 10,
    "host-update": 8,
    "host-forget": 6,
    "host-dispute": 4,
    "host-import": 5,
    "host-capture": 2,
    "erase-subject": 1,
    "project-offer": 5,
    "project-publish": 2,
    "project-undo": 8,
    "project-resume": 5,
    "project-transfer": 4,
    "project-off": 1,
    "backup": 2,
    "restore-backup": 3,
    "new-disk": 3,
    "new-machine": 1,
    "person-leaves": 1,
    "person-expelled": 2,
    "partition": 3,
    "offline": 2,
    "crash": 1,
    "settle": 2,
    "wait": 1,
    "read": 2,
    "order": 3,
    "token": 1,
    "residency": 1,
    "disrupt": 1,
    "rotate-issuer": 1,
    "roll-setting": 1,
    "hand-over": 1,
}
ALWAYS_USED: Final = ("host-store", "project-offer", "project-undo", "backup", "settle")
FEATURE_OF: Final = {
    "key": "put",
    "proof": "prove",
    "host-update": "update",
    "host-forget": "forget",
    "host-dispute": "dispute",
    "restore-backup": "backup",
    "new-disk": "backup",
    "new-machine": "replace",
    "offline": "outbox",
    "hand-over": "replace",
    "rotate-issuer": "rotate",
    "token-revoke": "token",
    "cut-and-crash": "crash",
}
"""The name under which `clients.without` leaves out a verb or an option, where that differs."""
OPTION_PERCENT: Final = {"project": 85, "key": 30, "ttl": 25, "id": 60, "at": 0, "strike": 20}
"""How often a step has each option that it can take. The default is 50."""
NUMBERS: Final = {
    "ttl": ("4", "10", "2592000"),
    "seconds": ("1", "4"),
    "ms": ("0", "1", "3", "10", "25"),
    "us": ("100", "1000", "6000"),
}
OPENING: Final = ("host-store", "host-store", "host-import", "host-store", "backup")
FAULTS: Final = ("partition", "offline", "crash")
EARLY_FAULT_PERCENT: Final = 60
"""How often one machine has a fault before the first offer."""
SEQUELS: Final = {
    "partition": {"host-store": 60},
    "offline": {"host-store": 60},
    "order": {"erase-order": 40},
    "token": {"token-revoke": 70},
    "project-offer": {"partition": 30, "project-accept": 85},
    "project-accept": {"restore-backup": 20, "backup": 40},
    "project-off": {"host-capture": 90, "project-on": 70},
    "project-transfer": {"host-store": 50, "project-undo": 40},
    "project-on": {"host-capture": 70},
    "project-undo": {"host-update": 60, "restore-backup": 10, "new-disk": 15},
    "restore-backup": {"host-store": 70},
    "new-disk": {"host-store": 70},
    "new-machine": {"host-store": 80},
    "person-leaves": {"host-store": 80},
    "person-expelled": {"host-store": 80},
}
"""The percentage of each sequel. It runs on the same machine, or on the invitee's."""
RESTORES: Final = ("restore-backup", "new-disk", "new-machine")
COSTLY: Final = (*RESTORES, "hand-over", "disrupt", "rotate-issuer", "roll-setting")
COSTLY_COUNT_MAX: Final = 3
"""The recovery from each costs as much as many other steps."""
ENDINGS: Final = (
    (
        (FOUNDER, "project-publish"),
        (FOUNDER, "server-undo"),
        (BACKED_UP, "host-store"),
        (FOUNDER, "server-resume"),
        (BACKED_UP, "host-store"),
    ),
    ((BACKED_UP, "project-publish"), ("bell-1", "project-publish"), ("bell-1", "person-cut-off")),
)
"""Steps whose conditions random ones would seldom meet. `BACKED_UP` is the second machine."""
ENDING_PERCENT: Final = 40


def draw_sharing_script(seed: bytes, length: int, without: Sequence[str]) -> tuple[Step, ...]:
    deployment = replace(draw_deployment(Stream(seed, "deployment"), without), partners="follow")
    generator = _Generator(Stream(seed, "sharing"), deployment, length, without)
    steps = generator.draw()
    if not without:
        steps = with_episode(Stream(seed, "episode"), steps, deployment, CHOICES["project"][0])
    return deployment.step(), *steps


class _Generator:
    def __init__(
        self, stream: Stream, deployment: Deployment, length: int, without: Sequence[str]
    ) -> None:
        self._stream = stream
        self._deployment = deployment
        self._length = length
        self._without = without
        self._unused = {verb for verb in WEIGHTS if verb not in ALWAYS_USED and self._chance(30)}
        self._main_node = self._choose((FOUNDER, "bell-1"))
        self._steps: list[Step] = []

    def _chance(self, percent: int) -> bool:
        return self._stream.below(100) < percent

    def _choose(self, items: Sequence[T]) -> T:
        return items[self._stream.below(len(items))]

    def _uses(self, name: str) -> bool:
        return name not in self._unused and FEATURE_OF.get(name, name) not in self._without

    def _earlier(self, *verbs: str) -> list[Step]:
        return [step for step in self._steps if step.verb in verbs]

    def draw(self) -> tuple[Step, ...]:
        main_project, other_project = CHOICES["project"]
        for verb in OPENING:
            self._add(verb, self._main_node, main_project)
        if self._chance(EARLY_FAULT_PERCENT):
            self._add(self._choose(FAULTS), self._choose(self._deployment.own_nodes), main_project)
        self._add("project-offer", FOUNDER, main_project)
        verbs = [verb for verb, weight in WEIGHTS.items() for _ in range(weight)]
        while len(self._steps) < self._length:
            verb = self._choose(verbs)
            self._add(verb, self._node(verb), main_project if self._chance(85) else other_project)
        del self._steps[self._length :]
        second = self._deployment.second_machine or self._deployment.own_nodes[-1]
        if second != FOUNDER and self._chance(ENDING_PERCENT):
            drawn = self._choose(ENDINGS)
            ending = [(second if node == BACKED_UP else node, verb) for node, verb in drawn]
            self._end_with(ending, main_project)
        elif self._chance(ENDING_PERCENT):
            self._end_with([(self._main_node, "project-withdraw")], main_project)
        return tuple(self._steps)

    def _end_with(self, ending: Sequence[tuple[str, str]], project: str) -> None:
        first = self._length - len(ending)
        if first > len(OPENING) and not any(verb in self._without for _, verb in ending):
            self._steps[first:] = [
                Step(number, node, verb, {"project": project})
                for number, (node, verb) in enumerate(ending, first + 1)
            ]

    def _node(self, verb: str) -> str:
        deployment = self._deployment
        further = self._choose(deployment.own_nodes[1:] or (FOUNDER,))
        if verb == "new-machine":
            return further
        if verb in DEPLOYMENT_VERBS:
            return self._choose(deployment.own_nodes)
        node = self._main_node if self._chance(60) else self._choose(deployment.nodes)
        if verb == "project-offer":
            return FOUNDER if node in deployment.writers or self._chance(40) else node
        return further if node == FOUNDER and self._chance(30) else node

    def _add(self, verb: str, node: str, project: str) -> None:
        """Adds the step and its sequels, unless it would have no effect."""
        step = Step(len(self._steps) + 1, node, verb)
        if not (self._uses(verb) and self._is_useful(step, project)):
            return
        required, optional = drawn_options(verb)
        optional = [name for name in optional if name != "apart"]  # only episodes have it
        optional = [name for name in optional if self._chance(OPTION_PERCENT.get(name, 50))]
        names = (*required, *filter(self._uses, optional))
        options = {name: self._value(name, step, project) for name in names}
        if "key" in options:
            options.pop("ttl", None)
        if "strike" not in options and "ms" not in required:
            options.pop("ms", None)
        self._steps.append(Step(step.number, node, verb, options))
        for sequel, percent in SEQUELS.get(verb, {}).items():
            if self._chance(percent):
                self._add(sequel, f"{options['to']}-1" if "to" in options else node, project)

    def _is_useful(self, step: Step, project: str) -> bool:
        if step.verb in COSTLY and len(self._earlier(*COSTLY)) == COSTLY_COUNT_MAX:
            return False
        if step.verb == "new-machine":
            return step.node != FOUNDER
        if step.verb in RESTORES:
            return any(backup.node == step.node for backup in self._earlier("backup"))
        if step.verb.startswith("person-"):
            is_first = not self._earlier("person-leaves", "person-expelled")
            return is_first and step.org != "acme" and 2 * step.number > self._length
        if step.verb in ("project-undo", "project-resume"):
            starts = ("project-offer", "project-accept", "project-publish", "project-resume")
            history = [
                earlier.verb
                for earlier in self._earlier(*starts, "project-undo", *RESTORES)
                if earlier.org == step.org and earlier.options.get("project", project) == project
            ]
            repeats = starts if step.verb == "project-resume" else ("project-undo",)
            return any(verb in starts for verb in history) and history[-1] not in repeats
        return "of" not in VERBS[step.verb][0] or bool(self._targets(step))

    def _targets(self, step: Step) -> list[str]:
        forgotten = {forget.options["of"] for forget in self._earlier("host-forget")}
        return [
            str(write.number)
            for write in self._earlier("host-store", "host-import")
            if str(write.number) not in forgotten
            and (write.org == step.org or step.verb == "host-dispute")
        ]

    def _value(self, option: str, step: Step, project: str) -> str:
        if option == "project":
            return project
        if option == "of":
            return self._choose(self._targets(step))
        if option == "to":
            invitees = (*CHOICES["to"], "bell", "bell", "bell")
            return self._choose([person for person in invitees if person != step.org])
        values = CHOICES.get(option) or NUMBERS[option]
        return self._choose(
            [value for value in values if FEATURE_OF.get(value, value) not in self._without]
        )
