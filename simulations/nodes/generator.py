"""Draws the script of a seed.

Each seed draws a deployment and a subset of the features (swarm testing), and most steps return to
a recent memory. That makes features meet on one memory far more often than uniform choices would.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, TypeVar

from hive.wire.randomness import Stream

from .deployment_shapes import Deployment, draw_deployment
from .deployments.generator import (
    add_crowds,
    add_last_steps,
    add_misreport,
    add_obstacles,
    add_revocations,
)
from .features import FAULTS, FEATURES, SHARING, ClientSettings
from .life_cycle.late_edits import add_late_edits
from .life_cycle.rare_pairs import draw_ending
from .recoveries.generator import add_recovery
from .script import (
    CHOICES,
    COMMON,
    DAY_S,
    DEPLOYMENT_VERBS,
    FOUNDER,
    GRANTED,
    NODES,
    REGIONAL,
    VERBS,
    Step,
    drawn_options,
)
from .sharing.generator import draw_sharing_script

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
    "offline": 3,
    "outbox-retry": 2,
    "outbox-discard": 1,
    "coordinate": 2,
    "claim": 2,
    "retire": 1,
    "export": 3,
    "bundle": 1,
    "backup": 1,
    "survey": 1,
    "snoop": 2,
    "drop": 1,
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
    "join": 2,
    "replace": 2,
    "rotate": 3,
    "sync": 10,
    "order": 8,
    "erase-order": 5,
    "token": 2,
    "residency": 3,
    "token-revoke": 4,
    "disrupt": 3,
    "hand-over": 8,
    "rotate-issuer": 2,
    "roll-setting": 1,
    "state-add": 3,
    "state-end": 3,
}
FEATURE_OF: Final = {
    "answer-requests": "erase-subject",
    "reject": "approve",
    "restart": "crash",
    "cut-and-crash": "crash",
    "snapshot": "revert",
    "restore": "revoke",
    "drop": "revoke",
    "by": "revoke",
    **dict.fromkeys(("offline", "outbox-retry", "outbox-discard", "queue"), "outbox"),
    **dict.fromkeys(("as", "secret", "deny"), "refusal"),
    "bundle": "export",
    "size": "quota",
    "snoop": "audit",
    "token-revoke": "token",
    "rotate-issuer": "rotate",
    "hung-disk": "full-disk",
    "area": "residency",
}
"""The verbs and options that belong to a feature of another name."""
OPTION_PERCENT: Final = {
    "ttl": 25,
    "if": 20,
    "by": 40,
    "approval": 70,
    "deny": 15,
    "audit": 70,
    "as": 8,
    "secret": 4,
    "queue": 15,
    "via": 15,
    "size": 2,
    "strike": 6,
    "after": 70,
    "route": 30,
    "change": 75,
}
"""How often a step has each option that it can take. The default is 50."""
RARE_FEATURES: Final = (*FAULTS, "backup", "retire", "audit")
"""Half of the seeds leave out each of these, and a quarter each of the others."""
PLANNED: Final = {
    "policy": (4, 4, 60),
    "coordinate": (6, 15, 60),
    "backup": (8, 24, 40),
    "offline": (16, 28, 85),
}
"""The first and last step at which each of these verbs is planned, and the percentage of seeds."""
OFFLINE_STEP_COUNT: Final = 12
"""After `offline`, this many steps mostly queue writes on that node."""
ONCE: Final = (
    *("jump", "away", "coordinate", "retire", "join", "replace"),
    *("disrupt", "hand-over", "rotate-issuer", "roll-setting", "residency"),
)
"""The verbs that a script has at most once, because each can cost as much as a whole run."""
SLOW_VERBS: Final = ("skew", "jump", "away", "replace", "disrupt", "rotate-issuer", "roll-setting")
SLOW_BUDGET: Final = 12
"""A script has no further slow step once their number times the number of nodes reaches this."""
AFTER: Final = {
    "outbox-retry": "offline",
    "outbox-discard": "offline",
    "drop": "revoke",
    "snoop": "audit",
    "claim": "coordinate",
    "erase-order": "order",
    "state-end": "state-add",
}
"""Verbs that are drawn only after a step with another verb or option."""
SELECTS_BY: Final = {
    "forget-key": "key",
    "forget-tag": "tag",
    "forget-scope": "scope",
    "erase-subject": "about",
    "retire": "scope",
    "claim": "key",
}
"""These verbs return to a memory that has the option, because they would miss any other."""
SETTLING_VERBS: Final = (
    *("settle", "skew", "jump", "away", "coordinate", "replace"),
    *("disrupt", "hand-over", "rotate-issuer", "roll-setting"),
)
HAND_OVER_WRITES_MIN: Final = 8
"""A node is replaced only once it has something to lose."""
MOVE_PERCENT: Final = 40
SHARING_PERCENT: Final = 33
KEY_VERBS: Final = ("put", "forget-key", "forget", "claim", "coordinate")
SHARED_KEY: Final = (COMMON, "door")
NUMBERS: Final = {
    "ttl": ("1", "2", "4", "2592000"),
    "seconds": ("1", "2", "4"),
    "days": ("2", "45", "120"),
    "us": ("100", "300", "1000", "3000", "6000", "10000"),
    "ms": tuple(map(str, range(25))),
}
OUTAGES_S: Final = (1, 2, 4, 7, 12, 12)
"""The longest outlasts a policy's lease."""
ABSENCES_S: Final = (60, 365 * DAY_S, 2 * DAY_S, 100 * DAY_S)
"""Longer than a freshness statement, the rest of a root, a node's record and an organisation's."""


@dataclass(frozen=True, slots=True)
class Focus:
    """A setting that fixes the deployment, and draws only some verbs."""

    deployment: Deployment
    weights: Mapping[str, int]
    last_verb: str = ""


def focus_of(settings: ClientSettings) -> Focus | None:
    if settings.pool:
        weights = {"disrupt": 8, "order": 2, "rotate-issuer": 1, "roll-setting": 1}
        return Focus(Deployment("pool", has_writer=False, partners="none"), weights)
    if settings.standbys:
        weights = {"state-add": 4, "state-end": 3, "disturb": 2}
        return Focus(Deployment("standby", has_writer=False, partners="vote"), weights, "destroy")
    if settings.retirements:
        return Focus(Deployment("remote", has_writer=True, partners="share"), {"hand-over": 1})
    return None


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
    if focus := focus_of(settings):
        return _draw_focused(Stream(seed, "script"), focus, settings.length)
    if SHARING not in settings.without and Stream(seed, "kind").below(100) < SHARING_PERCENT:
        script = draw_sharing_script(seed, settings.length, settings.without)
    else:
        script = _draw_memory_script(seed, settings)
    if not set(settings.without) <= {SHARING}:
        return script
    script = add_obstacles(Stream(seed, "obstacles"), script)
    script = add_crowds(Stream(seed, "crowds"), script)
    script = add_late_edits(Stream(seed, "late edits"), script)
    script = add_last_steps(Stream(seed, "last steps"), script)
    script = add_misreport(Stream(seed, "misreport"), script)
    script = add_revocations(Stream(seed, "revocations"), script)
    return add_recovery(Stream(seed, "last recovery"), script)


def _draw_memory_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    deployment = draw_deployment(Stream(seed, "deployment"), settings.without)
    stream = Stream(seed, "script")
    unused = set(_draw_unused(stream))
    if deployment.shape == "remote":  # otherwise it would equal `standby`
        unused.discard("residency")
    unused.update(settings.without)
    if "replace" in settings.without:
        unused.add("hand-over")
    generator = _Generator(stream, deployment, unused)
    steps = [generator.step(number) for number in range(1, settings.length + 1)]
    if set(settings.without) <= {SHARING}:
        ending = draw_ending(Stream(seed, "ending"), steps, deployment, generator.namespaces)
        steps[len(steps) - len(ending) :] = ending
    if "move-org" not in settings.without:
        _add_move(Stream(seed, "move"), steps, deployment.own_nodes[:2])
    return (deployment.step(), *steps)


def _draw_unused(stream: Stream) -> list[str]:
    drawn = (name for name in FEATURES if name != "move-org")  # see `_add_move`
    return [name for name in drawn if stream.below(100) < (50 if name in RARE_FEATURES else 25)]


def _draw_focused(stream: Stream, focus: Focus, length: int) -> tuple[Step, ...]:
    generator = _Generator(stream, focus.deployment, set())
    choices = [verb for verb, weight in focus.weights.items() for _ in range(weight)]
    verbs = [stream.sample(choices, 1)[0] for _ in range(length)]
    verbs[-1] = focus.last_verb or verbs[-1]
    steps = (generator.deployment_step(number, verb) for number, verb in enumerate(verbs, 1))
    return (focus.deployment.step(), *steps)


def _add_move(stream: Stream, steps: list[Step], nodes: Sequence[str]) -> None:
    """Puts it at the end of acme's longest outage, where its two nodes differ most."""
    if stream.below(100) >= MOVE_PERCENT:
        return
    best, since = (0, len(steps)), len(steps)
    for at, step in enumerate(steps):
        if step.verb in SETTLING_VERBS:
            since = len(steps)
        elif step.org == "acme" and step.verb in ("offline", "partition", "crash"):
            since = min(since, at)
        best = max(best, (at - since, at + 1))
    steps.insert(best[1], Step(len(steps) + 1, nodes[0 if stream.below(4) else -1], "move-org"))


class _Generator:
    def __init__(self, stream: Stream, deployment: Deployment, unused: set[str]) -> None:
        self._stream = stream
        self._deployment = deployment
        self._nodes = deployment.nodes
        self._unused = unused
        self._backed_up = self._choose(deployment.own_nodes)
        self.namespaces = [COMMON, GRANTED, *[REGIONAL] * 2 * self._uses("residency")]
        self._verbs = [x for x, weight in WEIGHTS.items() if self._uses(x) for _ in range(weight)]
        self._slow_cost = 0
        self._topics: list[str] = []
        """Those of the `state-add` steps that have not been ended."""
        self._written: list[tuple[Step, dict[str, str]]] = []
        """Each step that writes an id, with the options that its memory has had."""
        self._down: list[str] = []
        self._offline, self._offline_until = "", 0
        """The node that was last taken offline, and the last step that prefers it."""
        self._coordinated: set[str] = set()
        self._drawn: set[str] = set()
        """The verbs and options of the earlier steps."""
        self._planned: dict[int, str] = {}
        """The verbs of some later steps, by number."""
        for verb, (first, last, percent) in PLANNED.items():
            if self._uses(verb) and self._chance(percent):
                self._planned[first + stream.below(last - first + 1)] = verb
        self._shares_keys = "coordinate" in self._planned.values() and self._uses("put")
        """The script then has more puts, most of them of one key by all organisations."""

    def _chance(self, percent: int) -> bool:
        return self._stream.below(100) < percent

    def _choose(self, items: Sequence[T]) -> T:
        return items[self._stream.below(len(items))]

    def _uses(self, name: str) -> bool:
        return FEATURE_OF.get(name, name) not in self._unused

    def step(self, number: int) -> Step:
        verb, is_offline = self._verb(number), number <= self._offline_until and self._chance(70)
        if verb in (*DEPLOYMENT_VERBS, "hand-over", "state-add", "state-end"):
            return self.deployment_step(number, verb)
        node = self._choose((*self._nodes, *self._deployment.own_nodes))
        known: dict[str, str] = {}
        written = self._written
        if number <= self._offline_until:
            written = [x for x in written if self._offline.startswith(x[0].org)] or written
        if option := SELECTS_BY.get(verb):
            written = [(step, options) for step, options in written if option in options] or written
        if written and ("of" in VERBS[verb][0] or self._chance(80)):
            earlier, known = self._choose(written[-4 if self._chance(75) else 0 :])
            known = {**known, "of": str(earlier.number)}
            if self._chance(30 if verb in ("dispute", "read", "answer-requests") else 85):
                colleagues = [each for each in self._nodes if each.startswith(earlier.org)]
                node = self._choose([x for x in colleagues if x not in self._down] or colleagues)
        if self._shares_keys and verb in KEY_VERBS and self._chance(70):
            puts = [
                x for x, _ in self._written if (x.namespace, x.options.get("key")) == SHARED_KEY
            ]
            if verb != "forget" or puts:
                known = {"in": SHARED_KEY[0], "key": SHARED_KEY[1]}
                known |= {"of": str(puts[-1].number)} if puts else {}
                is_writer = puts and self._chance(35 if verb == "put" else 70)
                node = puts[-1].node if is_writer else self._choose(self._nodes)
                is_offline &= verb == "forget" or self._chance(20)  # it would wait for the orderer
        if verb == "retire" and self._coordinated and self._uses("put"):
            # The shared key has no scope, so a put first gives the retired scope a key.
            known = {"in": min(self._coordinated), "scope": "bo"}
            if number not in self._planned and self._uses("scope"):
                verb, node, is_offline, self._planned[number + 1] = "put", FOUNDER, False, "retire"
        node = self._node(verb, self._offline if is_offline else node)
        if verb == "sync":
            node = self._choose(self._deployment.issuers)
        options = self._options(verb, node, known)
        namespace = known.get("in") if "of" in options else options.get("in")
        if namespace == REGIONAL and not self._deployment.may_write(node, REGIONAL):
            node = self._choose(self._deployment.owners(REGIONAL))
        return self._note(Step(number, node, verb, options), known)

    def deployment_step(self, number: int, verb: str) -> Step:
        """A step that concerns acme's nodes, and no earlier memory."""
        deployment = self._deployment
        has_any_node = verb in DEPLOYMENT_VERBS and self._chance(60)
        node = self._choose(deployment.own_nodes if has_any_node else deployment.issuers)
        options = self._options(verb, node, {})
        if verb == "disrupt":
            options["seconds"] = str(self._choose(OUTAGES_S))
        elif verb == "hand-over":
            posts = ["first", *["standby"] * 2 * (deployment.shape != "lone")]
            posts += ["writer"] * deployment.has_writer + ["partner"] * deployment.has_partners
            options["post"] = self._choose(posts)
            options["ms"] = str(self._stream.below(self._choose((150, 1_500))))
        elif verb == "state-add":
            self._topics.append(options["topic"])
        elif verb == "state-end" and self._topics:
            options["topic"] = self._topics.pop(self._stream.below(len(self._topics)))
        elif verb == "order" and "strike" not in options:
            options = {name: options[name] for name in ("area", "durability") if name in options}
        if not options.get("outage", options.get("strike", "")).endswith("-disk"):
            options.pop("files", None)
        return self._note(Step(number, node, verb, options), {})

    def _verb(self, number: int) -> str:
        if number in self._planned:
            return self._planned[number]
        is_offline = number <= self._offline_until
        put_percent = 10 if is_offline or self._down else 25 if self._coordinated else 40
        if self._shares_keys and self._chance(put_percent):
            verbs = ["put", "put", "forget-key", "forget"] if self._coordinated else ["put"]
            return self._choose([*filter(self._uses, verbs)])
        verbs = [each for each in self._verbs if AFTER.get(each, "") in {"", *self._drawn}]
        if len(self._written) < HAND_OVER_WRITES_MIN:
            verbs = [verb for verb in verbs if verb != "hand-over"]
        if is_offline:
            is_write = self._chance(55)
            verbs = [
                x for x in verbs if x != "offline" and ("queue" in VERBS[x][1] or not is_write)
            ]
        return self._choose(verbs) if self._written else "remember"

    def _node(self, verb: str, drawn: str) -> str:
        if verb == "away" and self._chance(50):
            return FOUNDER
        if verb == "join":
            drawn = self._choose([node for node in self._nodes if node != "cora-1"])
        if verb == "restart" and self._down:
            return self._down.pop()
        if drawn in self._down and (running := [x for x in self._nodes if x not in self._down]):
            drawn = self._choose(running)
        if verb.startswith("outbox-") and self._offline:
            return self._offline
        # The voter never lacks a lease. Only its colleague can meet conflicts in its organisation.
        is_laptop = verb == "offline" and (drawn == FOUNDER or self._chance(40))
        if is_laptop:
            return self._deployment.own_nodes[-1]
        if verb == "replace":  # `hand-over` replaces a lost first node
            return self._choose(self._deployment.own_nodes[1:] or (FOUNDER,))
        return self._backed_up if verb in ("backup", "restore-backup") else drawn

    def _options(self, verb: str, node: str, known: dict[str, str]) -> dict[str, str]:
        required, optional = drawn_options(verb)
        options = {name: known.get(name) or self._value(name) for name in required}
        percent = OPTION_PERCENT | ({"queue": 90} if node == self._offline else {})
        if "queue" in known and node == self._offline:  # only its author sees a queued write
            percent["by"] = 85 if "by" in known else 10
        if verb == "order":
            percent["strike"] = 60
        if not any(map(self._uses, CHOICES["strike"])):
            percent["strike"] = 0
        if verb == "offline":
            percent["at"] = 75  # a start costs less than the end of a lease
        if verb in ("put", "forget-key") and options["in"] in self._coordinated:
            percent |= {"as": 20, "secret": 35 if verb == "forget-key" else 4, "size": 12}
        for name in filter(self._uses, optional):
            if name == "scope" and known:
                options |= {name: known[name]} if name in known else {}
            elif self._chance(percent.get(name, 50)):
                options[name] = self._value(name)
        if options.get("approval") == "write":  # it leaves few memories to work on
            options["approval"] = self._value("approval")
        if verb == "tag":
            options["tag"] = self._value("tag")
        if "of" in options and "ttl" in options and self._chance(25):
            options["ttl"] = "0"
        if options.get("in") == GRANTED and not node.startswith("acme"):
            options["in"] = COMMON
        if verb == "link" and "queue" in options:
            options.pop("via", None)  # a batch of links is never queued
        if verb == "away":
            options["seconds"] = str(self._choose(ABSENCES_S))
        return options

    def _value(self, option: str) -> str:
        if option == "in":
            return self._choose(self.namespaces)
        if option in ("strike", "outage"):
            return self._choose([*filter(self._uses, (*CHOICES[option], "full-disk"))])
        if option == "victim" and self._chance(25):
            return "primary"
        return self._choose(CHOICES.get(option) or NUMBERS[option])

    def _plan(self, verb: str, number: int) -> None:
        """Usually adds the sequel of a step. Calls that only wait for an outage find little."""
        if self._chance(75):
            self._planned.setdefault(number, verb)

    def _note(self, step: Step, known: dict[str, str]) -> Step:
        if {"secret", "size"} & {*step.options} or {"outsider", "stale"} & {*step.options.values()}:
            pass  # it will be refused
        elif step.verb in ("remember", "put", "link", "sync"):
            self._written.append((step, dict(step.options)))
        elif step.verb in ("update", "tag", "remove"):
            self._written.append((step, {**known, **step.options}))
        elif step.verb == "crash":
            self._down.append(step.node)
            self._plan("restart", step.number + 2 + self._stream.below(10))
        elif step.verb == "offline":
            self._offline, self._offline_until = step.node, step.number + OFFLINE_STEP_COUNT
            self._plan("settle", self._offline_until + 1)
        elif step.verb in SETTLING_VERBS:
            self._down.clear()
            self._offline_until = 0
            later = self._planned.items()
            self._planned = {at: x for at, x in later if x not in ("settle", "restart")}
        elif step.verb == "backup" and "backup" not in self._drawn:
            self._plan("restore-backup", step.number + 5 + self._stream.below(15))
        elif step.verb == "order" and "strike" in step.options:
            self._plan("erase-order", step.number + 1 + self._stream.below(4))
        elif step.verb == "join":
            self._plan("retire-node", step.number + 3 + self._stream.below(15))
        elif "audit" in step.options:
            self._plan("snoop", step.number + 1 + self._stream.below(20))
        if step.verb == "coordinate":
            self._coordinated.add(step.options["in"])
        self._drawn.update((step.verb, *step.options))
        self._slow_cost += len(self._nodes) * (step.verb in SLOW_VERBS)
        if self._slow_cost >= SLOW_BUDGET:
            self._verbs = [verb for verb in self._verbs if verb not in SLOW_VERBS]
        if step.verb in ONCE:
            self._verbs = [each for each in self._verbs if each != step.verb]
        return step
