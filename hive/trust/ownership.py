"""When each organisation gained its prefixes and rotated its keys, from its admitted records."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from hive.trust.records import OrgRecord


class Tenure(NamedTuple):
    """The start times of an organisation's first and last known record with a prefix."""

    org: bytes
    since_ms: int
    renewed_ms: int


class OrgHistory:
    """An index of organisation records. It does not depend on their order of arrival."""

    def __init__(self) -> None:
        self._tenures: dict[str, dict[bytes, Tenure]] = {}
        self._renewed_ms: dict[bytes, int] = {}
        self._generation_starts_ms: dict[tuple[bytes, int], int] = {}

    def add(self, record: OrgRecord) -> None:
        org, at_ms = record.inception, record.not_before_ms
        self._renewed_ms[org] = max(at_ms, self._renewed_ms.get(org, 0))
        starts, generation = self._generation_starts_ms, (org, record.generation)
        starts[generation] = min(at_ms, starts.get(generation, at_ms))
        for prefix in record.namespaces:
            tenures = self._tenures.setdefault(prefix, {})
            _, since_ms, renewed_ms = tenures.get(org, (org, at_ms, at_ms))
            tenures[org] = Tenure(org, min(since_ms, at_ms), max(renewed_ms, at_ms))

    def tenures(self, prefixes: Iterable[str]) -> list[Tenure]:
        """One entry for each of these prefixes and each organisation whose newest record has it."""
        return [
            each
            for prefix in prefixes
            for each in tuple(self._tenures.get(prefix, {}).values())
            if each.renewed_ms == self._renewed_ms[each.org]
        ]

    def rotated_at_ms(self, org: bytes, generation: int) -> int | None:
        """When the next generation of the organisation's keys began, if it has."""
        return self._generation_starts_ms.get((org, generation + 1))
