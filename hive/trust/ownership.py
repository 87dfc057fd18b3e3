"""When each organisation gained its prefixes and rotated its keys, from its admitted records."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from hive.trust.records import OrgRecord
from hive.wire.ids import RecordId


class Tenure(NamedTuple):
    """The start times and ids of an organisation's first and last known record with a prefix."""

    org: bytes
    since_ms: int
    first: RecordId
    renewed_ms: int
    last: RecordId


class OrgHistory:
    """An index of organisation records. It does not depend on their order of arrival."""

    def __init__(self) -> None:
        self._tenures: dict[str, dict[bytes, Tenure]] = {}
        self._renewed_ms: dict[bytes, int] = {}
        self._generation_starts_ms: dict[tuple[bytes, int], int] = {}

    def add(self, record: OrgRecord, id: RecordId) -> None:
        org, at_ms = record.inception, record.not_before_ms
        self._renewed_ms[org] = max(at_ms, self._renewed_ms.get(org, 0))
        starts, generation = self._generation_starts_ms, (org, record.generation)
        starts[generation] = min(at_ms, starts.get(generation, at_ms))
        for prefix in record.namespaces:
            tenures = self._tenures.setdefault(prefix, {})
            seen = [(at_ms, id)]
            if known := tenures.get(org):
                seen += [(known.since_ms, known.first), (known.renewed_ms, known.last)]
            tenures[org] = Tenure(org, *min(seen), *max(seen))

    def prefixes(self) -> tuple[str, ...]:
        """Every prefix that a known record names."""
        return tuple(self._tenures)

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
