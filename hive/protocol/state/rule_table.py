"""The residency and retention of each namespace, compiled from three sources.

| Source | Residency | Retention |
|---|---|---|
| The node's settings | Applies until a policy sets regions | Applies unless a policy sets one |
| Signed headers | Narrow it until a policy sets regions | None |
| Policies | A prepared one narrows it; an active one replaces the others | The active one applies |

`RuleTable` is the only reader of all three. A region tuple is sorted, and empty means everywhere.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from hive.errors import StoreError
from hive.memory.deltas.delta import Header
from hive.policy.regions import intersect
from hive.policy.table import CACHED_COUNT_MAX, PolicyTable
from hive.protocol.ports import LawPort, PutMeta, StoreReader, noted
from hive.trust.capability import covers_namespace
from hive.wire.clock import HLC_MAX, Hlc
from hive.wire.codec import Array, Fields, Text, decode_untrusted, encode
from hive.wire.ids import Inception

REGIONS_META: Final = "signed-regions"
_REGIONS: Final = Array(Fields((Text(255), Array(Text(255), 256))), 2**20)
_REGIONS_BYTES_MAX: Final = 256 * 1024 * 1024


class Rule(NamedTuple):
    """One row of the table."""

    regions: tuple[str, ...]
    """Where the namespace may be held."""
    declared_regions: tuple[str, ...]
    """Where it may be held according to settings and policies alone, ignoring signed headers."""
    is_set_by_policy: bool
    """Whether an active policy has replaced the configured and the signed regions."""
    retention_ms: int


class RuleTable:
    """Compiles a namespace's rule on first use, and again after a source has changed."""

    __slots__ = ("_policies", "_revision", "_rules", "settings", "signed_regions")

    def __init__(self, settings: LawPort, policies: PolicyTable) -> None:
        self.settings = settings
        self.signed_regions: dict[str, tuple[str, ...]] = {}
        """For each namespace, the regions common to all of its stored headers that name any."""
        self._policies = policies
        self._revision = policies.revision
        # Worker threads read rules too. The cache is replaced and never cleared, so a rule that a
        # thread compiled from older sources lands in the discarded cache.
        self._rules: dict[str, Rule] = {}

    def of(self, namespace: str) -> Rule:
        """The rule of a namespace. Cheap enough to call for every delta and neighbour."""
        if self._revision != (revision := self._policies.revision):
            self._rules, self._revision = {}, revision
        rules = self._rules
        rule = rules.get(namespace)
        if rule is None:
            if len(rules) >= CACHED_COUNT_MAX:
                rules = self._rules = {}
            rule = rules[namespace] = self._compile(namespace)
        return rule

    def _compile(self, namespace: str) -> Rule:
        policy = self._policies.of(namespace)
        retention_ms = self._retention_ms(namespace)
        if policy.sets_residency:
            return Rule(policy.regions, policy.regions, True, retention_ms)
        declared = self.settings.regions(namespace)
        if policy.regions:
            declared = intersect((declared, policy.regions))
        signed = self.signed_regions.get(namespace)
        return Rule(narrow(signed, declared) if signed else declared, declared, False, retention_ms)

    def _retention_ms(self, namespace: str) -> int:
        policy = self._policies.of(namespace)
        if policy.unreadable:  # it may replace the setting with a longer retention
            return policy.active.retention_ms
        return policy.active.retention_ms or self.settings.life_ms(namespace)

    def regions(self, namespace: str) -> tuple[str, ...]:
        """The regions that may hold a namespace."""
        return self.of(namespace).regions

    def declared_regions(self, namespace: str) -> tuple[str, ...]:
        """The regions that settings and policies allow, whatever authors have signed."""
        return self.of(namespace).declared_regions

    def retention_ms(self, namespace: str) -> int:
        """How long after its signed time a delta expires; 0 for never.

        It is 0 while policies are missing, because one of them may extend the retention.
        """
        retention_ms = self._retention_ms(namespace)  # a sweep of all names would thrash the cache
        return 0 if retention_ms and self._policies.is_incomplete() else retention_ms

    def region_sets(self, prefix: str) -> tuple[tuple[str, ...], ...]:
        """The configured region sets at and below a prefix. Each has a DHT of its own.

        Policies add none: their holders find each other through the governance log's roster.
        """
        return self.settings.admissible_sets(prefix)

    def region_prefixes(self) -> tuple[str, ...]:
        """Every prefix at which `declared_regions` can change."""
        return self.settings.region_prefixes() + self._policies.prefixes

    def extra_holders(self, namespace: str) -> tuple[Inception, ...]:
        """The organisations that may hold a namespace without owning it."""
        return self.settings.extra_holders(namespace) + self._policies.of(namespace).holders

    def holder_prefixes(self) -> tuple[str, ...]:
        """Every prefix at which `extra_holders` can change, except the policies that retired one.

        Nobody holds a retired prefix, and dated namespaces add them for ever.
        """
        retired = self._policies.retired
        governed = tuple(each for each in self._policies.prefixes if each not in retired)
        return self.settings.holder_prefixes() + governed

    def add_header(self, header: Header) -> bool:
        """Narrows a namespace to the regions of a stored header. True if that changed them."""
        if not header.residency:
            return False
        before = self.signed_regions.get(header.namespace)
        after = narrow(before, header.residency)
        if after == before:
            return False
        self.signed_regions[header.namespace] = after
        self._rules = {}
        return True

    def drop_signed_regions(self, prefix: str) -> tuple[PutMeta, ...]:
        """Forgets the signed regions of a retired prefix. Returns the write, if there were any."""
        before = self.signed_regions
        self.signed_regions = {k: v for k, v in before.items() if not covers_namespace(prefix, k)}
        return () if self.signed_regions == before else (self.signed_regions_write(),)

    def signed_regions_write(self) -> PutMeta:
        """The write that saves `signed_regions`."""
        return _write(self.signed_regions)

    def load(self, reader: StoreReader) -> None:
        """Reads the saved regions, or without them each namespace's oldest and newest header."""
        saved = noted(reader, REGIONS_META, _parse)
        if saved is not None:
            self.signed_regions = saved
            self._rules = {}
            return
        for namespace in reader.namespaces():
            oldest = reader.summaries(namespace, Hlc(0), Hlc(HLC_MAX), 1)
            newest = max(reader.heads(namespace), key=lambda head: head.hlc)
            for id in (*(each.id for each in oldest), newest.delta):
                if (held := reader.delta(id)) is not None:
                    self.add_header(held.delta.header)


def narrow(regions: tuple[str, ...] | None, other: tuple[str, ...]) -> tuple[str, ...]:
    """The regions that both admit."""
    return other if regions == other else intersect((regions or (), other))


def stored_regions(reader: StoreReader) -> dict[str, tuple[str, ...]]:
    """The signed regions that a store has saved, by namespace."""
    return noted(reader, REGIONS_META, _parse) or {}


def merge_stored_regions(*readers: StoreReader) -> tuple[PutMeta, ...]:
    """The write that saves the signed regions of all these stores; none if they have none."""
    merged: dict[str, tuple[str, ...]] = {}
    for reader in readers:
        with suppress(StoreError):  # a damaged entry is one reason to replace a store
            for name, regions in stored_regions(reader).items():
                merged[name] = narrow(merged.get(name), regions)
    return (_write(merged),) if merged else ()


def _write(regions: Mapping[str, tuple[str, ...]]) -> PutMeta:
    return PutMeta(REGIONS_META, encode(tuple(sorted(regions.items()))))


def _parse(untrusted: bytes) -> dict[str, tuple[str, ...]]:
    regions = decode_untrusted(untrusted, _REGIONS, bytes_max=_REGIONS_BYTES_MAX)
    return {name: tuple(named) for name, named in regions}
