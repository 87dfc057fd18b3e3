"""Relates queued writes to the stored memories that they change.

`hive.memory.life_cycle.with_provisional` decides their state. This module only finds its input: the
queued and the stored versions that ids, hints or a key connect.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial

from hive.graph.life_cycle.lives import ALL, LifeReader
from hive.memory.deltas.bodies import InvalidateBody
from hive.memory.deltas.log import Held
from hive.memory.deltas.version_hints import FIRST_BYTES
from hive.memory.life_cycle import Invalidation, Life, Provisional, Version, with_provisional
from hive.node.memories.lives import Lives
from hive.protocol.policy.queued_writes import Queued
from hive.trust.capability import covers_namespace
from hive.wire.clock import HLC_MAX


@dataclass(frozen=True)
class Family:
    """One memory with its queued versions and invalidations, oldest first."""

    stored: Life
    writes: Sequence[Queued]
    stored_invalidations: Sequence[Invalidation]
    forgets: Container[bytes]

    @cached_property
    def life(self) -> Life:
        """The memory once the outbox is sent."""
        queued = (
            Provisional(x.version, x.write.overwrites_until_ms, bool(x.write.refusal))
            for x in self.writes
            if x.content
        )
        return with_provisional(self.stored, queued, self.forgets)

    @cached_property
    def whole(self) -> Life:
        """The memory with every queued version, also those that will not be sent."""
        queued = (Provisional(each.version, HLC_MAX) for each in self.writes if each.content)
        return with_provisional(self.stored, queued)

    @cached_property
    def invalidations(self) -> list[Invalidation]:
        """A queued one counts as a copy, because it is sent as a reissue."""
        return [
            *self.stored_invalidations,
            *(
                Invalidation(until_ms, x.version.hlc, x.id, target.id, is_reissue=True)
                for x in self.writes
                if isinstance(x.body, InvalidateBody) and not x.write.refusal
                if (target := self.life.standing_for(x.body.target))
                for until_ms in [x.body.valid_until_ms or x.at_ms]
            ),
        ]

    def base_of(self, queued: Queued) -> Version | None:
        """The version that a write builds on, unless it is unknown."""
        return self.whole.standing_for(queued.base) if queued.base else None


class Families:
    """Finds the families of some queued writes, and keeps them."""

    def __init__(
        self,
        lives: Lives,
        org: bytes,
        writes: Iterable[Queued],
        forgets: Container[bytes] = (),
        missed: Container[bytes] = (),
    ) -> None:
        """`forgets` are queued targets. The `missed` ones count as if their forgets were stored."""
        self._missed = missed
        self._lives, self._org, self._forgets = lives, org.hex(), forgets
        self._writes = [each for each in writes if each.content or each.base]
        self._by_name: dict[tuple[str, bytes], list[Queued]] = {}
        for each in self._writes:
            for name in _names(each.version):
                self._by_name.setdefault((each.write.namespace, name), []).append(each)
        self.by_id: dict[bytes, Family] = {}
        """The families that were found so far, by the ids of their versions and writes."""

    async def all(self, prefix: str = "") -> Mapping[bytes, Family]:
        """`by_id` with the family of every write at or below a prefix."""
        missing: dict[str, list[Queued]] = {}
        for each in self._writes:
            if each.id not in self.by_id and covers_namespace(prefix, each.write.namespace):
                missing.setdefault(each.write.namespace, []).append(each)

        def load(namespace: str, reader: LifeReader) -> None:
            for each in missing[namespace]:
                if each.id not in self.by_id:
                    self._load(reader, namespace, Life((), 0), [each.version])

        for namespace in missing:
            await self._lives.read(namespace, partial(load, namespace))
        self._writes = self._writes if prefix else []
        return self.by_id

    async def of(self, held: Held) -> Family:
        """The family of a stored or queued delta of this organisation."""
        id, namespace = held.delta.id, held.delta.header.namespace

        def load(reader: LifeReader) -> Family:
            named = self._by_name.get((namespace, id[:FIRST_BYTES]), ())
            queued = [each.version for each in named if each.id == id]
            stored = Life((), 0) if queued else reader.of_id(id, ALL)
            return self._load(reader, namespace, stored, queued)

        return self.by_id[id] if id in self.by_id else await self._lives.read(namespace, load)

    async def keyed(self, namespace: str, key_digests: Sequence[bytes]) -> list[Family]:
        def load(reader: LifeReader, digest: bytes) -> Family:
            queued = [each.version for each in self._by_name.get((namespace, digest), ())]
            return self._load(reader, namespace, reader.of_key(namespace, digest, ALL), queued[:1])

        return await self._lives.read(namespace, lambda x: [load(x, each) for each in key_digests])

    def _load(
        self, reader: LifeReader, namespace: str, start: Life, queued: Sequence[Version]
    ) -> Family:
        stored = {each.id: each for each in start.versions}
        writes, seen = dict[bytes, Queued](), set[bytes]()
        pending = [*start.versions, *queued]
        for name in (name for version in pending for name in _names(version)):
            for each in () if name in seen else self._by_name.get((namespace, name), ()):
                if each.id in writes:
                    continue
                is_joined = each.base in writes
                writes[each.id] = each
                joined = () if is_joined else reader.joined_by(each.version, namespace, self._org)
                new = {x.id: x for x in joined if x.id not in stored}
                stored |= new
                pending += [each.version, *new.values()]
            seen.add(name)
        life = reader.life(stored.values(), namespace)
        family = Family(
            with_provisional(life, (), self._missed) if self._missed else life,
            sorted(writes.values(), key=lambda each: each.write.after_hlc),
            reader.invalidations(life, namespace, self._org) if writes else (),
            self._forgets,
        )
        self.by_id |= dict.fromkeys((*stored, *writes), family)
        return family


def _names(version: Version) -> list[bytes]:
    return [*version.family_names, *filter(None, [version.key_digest])]
