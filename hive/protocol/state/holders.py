"""Which organisations may hold a namespace (P15).

The holders of a namespace are its owners, plus the organisations that policy adds. An organisation
owns everything under the prefixes of its newest record, which the federation's root signed. A node
may not know every organisation, but it knows that of each contact, which is enough to decide what
to send.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, cast

from hive.memory.namespaces import COMMONS, prefixes_of
from hive.protocol.state.rule_table import RuleTable
from hive.trust.capability import covers_namespace
from hive.trust.records import OrgRecord
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception

CACHED_COUNT_MAX: Final = 128


class Holders:
    """Holder sets derived from the trust state and the rule table."""

    __slots__ = ("_cache", "_owners", "_rules", "_trust", "_version")

    def __init__(self, trust: TrustState, rules: RuleTable) -> None:
        self._trust = trust
        self._rules = rules
        self._version = -1
        self._owners: dict[str, list[Inception]] = {}
        self._cache: dict[str, tuple[Inception, ...]] = {}

    def owners(self, namespace: str) -> tuple[Inception, ...]:
        """The known organisations that own the namespace, sorted."""
        self._refresh()
        cache = self._cache
        found = cache.get(namespace)
        if found is None:
            prefixes = (*prefixes_of(namespace), "")
            found = tuple(sorted({org for each in prefixes for org in self._owners.get(each, ())}))
            if len(cache) >= CACHED_COUNT_MAX:
                cache.clear()  # in one step, because reports call this from worker threads
            cache[namespace] = found
        return found

    def of(self, namespace: str) -> tuple[Inception, ...]:
        """The known organisations that may hold the namespace, sorted."""
        owners, extra = self.owners(namespace), self._rules.extra_holders(namespace)
        if not extra:
            return owners
        return tuple(sorted({*owners, *filter(self._trust.knows_org, extra)}))

    def is_sole_owner(self, org: bytes, namespace: str) -> bool:
        """Whether only `org` owns the namespace. Future members own `commons` too."""
        return self.owners(namespace) == (org,) and not covers_namespace(COMMONS, namespace)

    def is_shared(self, namespace: str) -> bool:
        """Whether every known organisation may hold the namespace."""
        return 0 < len(self.of(namespace)) == self._trust.org_count

    def prefixes(self, org: bytes | None) -> tuple[str, ...]:
        """The prefixes named in ownership or holder rules that `org` may hold, sorted."""
        return tuple(prefix for prefix, orgs in self.table() if org in orgs)

    def owned_prefixes(self) -> Collection[str]:
        """Every prefix at which `owners` can change."""
        self._refresh()
        return self._owners.keys()

    def table(self) -> tuple[tuple[str, tuple[Inception, ...]], ...]:
        """Each prefix at which the holders can change, with its holders, sorted."""
        self._refresh()
        prefixes = sorted({*self._owners, *self._rules.holder_prefixes()})
        return tuple((prefix, self.of(prefix)) for prefix in prefixes)

    def may_cite(self, namespace: str, cited: str) -> bool:
        """Whether a delta of `namespace` may reveal an id of `cited`.

        `commons` may cite only itself, because organisations that join later will hold it too.
        """
        if covers_namespace(COMMONS, namespace) and not covers_namespace(COMMONS, cited):
            return False
        allowed = self.of(cited)
        return all(org in allowed for org in self.of(namespace))

    def _refresh(self) -> None:
        version = self._trust.version
        if self._version == version:
            return
        ranked = sorted(
            (record.generation, record.not_before_ms, signed.id, record)
            for signed in self._trust.records_of(OrgRecord)
            if self._trust.chain_of(signed.id) is not None
            for record in (cast("OrgRecord", signed.record),)
        )
        newest = {record.inception: record for _, _, _, record in ranked}
        owners: dict[str, list[Inception]] = {}
        for org, record in newest.items():
            for prefix in record.namespaces:
                owners.setdefault(prefix, []).append(Inception(org))
        # Replaced, not mutated: reports read these from worker threads.
        self._owners, self._cache, self._version = owners, {}, version
