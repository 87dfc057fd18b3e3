"""What the clients and the checks of one run share."""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from hashlib import sha256
from typing import Any, Final

from hive.errors import HiveError
from hive.protocol.roster.members import EXPIRED_KEPT_MS

from ..engine.measurements import Measurements
from ..peers.invariants.guarantees import Violation
from .deployment_shapes import Deployment
from .features import pairs_of
from .meter import WRITE_OPERATIONS, Meter
from .reference.model import Holdings, Model, Write
from .reference.observer import Observer
from .reference.ordered_keys import OrderedKeys
from .reference.policies import Policies
from .script import RESTRICTED, Step
from .world import World

SHOWN_MAX: Final = 600
"""The characters of each value in the text of a violation."""
_ID: Final = re.compile(r"\b[0-9a-f]{64}\b")


class Mismatch(Exception):
    """A check failed. The text starts with the check's name and a colon."""

    def __init__(self, promise: str, node: str, text: str) -> None:
        super().__init__(text)
        self.promise, self.node = promise, node


@dataclass(slots=True)
class Report:
    violations: list[Violation] = field(default_factory=list)
    checked: Counter[str] = field(default_factory=Counter)
    counts: Counter[str] = field(default_factory=Counter)
    """The steps, their outcomes, and the pairs of features that met."""
    faults: Counter[str] = field(default_factory=Counter)
    operations: set[str] = field(default_factory=set)
    """The operations that were called."""
    call_count: int = 0
    virtual_us: int = 0
    converged_us: int | None = None
    digest: str = ""
    measurements: Measurements | None = None


@dataclass(slots=True)
class LostNode:
    """An identity that will never answer again: its machine was destroyed or restored."""

    machine: str
    at_ms: int
    held: frozenset[Write]
    """The writes whose text it had at the end."""
    witnesses: set[str]
    """The nodes that were members at the end, and have not lost their own identity since."""

    def has_departed(self, now_ms: int) -> bool:
        """Whether the log may have dropped it, so that a new or reverted node cannot know of it."""
        return self.at_ms + EXPIRED_KEPT_MS < now_ms


class Session:
    def __init__(self, world: World, report: Report, deployment: Deployment | None = None) -> None:
        self.world, self.report, self.observer = world, report, Observer(world)
        self.deployment = deployment or Deployment()
        self.has_residency = False
        """The policy of `RESTRICTED` is in force."""
        self.retired: list[str] = []
        """The retired machines that nobody has turned off for good."""
        self.key_changes = Counter[str]()
        """How often each node has changed its key, by a rotation or a restore."""
        self.meter = Meter(world)
        self.ids: dict[int, str] = {}
        """What each step wrote, by its number."""
        self.is_calm = True
        """No fault has happened since the nodes last settled, so none may be unavailable."""
        self.undecided: set[str] = set()
        """The texts of calls that timed out. Their nodes keep the drafts in case of an approval."""
        self.without_orderer: set[str] = set()
        """The nodes that found no orderer since the last recovery. Each attempt takes 15 s."""
        self.lost: dict[str, LostNode] = {}
        """By inception, in hex."""
        self.may_lack_voters = False
        """A replacement or a reset may have left nodes of a pool without a vote."""
        self.policies, self.keys = Policies(), OrderedKeys(self.observer)
        self.answers = sha256()
        self.on_refusal: list[Callable[[str, Mapping[str, Any], HiveError], None]] = []
        """Each gets the node, the arguments and the error of a call that has failed."""
        self._features: dict[str, set[str]] = defaultdict(set)

    async def call(self, node: str, operation: str, /, **arguments: Any) -> dict[str, Any]:
        self.report.call_count += 1
        self.report.operations.add(operation)
        call = self.world.call(node, operation, **arguments)
        try:
            return await (self.meter.write(node, call) if operation in WRITE_OPERATIONS else call)
        except HiveError as error:
            for check in self.on_refusal:
                check(node, arguments, error)
            raise

    def is_serving(self, node: str) -> bool:
        """Whether the node runs and, if it is in a pool, reaches a majority of that."""
        pool = self.deployment.pool
        if node not in pool:
            return node in self.world.running
        return any(self.world.reaches(node, other) for other in pool if other != node)

    def balanced(self, step: Step) -> Step:
        """The step at the node to which a pool's balancer would send it."""
        pool = self.deployment.pool
        if step.node not in pool:
            return step
        return replace(step, node=next(filter(self.is_serving, (step.node, *pool)), step.node))

    def note_fault(self, name: str) -> None:
        self.report.faults[name] += 1
        self.meter.fault(name)

    def note_lost(self, node: str) -> str:
        """Call it just before a running node loses its identity. Returns that identity."""
        held = frozenset(self.observer.model(node).readable)
        identity = self.world.node(node).own.inception.hex()
        self.lost[identity] = LostNode(node, self.world.now_ms, held, set(self.world.names))
        for lost in self.lost.values():
            lost.witnesses.discard(node)
        return identity

    def must_know(self, node: str, lost: LostNode) -> bool:
        """Without a governance log, a roster has only the nodes that its node has met."""
        has_log = self.world.node(node).governance.is_enabled
        return (has_log or node in lost.witnesses) and not lost.has_departed(self.world.now_ms)

    def expect(self, promise: str, node: str, check: str, found: object, expected: object) -> None:
        """Raises `Mismatch` unless the values are equal. Counts P11 only after an erasure."""
        is_exercised = promise != "P11" or self.meter.has_erased
        self.report.checked[promise] += is_exercised or found != expected
        self.answers.update(json.dumps(found).encode())
        if found == expected:
            return
        if isinstance(found, list) and isinstance(expected, list):
            extra = [each for each in found if each not in expected]
            lacking = [each for each in expected if each not in found]
            found, expected = (extra, lacking) if extra or lacking else (found, expected)
        name, _, about = check.partition(": ")
        values = f"found {self._shown(found)}, expected {self._shown(expected)}"
        raise Mismatch(promise, node, f"{name}: {self._shown(about)}{', ' * bool(about)}{values}")

    def _shown(self, value: object) -> str:
        text = _ID.sub(lambda id: self.label(id[0]), " ".join(str(value).split()))
        return text if len(text) <= SHOWN_MAX else f"{text[:SHOWN_MAX]}…"

    def label(self, id: str) -> str:
        """`#4` for the id that step 4 wrote."""
        if (write := self.observer.writes.get(id)) and write.origins:
            return f"copy of {self.label(write.origins[-1])}"
        return next((f"#{number}" for number, each in self.ids.items() if each == id), id[:8])

    def touch(self, writes: Iterable[Write], *features: str) -> None:
        """Records that features acted on these writes."""
        for each in writes:
            self._features[each.original].update(features, self.deployment.features)
            if each.is_under(RESTRICTED):
                self._features[each.original].add("residency")

    def touch_held(self, node: str, feature: str) -> None:
        """Records that a feature acted on all that a node holds."""
        if node in self.world.running:
            self.touch(self.observer.model(node).seen_by(None).readable, feature)

    def pairs(self) -> Counter[str]:
        """For each pair of features, the number of memories and links on which both acted."""
        writes = self.observer.writes.values()
        whole = Model(Holdings(frozenset(x for x in writes if x.kind != "forget")), 0)
        groups = [each.versions for each in whole.memories]
        groups += [[each] for each in whole.statements("link") if not each.origins]
        return Counter(
            pair
            for group in groups
            for pair in pairs_of(name for each in group for name in self._features[each.original])
        )
