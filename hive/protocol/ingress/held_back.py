"""Tracks the organisations whose deltas this node refuses because they exceed a share.

A log has no gaps, so one refused delta *blocks* its log. The forgets after it arrive as early
forgets, and ingress erases their targets at once, because that makes room.

When the refused delta fits, the organisation is released and reconciliation fetches its logs.
Nothing here is saved: after a restart, the next refusal blocks the log again.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.run import Run
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.quota import StorageQuotas, size_of_run
from hive.protocol.limits.space import Resource
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId, Digest, Inception, PeerId

LOG_COUNT_MAX: Final = 4_096
"""Per organisation. An evicted log is blocked again by its next refusal."""
FETCH_INTERVAL_US: Final = 5 * SECOND_US
"""A fetch that was under way at a release still ends in a backoff, so the request is repeated."""
REPORT_US: Final = 60 * SECOND_US
"""The longest time for which an organisation is still reported after its release."""


class _Org(NamedTuple):
    """The latest refusal of an organisation's deltas, and its blocked logs."""

    delta: DeltaId
    kinds: tuple[int, ...]
    size: int
    logs: BoundedMap[Digest, int]
    """The position of each log's refused delta."""


class _Tip(NamedTuple):
    """The newest known delta of a blocked log."""

    sequence: int
    delta: DeltaId
    namespace: str


@dataclass(slots=True)
class _Report:
    """Near a limit, an organisation is released and refused again as the estimates settle. It is
    reported throughout, until each log's newest known delta is stored or the refusals end."""

    resource: Resource
    sender: PeerId
    tips: BoundedMap[Digest, _Tip]
    until_us: int = 0
    fetch_at_us: int = 0

    def note(self, run: Run) -> None:
        tip = self.tips.get(run.chain)
        if tip is None or run.last_sequence > tip.sequence:
            self.tips.put(run.chain, _Tip(run.last_sequence, run.ids[-1], run.first.namespace))

    def incomplete_namespaces(self, is_stored: Callable[[DeltaId], bool]) -> set[str]:
        return {tip.namespace for _, tip in self.tips.items() if not is_stored(tip.delta)}


class HeldBack:
    def __init__(self, quotas: StorageQuotas) -> None:
        self._quotas = quotas
        self._orgs: dict[Inception, _Org] = {}
        self._reports: dict[Inception, _Report] = {}
        self._over_limit: BoundedMap[Digest, _Tip] = BoundedMap(LOG_COUNT_MAX)
        """The latest delta of each log that a fixed limit refused."""

    def __bool__(self) -> bool:
        return bool(self._orgs)

    def resources(self) -> dict[Inception, Resource]:
        """The resource that is short, for each organisation that is held back. Thread-safe."""
        return {org: report.resource for org, report in self._reports.copy().items()}

    def incomplete_namespaces(self, is_stored: Callable[[DeltaId], bool]) -> set[str]:
        """The namespaces in which refused deltas are still missing."""
        reports = self._reports.values()
        return {name for report in reports for name in report.incomplete_namespaces(is_stored)}

    def refused_namespaces(self, is_stored: Callable[[DeltaId], bool]) -> set[str]:
        """The namespaces that lack deltas because of a fixed limit, such as a namespace's size."""
        return {tip.namespace for _, tip in self._over_limit.items() if not is_stored(tip.delta)}

    def refused(self, org: Inception, run: Run, sender: PeerId) -> None:
        """Records a refusal by the quota check. Only a share holds the organisation back."""
        size = size_of_run(run)
        resource = self._quotas.short_resource(org, run.kinds, size)
        if resource is None:
            tip = _Tip(run.last_sequence, run.ids[-1], run.first.namespace)
            self._over_limit.put(run.chain, tip)
            return
        report = self._reports.setdefault(org, _Report(resource, sender, BoundedMap(LOG_COUNT_MAX)))
        report.resource = resource
        report.sender = sender
        report.note(run)
        logs = self._orgs[org].logs if org in self._orgs else BoundedMap(LOG_COUNT_MAX)
        self._orgs[org] = _Org(run.ids[0], run.kinds, size, logs)
        logs.put(run.chain, run.first.sequence)

    def is_blocked(self, org: Inception, chain: Digest, head_sequence: int) -> bool:
        """Whether the delta after the log's head was refused."""
        return org in self._orgs and self._orgs[org].logs.get(chain) == head_sequence + 1

    def note_later_run(self, org: Inception, run: Run) -> None:
        """Records a verified run of a blocked log."""
        self._reports[org].note(run)

    def release(self, is_stored: Callable[[DeltaId], bool], now_us: int) -> list[PeerId]:
        """Releases the organisations that have room again. Returns the peers to fetch from."""
        released = [
            org
            for org, held in self._orgs.items()
            if is_stored(held.delta)
            or self._quotas.short_resource(org, held.kinds, held.size) is None
        ]
        for org in released:
            del self._orgs[org]
            self._reports[org].until_us = now_us + REPORT_US
            self._reports[org].fetch_at_us = now_us
        senders = []
        for org, report in list(self._reports.items()):
            if org in self._orgs:
                continue
            if now_us >= report.fetch_at_us:
                report.fetch_at_us = now_us + FETCH_INTERVAL_US
                senders.append(report.sender)
            if now_us >= report.until_us or not report.incomplete_namespaces(is_stored):
                del self._reports[org]
        return senders
