"""Keeps the default namespace of each agent that cannot use the node's `namespace` setting.

Such a default is derived once, from the agent's rights and from which namespaces are private. A
policy can change the latter, and deriving it again would then hide the agent's memories from it.
Only the operator changes a stored default.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from hive.memory.namespaces import is_namespace
from hive.node import clocks
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.base import MetaKind, canonical_json
from hive.protocol.ports import noted
from hive.trust.capability import RECALL, Capability, any_covers_namespace, default_prefix

PREFIX: Final = "default-namespace/"


class Default(NamedTuple):
    namespace: str
    was_private: bool
    """Whether it has been private since it was derived or chosen."""
    derived_at_ms: int = 0
    chosen_at_ms: int = 0
    """When the operator confirmed or changed it; 0 if that never happened."""

    @classmethod
    def parse(cls, untrusted: bytes) -> Default:
        """Raises `ValueError`."""
        match json.loads(untrusted):
            case [str(name), bool(was_private), int(derived), int(chosen)] if is_namespace(name):
                return cls(name, was_private, derived, chosen)
        raise ValueError("it is no default namespace")

    @property
    def precedence(self) -> tuple[int, int, bool, str]:
        """The operator's latest choice wins, and otherwise the first derivation."""
        return self.chosen_at_ms, -self.derived_at_ms, self.was_private, self.namespace


def may_write_in(rights: Sequence[Capability], namespace: str) -> bool:
    return any_covers_namespace([x.prefix for x in rights if x.actions & ~RECALL], namespace)


class DefaultNamespaces(MetaKind):
    """One row for each agent. Available as `node.kinds.default_namespaces`."""

    name = "default-namespaces"
    prefix = PREFIX
    is_optional = True

    def stored(self, agent: bytes) -> Default | None:
        return noted(self._node.store, PREFIX + agent.hex(), Default.parse)

    def of(self, agent: bytes, rights: Sequence[Capability]) -> Default:
        """The stored default, or else the one that `record` would store now."""
        if default := self.stored(agent):
            return default
        is_private = self._node.access.is_private
        namespace = default_prefix(rights, is_private)
        return Default(namespace, is_private(namespace), clocks.now_ms())

    def is_unconfirmed(self, default: Default) -> bool:
        """Whether it was private, and other organisations have got it since."""
        return default.was_private and not self._node.access.is_private(default.namespace)

    async def record(
        self, agents: Iterable[tuple[bytes, Sequence[Capability]]], setting: str
    ) -> None:
        """Stores the default of each agent that cannot use `setting`. Raises `StoreError`."""
        access = self._node.access
        changed = {}
        for agent, rights in agents:
            if may_write_in(rights, setting):
                continue
            if (default := self.stored(agent)) is None:
                changed[agent] = self.of(agent, rights)
            elif access.policies.is_incomplete():  # a namespace may then only seem to be private
                continue
            elif not default.was_private and access.is_private(default.namespace):
                changed[agent] = default._replace(was_private=True)
        await self.save(changed)

    async def choose(self, agent: bytes, namespace: str) -> None:
        """The operator's decision, which also accepts that the namespace is shared now."""
        earlier = self.stored(agent)
        at_ms = max(clocks.now_ms(), earlier.chosen_at_ms + 1 if earlier else 0)
        chosen = Default(namespace, self._node.access.is_private(namespace), chosen_at_ms=at_ms)
        await self.save({agent: chosen})

    async def save(self, defaults: Mapping[bytes, Default]) -> None:
        """Stores those that take precedence, and sends them to the standbys."""
        rows = [
            Row((PREFIX + agent.hex()).encode(), canonical_json(default))
            for agent, default in defaults.items()
            if is_namespace(default.namespace)
        ]
        if rows and not self._node.store.is_read_only:
            standbys = self._node.standbys
            async with standbys.replica.merging[self.name]:
                await self.merge(rows)
            standbys.changed(self.name, [row.key for row in rows])

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        return canonical_json(max(map(Default.parse, (ours, theirs)), key=lambda x: x.precedence))
