"""Shares the signed workload rules and their seed. `merged_rules` has the merge rule."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hive.node.credentials.stored import RULES_META
from hive.node.standbys.kind import Row, SavedNode
from hive.node.standbys.kinds.base import SharingNode, SnapshotKind
from hive.node.workloads.messages import RuleSet
from hive.node.workloads.rule_store import RuleStore
from hive.node.workloads.rules import with_removals
from hive.protocol.ports import noted
from hive.trust.crypto.keys import SEED_BYTES
from hive.wire.ids import RecordId


class WorkloadRules(SnapshotKind):
    name = "workload-rules"

    def __init__(self, node: SharingNode, rules: RuleStore) -> None:
        super().__init__(node)
        self._rules = rules

    async def merge_cancellations(self, saved: SavedNode) -> bool:
        own = self._rules.signed
        theirs = noted(saved.store, RULES_META, RuleSet.from_body_untrusted)
        if not (own and theirs and own.seed_digest == theirs.seed_digest):
            return False
        # Signing would put rules back into force that ended with their signer's key.
        if not self._rules.active or with_removals(own.rules, theirs.rules) == own.rules:
            return False
        await self._rules.change(lambda rules: with_removals(rules, theirs.rules))
        return True

    def ended_credentials(self) -> Iterable[bytes]:
        return self._rules.ended_digests()

    def _compute_rows(self) -> Iterable[Row]:
        if self._rules.signed and self._rules.version:
            yield Row(b"rules", self._rules.seed + self._rules.signed.to_body())

    def records(self, key: bytes) -> Iterable[RecordId]:
        return [RecordId(self._rules.signed.issuer_record)] if self._rules.signed else []

    async def _merge(self, rows: Sequence[Row]) -> None:
        for row in rows:
            untrusted = RuleSet.from_body_untrusted(row.value[SEED_BYTES:])
            await self._rules.adopt(untrusted, row.value[:SEED_BYTES])
