"""Draws the script of a seed.

Each seed uses a random subset of the features (swarm testing), and most steps return to a recent
memory. Both make features meet on one memory far more often than uniform choices would.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeVar

from hive.wire.randomness import Stream

from .features import FAULTS, FEATURES, ClientSettings
from .script import CHOICES, COMMON, DAY_S, GRANTED, NODES, VERBS, Step

T = TypeVar("T")

WEIGHTS: Final = {
    "remember": 6,
    "put": 10,
    "update": 6,
    "tag": 7,
    "remove": 2,
    "invalidate": 4,
    "dispute": 4,
    "link": 3,
    "forget": 4,
    "forget-key": 2,
    "forget-tag": 2,
    "forget-scope": 2,
    "erase-subject": 3,
    "answer-requests": 1,
    "prove": 1,
    "policy": 4,
    "approve": 3,
    "reject": 1,
    "read": 1,
    "wait": 2,
    "settle": 1,
    "crash": 2,
    "restart": 2,
    "partition": 4,
    "snapshot": 1,
    "revert": 2,
    "revoke": 2,
    "restore": 1,
    "skew": 1,
    "jump": 1,
    "away": 2,
}
FEATURE_OF: Final = {
    "answer-requests": "erase-subject",
    "reject": "approve",
    "restart": "crash",
    "snapshot": "revert",
    "restore": "revoke",
    "by": "revoke",
}
"""The verbs and options that belong to a feature of another name."""
OPTION_PERCENT: Final = {"ttl": 25, "if": 20, "by": 40, "approval": 85}
NUMBERS: Final = {
    "ttl": ("1", "2", "4", "2592000"),
    "seconds": ("1", "2", "4"),
    "days": ("2", "45", "120"),
}
ABSENCES_S: Final = (60, 365 * DAY_S, 2 * DAY_S, 100 * DAY_S)
"""Longer than a freshness statement, the rest of a root, a node's record and an organisation's."""


def _draw_unattended(stream: Stream, settings: ClientSettings) -> tuple[Step, ...]:
    """Any twelve absences in a row give each of the three organisations each duration."""
    issuers, first = [each for each in NODES if each.endswith("-1")], stream.below(12)
    turns, left_s = range(first, first + settings.length), settings.unattended_days * DAY_S
    durations_s = []
    for turn in turns:
        durations_s.append(max(ABSENCES_S[0], min(ABSENCES_S[turn % len(ABSENCES_S)], left_s)))
        left_s -= durations_s[-1]
    pause_days = -(-left_s // (DAY_S * settings.length))
    exits: list[tuple[str, dict[str, str]]] = [
        ("leave", {}),
        ("expel", {}),
        ("expel", {"days": "100"}),
    ]
    steps: list[tuple[str, str, dict[str, str]]] = []
    for turn, seconds in zip(turns, durations_s, strict=True):
        cut = {"cut": "network"} if stream.below(2) else {}
        steps.append((issuers[turn % len(issuers)], "away", {"seconds": str(seconds), **cut}))
        if turn - first < settings.guests:
            steps.append((NODES[0], *exits[turn % len(exits)]))
        if pause_days > 0:
            steps.append((NODES[0], "jump", {"days": str(pause_days)}))
    return tuple(Step(number, *each) for number, each in enumerate(steps, 1))


def draw_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    if settings.unattended_days:
        return _draw_unattended(Stream(seed, "script"), settings)
    generator = _Generator(Stream(seed, "script"), settings.without)
    return tuple(generator.step(number) for number in range(1, settings.length + 1))


class _Generator:
    def __init__(self, stream: Stream, without: Sequence[str]) -> None:
        self._stream = stream
        self._unused = {x for x in FEATURES if self._chance(50 if x in FAULTS else 25)}
        self._unused.update(without)
        self._verbs = [x for x, weight in WEIGHTS.items() if self._uses(x) for _ in range(weight)]
        self._written: list[tuple[Step, dict[str, str]]] = []
        """Each step that writes an id, with the options that its memory has had."""
        self._down: list[str] = []

    def _chance(self, percent: int) -> bool:
        return self._stream.below(100) < percent

    def _choose(self, items: Sequence[T]) -> T:
        return items[self._stream.below(len(items))]

    def _uses(self, name: str) -> bool:
        return FEATURE_OF.get(name, name) not in self._unused

    def step(self, number: int) -> Step:
        verb = self._choose(self._verbs) if self._written else "remember"
        if number == 4 and self._uses("policy") and self._chance(60):
            verb = "policy"  # early, so that many steps meet a pending action
        required, optional = (each.split() for each in VERBS[verb])
        node, known = self._choose((*NODES, *NODES[:2])), dict[str, str]()
        if self._written and ("of" in required or self._chance(80)):
            earlier, known = self._choose(self._written[-4 if self._chance(75) else 0 :])
            known = {**known, "of": str(earlier.number)}
            if self._chance(30 if verb in ("dispute", "read", "answer-requests") else 85):
                colleagues = [each for each in NODES if each.startswith(earlier.org)]
                node = self._choose([x for x in colleagues if x not in self._down] or colleagues)
        options = {name: known.get(name) or self._value(name) for name in required}
        for name in filter(self._uses, optional):
            if name == "scope" and known:
                options |= {name: known[name]} if name in known else {}
            elif self._chance(OPTION_PERCENT.get(name, 50)):
                options[name] = self._value(name)
        if options.get("approval") == "write":  # it leaves few memories to work on
            options["approval"] = self._value("approval")
        if verb == "tag":
            options["tag"] = self._value("tag")
        if "of" in options and "ttl" in options and self._chance(25):
            options["ttl"] = "0"
        if options.get("in") == GRANTED and not node.startswith("acme"):
            options["in"] = COMMON
        if verb == "away":
            node = NODES[0] if self._chance(50) else node
            options["seconds"] = str(self._choose(ABSENCES_S))
        if verb == "restart" and self._down:
            node = self._down.pop()
        return self._note(Step(number, node, verb, options), known)

    def _value(self, option: str) -> str:
        return self._choose(CHOICES.get(option) or NUMBERS[option])

    def _note(self, step: Step, known: dict[str, str]) -> Step:
        if step.verb in ("remember", "put", "link"):
            self._written.append((step, dict(step.options)))
        elif step.verb in ("update", "tag", "remove"):
            self._written.append((step, {**known, **step.options}))
        elif step.verb == "crash":
            self._down.append(step.node)
        elif step.verb in ("settle", "skew", "jump", "away"):
            self._down.clear()
        if step.verb in ("jump", "away"):  # renewing every record costs as much as a whole run
            self._verbs = [each for each in self._verbs if each != step.verb]
        return step
