"""Every approved policy version, and which of them bind a namespace in an epoch.

Each version gets the next epoch number. A namespace's epoch is the highest among its own and its
ancestors' versions, or 1 without any. A version is *prepared* once approved and *active* once no
writer can ignore it. Of overlapping namespaces only one is prepared at a time, so a namespace has
at most two epochs in force. Old versions stay, because a delta is judged by the epochs it names.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import field, replace
from functools import cached_property
from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass
from hive.memory.namespaces import prefixes_of
from hive.policy.actions import WriteRef
from hive.policy.decisions import ALLOWED, EFFECTS, Decision, decide
from hive.policy.epochs import FIRST_EPOCH
from hive.policy.model import EffectivePolicy, Policy, Request
from hive.policy.regions import intersect
from hive.policy.watermarks import Watermarks
from hive.trust.capability import REGION_COUNT_MAX, covers_namespace
from hive.wire.clock import HLC_AHEAD_MS_MAX
from hive.wire.ids import Digest, Inception
from hive.wire.version import EXTENSIONS

CACHED_COUNT_MAX: Final = 4_096
STALE_AFTER_MS: Final = 60_000 + 2 * HLC_AHEAD_MS_MAX
"""How long after an activation a delta of the previous epoch may be dated: clocks differ."""
EPOCHS_PER_GENERATION: Final = 1_000_000
"""A reset of the log may drop versions. Their epoch numbers must not be used again."""


def overlaps(one: str, other: str) -> bool:
    """Whether one prefix covers the other."""
    return covers_namespace(one, other) or covers_namespace(other, one)


@dataclass(frozen=True, slots=True)
class Version:
    """An approved policy. `activated_at_ms` is 0 while it is prepared."""

    epoch: int
    policy: Policy
    activated_at_ms: int = 0
    write_rules: EffectivePolicy | None = field(init=False, compare=False, repr=False)
    """What a delta beyond this version's watermark must pass, or None if that is nothing. It has no
    regions: those apply to stored deltas anyway, and a former holder must hand its own over."""

    def __post_init__(self) -> None:
        policy = replace(self.policy, regions=())
        restricts = policy.rules or policy.custody or (policy.approval and policy.approval.actions)
        object.__setattr__(self, "write_rules", EffectivePolicy((policy,)) if restricts else None)


class Coordinated(NamedTuple):
    """The prefix whose orderer decides a namespace's keys and claims, and since which epoch."""

    prefix: str
    epoch: int


class Period(NamedTuple):
    """A `Coordinated` that the policy of `end_epoch` ended, or moved to another prefix."""

    prefix: str
    epoch: int
    end_epoch: int
    has_moved: bool

    def covers(self, epochs: tuple[int, ...]) -> bool:
        """Whether a header with these epochs was signed before the end."""
        return (max if self.has_moved else min)(epochs or (0,)) < self.end_epoch


class Reset(NamedTuple):
    """The generation of the governance log that a reset began, and when it was drafted."""

    generation: int
    at_ms: int

    @property
    def last_earlier_epoch(self) -> int:
        """Policies that were approved after the reset have higher epochs."""
        return (self.generation - 1) * EPOCHS_PER_GENERATION


class NamespacePolicy:
    """The versions that ever applied to one namespace, oldest first. Immutable."""

    def __init__(self, versions: tuple[Version, ...] = ()) -> None:
        self.versions = versions
        self._history = (FIRST_EPOCH, *(each.epoch for each in versions))
        is_changing = bool(versions) and not versions[-1].activated_at_ms
        self.epochs = self._history[-2:] if is_changing else self._history[-1:]
        """The active epoch, followed by the prepared one during a change."""
        self._effective: dict[int, EffectivePolicy] = {}
        self._has_unparsed = not all(each.policy.is_parsed for each in versions)

    def __bool__(self) -> bool:
        return bool(self.versions)

    def at(self, epoch: int) -> EffectivePolicy:
        """The effective policy in one of this namespace's epochs."""
        if epoch not in self._effective:
            newest = {v.policy.namespace: v.policy for v in self.versions if v.epoch <= epoch}
            self._effective[epoch] = EffectivePolicy(tuple(newest[name] for name in sorted(newest)))
        return self._effective[epoch]

    @cached_property
    def active(self) -> EffectivePolicy:
        """Use this for what cannot be undone, such as erasing."""
        return self.at(self.epochs[0])

    @cached_property
    def in_force(self) -> tuple[EffectivePolicy, ...]:
        """The active and the prepared policy. A request must satisfy each."""
        return tuple(map(self.at, self.epochs))

    @cached_property
    def unreadable(self) -> tuple[Policy, ...]:
        """The policies in force that this node cannot read."""
        return tuple(p for each in self.in_force for p in each.policies if p.unreadable)

    def is_unparsed(self, epochs: tuple[int, ...]) -> bool:
        """Whether this node lacks the settings of a policy of these epochs."""
        return self._has_unparsed and any(
            not policy.is_parsed for epoch in epochs for policy in self.at(epoch).policies
        )

    @cached_property
    def regions(self) -> tuple[str, ...]:
        """The region patterns in force; empty means everywhere."""
        return intersect(each.regions for each in self.in_force)

    @cached_property
    def holders(self) -> tuple[Inception, ...]:
        """The further holders in force."""
        return tuple(org for org in self.active.holders if org in self.in_force[-1].holders)

    @cached_property
    def sets_residency(self) -> bool:
        """Whether policy has replaced the node's `residency` setting and the signed regions."""
        return any(each.activated_at_ms and each.policy.regions for each in self.versions)

    @cached_property
    def is_retired(self) -> bool:
        """Whether an active policy has retired it. Enforce `PolicyTable.is_retired` instead."""
        return any(each.activated_at_ms and each.policy.retired for each in self.versions)

    @cached_property
    def audits_reads(self) -> bool:
        """Whether the active or the prepared policy requires a read log."""
        return not self.is_retired and any(each.values("audit_reads") for each in self.in_force)

    @cached_property
    def coordination(self) -> Coordinated | None:
        """The innermost coordinated prefix. It starts when prepared, and ends at an activation."""
        return self._coordination[0]

    @property
    def ended_periods(self) -> tuple[Period, ...]:
        """The earlier periods of coordination, oldest first."""
        return self._coordination[1]

    @cached_property
    def _coordination(self) -> tuple[Coordinated | None, tuple[Period, ...]]:
        found: Coordinated | None = None
        ended = []
        for version in () if self.is_retired else self.versions:
            before = found
            prefixes = [x.namespace for x in self.at(version.epoch).policies if x.coordinated]
            if not prefixes:
                found = None if version.activated_at_ms else found
            elif found is None or found.prefix != prefixes[-1]:
                found = Coordinated(prefixes[-1], version.epoch)
            if before and before != found:
                ended.append(Period(*before, version.epoch, has_moved=found is not None))
        return found, tuple(ended)

    def was_audited(self, epochs: tuple[int, ...]) -> bool:
        """Whether these epochs were in force, and a policy may have required a read log."""
        return self.had(epochs) and any(
            each.policy.audit_reads or not each.policy.is_parsed
            for each in self.versions
            if each.epoch <= epochs[-1]
        )

    def signed_regions(self, epochs: tuple[int, ...]) -> tuple[str, ...] | None:
        """The regions in a header of these epochs; None if no policy had set any by then."""
        if not any(each.policy.regions for each in self.versions if each.epoch <= epochs[-1]):
            return None
        return self.at(epochs[-1]).regions[:REGION_COUNT_MAX]

    def was_holder(self, org: bytes | None) -> bool:
        """Whether any version made the organisation a holder."""
        return any(org in self.at(epoch).holders for epoch in self._history)

    def had(self, epochs: tuple[int, ...]) -> bool:
        """Whether these epochs were ever in force together."""
        if not epochs or epochs[0] not in self._history:
            return False
        first = self._history.index(epochs[0])
        return epochs == self._history[first : first + len(epochs)]

    def is_stale(self, epoch: int, stamp_ms: int) -> bool:
        """Whether the epoch had been replaced well before this time."""
        ended_ms = next((each.activated_at_ms for each in self.versions if each.epoch > epoch), 0)
        return 0 < ended_ms < stamp_ms - STALE_AFTER_MS

    def decide(self, request: Request, epochs: tuple[int, ...] = ()) -> Decision:
        """The strictest decision of these epochs; by default, of those in force."""
        strictest = ALLOWED
        for epoch in epochs or self.epochs:
            decision = decide(self.at(epoch), request)
            if EFFECTS.index(decision.effect) > EFFECTS.index(strictest.effect):
                strictest = decision
        return strictest


UNGOVERNED: Final = NamespacePolicy()


class PolicyTable:
    """What a node enforces. Only the governance log changes it."""

    __slots__ = (
        "_by_namespace",
        "_by_prefix",
        "_has_unreadable",
        "_is_review_interrupted",
        "_removed",
        "_reviewed_reset",
        "approved",
        "are_watermarks_applied",
        "audited",
        "has_log",
        "is_incomplete",
        "is_syncing",
        "last_reset",
        "other_branch",
        "prefixes",
        "protocol",
        "retired",
        "revision",
        "versions",
        "watermarks",
    )

    def __init__(
        self,
        versions: Iterable[Version] = (),
        *,
        has_log: Callable[[], bool] = bool,
        is_syncing: Callable[[], bool] = bool,
        is_incomplete: Callable[[], bool] = bool,
        are_watermarks_applied: Callable[[str], bool] = lambda namespace: True,
        last_reset: Callable[[], Reset | None] = lambda: None,
    ) -> None:
        self.revision = 0
        self.protocol = EXTENSIONS
        """The oldest wire protocol that can enforce these policies."""
        self.approved: dict[bytes, None] = {}
        """The `WriteRef.approval_key` of every approved write."""
        self.watermarks = Watermarks()
        self.are_watermarks_applied = are_watermarks_applied
        """Whether the watermarks can no longer hold or release a stored delta of a namespace."""
        self.retired: dict[str, None] = {}
        """The retired prefixes. It only grows: a reset of the log does not undo a purge."""
        self.has_log = has_log
        """Whether this node knows that the governance log is enabled."""
        self.is_syncing = is_syncing
        """Whether the log is still being fetched, after joining or after a reset."""
        self.is_incomplete = is_incomplete
        """The same, on a node that had policies before: its data may lack their protection."""
        self.last_reset = last_reset
        """None if the log was never reset, and while it is being fetched."""
        self.other_branch: PolicyTable | None = None
        """While the log is forked: the other branch's policies, which also restrict reads."""
        self.versions: tuple[Version, ...] = ()
        self._removed: dict[int, Version] = {}
        self._is_review_interrupted = False
        self._reviewed_reset: Reset | None = None
        self.replace(versions)

    def replace(self, versions: Iterable[Version]) -> None:
        """Installs all versions."""
        self._removed |= {version.epoch: version for version in self.versions}
        self.versions = tuple(sorted(versions, key=lambda each: each.epoch))
        for version in self.versions:
            self._removed.pop(version.epoch, None)
        self.prefixes = tuple(sorted({each.policy.namespace for each in self.versions}))
        self._has_unreadable = any(each.policy.unreadable for each in self.versions)
        self._by_prefix: dict[str, NamespacePolicy] = {}
        self._by_namespace: dict[str, NamespacePolicy] = {}
        self.audited = tuple(
            name
            for name in sorted({v.policy.namespace for v in self.versions if v.policy.audit_reads})
            if self.of(name).audits_reads
        )
        """Prefixes that together cover every namespace whose reads are recorded."""
        active = (each.policy for each in self.versions if each.activated_at_ms)
        self.retired = self.retired | {each.namespace: None for each in active if each.retired}
        self.revision += 1

    def set_other_branch(self, table: PolicyTable | None) -> None:
        self.other_branch = table
        self.revision += 1

    def of_other_branch(self, namespace: str) -> NamespacePolicy:
        """Like `of`; falsy unless the log is forked."""
        return self.other_branch.of(namespace) if self.other_branch else UNGOVERNED

    def retire(self, prefixes: Iterable[str]) -> None:
        """Adds the prefixes for which this node has a tombstone."""
        self.retired = self.retired | dict.fromkeys(prefixes)

    def is_retired(self, namespace: str) -> bool:
        """Whether a namespace is at or below a retired prefix."""
        retired = self.retired
        return bool(retired) and any(each in retired for each in prefixes_of(namespace))

    def is_unreadable(self, namespace: str) -> bool:
        """Whether this node cannot read a policy in force, in either branch of a forked log."""
        if self._has_unreadable and self.of(namespace).unreadable:
            return True
        return self.other_branch is not None and self.other_branch.is_unreadable(namespace)

    def unreadable(self) -> list[Policy]:
        """The policies that make `is_unreadable` true anywhere; one for each prefix."""
        prefixes = self.prefixes if self._has_unreadable else ()
        found = [policy for prefix in prefixes for policy in self.of(prefix).unreadable]
        found += self.other_branch.unreadable() if self.other_branch else ()
        return list({policy.namespace: policy for policy in found}.values())

    @property
    def newest_epoch(self) -> int:
        """The highest epoch of any namespace."""
        return self.versions[-1].epoch if self.versions else FIRST_EPOCH

    def were_dropped(self, namespace: str, epochs: tuple[int, ...]) -> bool:
        """Whether these are epochs of an earlier generation that the log does not have."""
        newest = max(epochs, default=0)
        if newest <= FIRST_EPOCH or (reset := self.last_reset()) is None:
            return False
        is_earlier = newest <= reset.last_earlier_epoch
        return is_earlier and not self.of(namespace).had(epochs)

    @property
    def dropped_policies(self) -> list[Policy]:
        """Those that this process knew before a reset, until their writes are cut off."""
        return [version.policy for version in self._removed.values()]

    def has_unprotected_writes(self) -> bool:
        """Whether a reset has dropped a policy here, and its writes are not all cut off yet."""
        has_dropped = bool(self._removed) or self._is_review_interrupted
        return has_dropped and self.last_reset() not in (None, self._reviewed_reset)

    def note_interrupted_review(self) -> None:
        """Records that the node stopped while it had unprotected writes."""
        self._is_review_interrupted = True

    def note_reviewed(self, reset: Reset) -> None:
        """Records that the writes under the policies that this reset dropped are cut off."""
        if reset == self.last_reset():
            self.revision += self.has_unprotected_writes()
            self._reviewed_reset = reset
            self._removed = {}
            self._is_review_interrupted = False

    def precedes_reset(self, at_ms: int) -> bool:
        """Whether a write was made well before the last reset, so no approval can still arrive."""
        reset = self.last_reset()
        return reset is not None and at_ms < reset.at_ms - STALE_AFTER_MS

    def is_approved(
        self, chain: Digest, kind: int, commitment: bytes, departed: bytes = b""
    ) -> bool:
        """Whether approvers accepted this body for this author log."""
        return WriteRef.of(kind, commitment).approval_key(chain, departed) in self.approved

    def with_policy(self, policy: Policy) -> PolicyTable:
        """A preview of the table with one more active policy."""
        return PolicyTable((*self.versions, Version(self.newest_epoch + 1, policy, 1)))

    def of(self, namespace: str) -> NamespacePolicy:
        """The policy of a namespace; falsy if it has none. Cheap enough to call per delta."""
        if not self.versions:
            return UNGOVERNED
        # A worker thread can race with `replace`. Its result then lands in the discarded cache.
        cache = self._by_namespace
        found = cache.get(namespace)
        if found is None:
            if len(cache) >= CACHED_COUNT_MAX:
                cache.clear()
            found = cache[namespace] = self._resolve(namespace)
        return found

    def _resolve(self, namespace: str) -> NamespacePolicy:
        cache = self._by_prefix
        prefix = max((p for p in self.prefixes if covers_namespace(p, namespace)), default="")
        if prefix not in cache:
            above = (v for v in self.versions if covers_namespace(v.policy.namespace, prefix))
            cache[prefix] = NamespacePolicy(tuple(above))
        return cache[prefix]
