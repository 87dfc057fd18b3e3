"""What all versions of a memory have in common, worked out once for a result that has many."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property
from typing import Final

from hive.graph.life_cycle.lives import LifeReader
from hive.graph.storage.versions import MARKED_COUNT_MAX, VersionTable
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Life, Version

FEW_VERSION_COUNT: Final = 8
"""A life of so many versions is simply loaded again for each of them."""


class SharedLife:
    """A `Life` with the lists that evidence needs of it. It compares by identity."""

    def __init__(self, life: Life) -> None:
        self.life = life

    @cached_property
    def ids(self) -> list[str]:
        return [version.id.hex() for version in self.life.versions]

    @cached_property
    def real_ids(self) -> dict[str, str]:
        """For the real and the blinded id of each version, the real one."""
        versions = zip(self.life.versions, self.ids, strict=True)
        return {name: id for version, id in versions for name in (id, version.blinded_id.hex())}

    @cached_property
    def with_sources(self) -> list[Version]:
        found = [x for x in self.life.versions if x.has_sources and not x.is_cut_off]
        return found if len(found) <= MARKED_COUNT_MAX else [found[0], *found[-MARKED_COUNT_MAX:]]


class SharedLives:
    """Loads one life for all the versions of a memory that a reader expects to ask about."""

    def __init__(self, lives: LifeReader, table: VersionTable) -> None:
        self._lives = lives
        self._table = table
        self._known: dict[bytes, SharedLife] = {}
        self._expected: list[bytes] = []
        self._expected_by_family: dict[int, list[bytes]] = {}

    def expect(self, ids: Iterable[bytes]) -> None:
        self._expected += (id for id in ids if id not in self._known)

    def of(self, held: Held) -> SharedLife:
        id = held.delta.id
        if id not in self._known:
            life = self._lives.of(held)
            others = self._expected_with(id) if len(life.versions) > FEW_VERSION_COUNT else []
            if not all(map(life.get, others)):
                life = self._lives.of(held, also=others)
            self._known.update(dict.fromkeys((id, *others), SharedLife(life)))
        return self._known[id]

    def _expected_with(self, id: bytes) -> list[bytes]:
        for other, family in self._table.families_of(self._expected):
            self._expected_by_family.setdefault(family, []).append(other)
        self._expected = []
        others = self._expected_by_family.pop(self._table.family_of(id) or 0, [])
        return [other for other in others if other not in self._known]
