"""Tells an organisation's nodes of each other's `residency` and `retention`, for `hive doctor`.

No node acts on another's rules, so the rows are kept only in memory. Each has a counter: a node
that gets its own row back with other rules, as after a restart, publishes a higher one. Nothing is
sent while no node of the organisation has a rule.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from hive.node import clocks
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.kinds.base import SharingNode
from hive.trust.verification.chain import Chain
from hive.wire.codec import Array, Fields, Integer, Text, decode_untrusted, encode
from hive.wire.ids import Inception, RecordId

RULE_COUNT_MAX: Final = 256
"""A row has the first rules of each setting, up to this number."""
ROW_BYTES_MAX: Final = 256 * 1_024
COUNTER_MAX: Final = 2**62
_RULES: Final = Array(Text(4_096), RULE_COUNT_MAX)
_ROW: Final = Fields((Integer(0, COUNTER_MAX), _RULES, _RULES))


class _Stated(NamedTuple):
    counter: int
    residency: tuple[str, ...]
    retention: tuple[str, ...]


class NodeRules(Kind):
    """One row for each node, by its inception."""

    name = "node-rules"
    is_optional = True

    def __init__(self, node: SharingNode) -> None:
        self._node = node
        settings = node.settings
        residency = (f"{name}={'+'.join(each)}" for name, each in settings.residencies.items())
        self._own = _Stated(0, _first(residency), _first(settings.retention))
        has_rules = self._own.residency or self._own.retention
        self._stated: dict[bytes, _Stated] = {node.own.inception: self._own} if has_rules else {}

    def differences(self) -> Iterator[str]:
        """Names each node whose rules differ from this node's, and those rules."""
        for key, stated in sorted(self._stated.copy().items()):
            chain = self._colleague(key)
            if chain is None or self._node.trust.is_locally_revoked(chain):
                continue
            if not chain.is_valid_at(clocks.now_ms()):
                continue
            for setting in ("residency", "retention"):
                theirs, own = set(getattr(stated, setting)), set(getattr(self._own, setting))
                for verb, rules in (("has", theirs - own), ("lacks", own - theirs)):
                    if rules:
                        yield f"{chain.name} {verb} {setting} {', '.join(sorted(rules))}"

    def _colleague(self, key: bytes) -> Chain | None:
        chain = self._node.trust.node_chain(Inception(key))
        return chain if chain and chain.org == self._node.own.org else None

    def rows(self) -> Iterable[Row]:
        return filter(None, map(self.read, list(self._stated)))

    def read(self, key: bytes) -> Row | None:
        stated = self._stated.get(key)
        return Row(key, encode(tuple(stated))) if stated else None

    def records(self, key: bytes) -> Iterable[RecordId]:
        chain = self._colleague(key)
        return [RecordId(chain.leaf)] if chain else []

    async def merge(self, rows: Sequence[Row]) -> None:
        own_key = self._node.own.inception
        published = self._stated.get(own_key)
        for row in rows:
            counter, residency, retention = decode_untrusted(
                row.value, _ROW, bytes_max=ROW_BYTES_MAX
            )
            stated = _Stated(counter, tuple(residency), tuple(retention))
            if row.key == own_key:
                self._supersede(stated)
            elif self._colleague(row.key):
                self._stated[row.key] = max(stated, self._stated.get(row.key, stated))
        if published != self._own:
            self._stated[own_key] = self._own
            self._node.standbys.digests.changed(self.name, [own_key])

    def _supersede(self, earlier: _Stated) -> None:
        is_outdated = earlier[1:] != self._own[1:]
        counter = min(earlier.counter + is_outdated, COUNTER_MAX)
        self._own = self._own._replace(counter=max(counter, self._own.counter))


def _first(rules: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(rules)[:RULE_COUNT_MAX])
