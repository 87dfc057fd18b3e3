"""Loads the `Life` of a memory from the index, as one query sees it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final

from hive.batches import batched
from hive.graph.storage.index import GraphIndex
from hive.graph.storage.sql import ROWS_PER_STATEMENT
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import (
    Invalidation,
    Life,
    Version,
    only_version,
    resolve,
    with_hidden,
    without_uncommitted,
)
from hive.memory.reissue import origins_of
from hive.wire.clock import hlc_wall_ms, hlc_wall_ms_sql
from hive.wire.ids import DeltaId

ALL: Final = -1


class LifeReader:
    """Valid while the index does not change."""

    def __init__(
        self,
        index: GraphIndex,
        now_ms: int,
        expired_up_to_ms: Callable[[str], int] = lambda namespace: 0,
        as_of_ms: int | None = None,
        hidden: frozenset[bytes] = frozenset(),
    ) -> None:
        """Deltas that are later than `as_of_ms`, or `hidden`, count as never written."""
        self._index, self._table, self._now_ms = index, index.versions, now_ms
        self._expired_up_to_ms, self._as_of_ms, self._hidden = expired_up_to_ms, as_of_ms, hidden
        self._past: dict[int, Life] = {}

    def of(self, held: Held, newest_count: int = 0, also: Collection[bytes] = ()) -> Life:
        """The memory of a version. It has no versions if the delta is of another kind.

        Beside what decides its state, it has the last `newest_count` versions, or `ALL`, and
        those with the ids in `also`.
        """
        id, namespace = held.delta.id, held.delta.header.namespace
        if family := self._table.family_of(id):
            return self.of_family(family, namespace, newest_count, id, also)
        return self.life(filter(None, [only_version(held)]), namespace)

    def has_relatives(self, id: bytes) -> bool:
        return bool(self._table.with_relatives([id]))

    def other_stored_ids(self, versions: Sequence[Held]) -> set[bytes]:
        """The further stored versions of these memories. Most have none, and need no `Life`."""
        ids = {held.delta.id for held in versions}
        related = self._table.with_relatives(ids)
        lives = (self.of(held, ALL) for held in versions if held.delta.id in related)
        return {id for life in lives for id in life.stored_ids if id not in ids}

    def of_id(self, id: bytes, newest_count: int = 0) -> Life:
        held = self._index.deltas.delta(DeltaId(id))
        return self.of(held, newest_count) if held else Life((), 0)

    def joined_by(self, version: Version, namespace: str, org: str) -> list[Version]:
        """All versions of the memories that a version would join if it were stored."""
        deltas, table = self._index.deltas, self._table
        families = [*filter(None, table.families_named((namespace, org), version))]
        families += table.with_key(version.key_digest)[:1] if version.key_digest else ()
        lives = [self.of_family(each, namespace, ALL) for each in dict.fromkeys(families)]
        first = deltas.ids_with_prefix(version.first_hint, 2) if version.first_hint else ()
        for id in (*first, *version.replaces):  # a version without relatives has no family
            held = None if table.family_of(id) else deltas.delta(DeltaId(id))
            if held and (held.delta.header.namespace, deltas.org(held.delta)) == (namespace, org):
                lives.append(self.of(held))
        return [each for life in lives for each in life.versions]

    def of_key(self, namespace: str, key_digest: bytes, newest_count: int) -> Life:
        families = self._table.with_key(key_digest)
        return self.of_family(families[0], namespace, newest_count) if families else Life((), 0)

    def of_family(
        self,
        family: int,
        namespace: str,
        newest_count: int = 0,
        id: bytes = b"",
        also: Collection[bytes] = (),
    ) -> Life:
        table = self._table
        if family in self._past:
            return self._past[family]
        families, versions = table.memory_of(family)
        if self._hidden or not all(self._is_written(x.hlc, x.id) for x in versions):
            self._past[family] = self.life(self._as_they_were(families), namespace)
            return self._past[family]
        if id and len(families) > 1 and (expired := set(filter(self._has_expired, families))):
            # Their key is free again, even while the bodies that name the key await removal.
            live = [other for other in families if other not in expired]
            families = [family] if family in expired else live
            versions = [version for other in families for version in table.decisive(other)]
        versions = list(self._committed(versions))
        wanted = {id, *(each.text_id for each in versions)}
        wanted.update(other for other, number in table.families_of(also) if number in families)
        is_complete = not any(x.replaces or x.origins or x.replaced_hlc for x in versions)
        if not is_complete and len(versions) == len(families) == 1 and not versions[0].replaces:
            is_complete = table.has_one_version(family)  # a copy that was never updated
        decided, versions = versions, []
        for each in () if is_complete else families:
            versions += table.first(each) + table.marked(each)
            versions += table.newest(each, newest_count) if newest_count else ()
        known = {each.id for each in decided}
        versions += filter(None, map(table.get, wanted - known - {b"", *(x.id for x in versions)}))
        versions = [*decided, *(each for each in versions if each.id not in known)]
        is_present = self._as_of_ms is None  # only some nodes keep what was cut off
        return self.life((x for x in versions if is_present or not x.is_cut_off), namespace)

    def _committed(self, versions: Sequence[Version]) -> Sequence[Version]:
        return without_uncommitted(versions, self._table.get, self._table.uncommitted)

    def _has_expired(self, family: int) -> bool:
        """Whether every version that no other replaces has passed its expiry."""
        versions = [*self._table.decisive(family), *self._table.newest(family, 1)]
        last = [each for each in versions if not (each.replaced_hlc or each.is_cut_off)]
        return bool(last) and all(0 < each.expires_at_ms <= self._now_ms for each in last)

    def history(self, held: Held, count: int, cursor: bytes) -> tuple[Life, list[DeltaId]]:
        """A memory and up to `count` of its versions, the current one first.

        `cursor` is the last id of the page before or, in a numeric cursor, the number of ids left.
        """
        if not cursor:  # a first page is the newest versions, unless some of those are erased
            life = self.of(held, count)
            if set(ids := life.history()).issuperset(x.id for x in life.versions[-count:]):
                return life, ids[::-1][:count]
        life = self.of(held, ALL)
        return life, page_of(life, count, cursor)

    def invalidations(self, life: Life, namespace: str, org: str) -> list[Invalidation]:
        """Those of a memory's own organisation and namespace; no other has authority."""
        index, found = self._index, []
        owner = index.orgs.get(org), index.spaces.get(namespace)
        sql = f"""SELECT valid_until, hlc, id, target FROM invalidations
            WHERE target = ? AND org = ? AND space = ? AND {hlc_wall_ms_sql("hlc")} > ?
            ORDER BY valid_until, hlc, id LIMIT 256"""
        for version in life.versions:
            values = version.id, *owner, self._expired_up_to_ms(namespace)
            for until_ms, hlc, id, target in index.db.execute(sql, values).fetchall():
                if self._is_written(hlc, id) and id not in index.hidden.ids:
                    found.append(Invalidation(until_ms, hlc, id, target, self.is_reissue(id)))
        return found

    def changed(self, ids: Sequence[bytes], org: str) -> set[bytes]:
        """Those of an organisation's versions and links that are now replaced or invalidated."""
        found: set[bytes] = set()
        for some in batched(ids, ROWS_PER_STATEMENT):
            among = ",".join(f"?{number}" for number in range(2, len(some) + 2))
            sql = f"""SELECT id FROM versions WHERE id IN ({among}) AND replaced_hlc
                UNION SELECT target FROM invalidations WHERE target IN ({among}) AND org = ?1"""
            found.update(
                id for (id,) in self._index.db.execute(sql, (self._index.orgs.get(org), *some))
            )
        return found

    def expired_later(self, ids: Iterable[bytes]) -> set[bytes]:
        """The versions whose memory ended with a later version's expiry. Their erasure follows."""
        sql = """SELECT 1 FROM versions own JOIN versions later USING (family)
            WHERE own.id = ? AND later.expires_at_ms BETWEEN 1 AND ? LIMIT 1"""
        return {
            id
            for id in ids
            if self._index.db.execute(sql, (id, self._now_ms)).fetchone()
            if not self.of_id(id).current
        }

    def invalidation_of(self, held: Held) -> Invalidation | None:
        life, delta = self.of(held), held.delta
        found = self.invalidations(life, delta.header.namespace, self._index.deltas.org(delta))
        return life.invalidation(version, found) if (version := life.get(delta.id)) else None

    def is_reissue(self, id: bytes) -> bool:
        held = self._index.deltas.delta(DeltaId(id))
        return held is not None and bool(origins_of(held.delta.header))

    def _as_they_were(self, families: Iterable[int]) -> list[Version]:
        written = (
            [x for x in self._table.newest(each) if self._is_written(x.hlc, x.id)]
            for each in families
        )
        found = {bytes(x.id): x for each in written for x in resolve(each) if not x.is_cut_off}
        return list(without_uncommitted([*found.values()], found.get, self._table.uncommitted))

    def _is_written(self, hlc: int, id: bytes) -> bool:
        is_in_time = self._as_of_ms is None or hlc_wall_ms(hlc) <= self._as_of_ms
        return is_in_time and id not in self._hidden

    def life(self, versions: Iterable[Version], namespace: str) -> Life:
        displaced = self._table.displaced if self._as_of_ms is None else ()
        versions = with_hidden(versions, self._index.hidden.ids)
        return Life(versions, self._now_ms, self._expired_up_to_ms(namespace), displaced)


class SweptLifeReader(LifeReader):
    """Shows a memory as it will be once the sweep has removed its expired bodies.

    Only bodies show which versions share a text or a key, and so which marks apply to which. A
    write needs the plain reader instead, because a forget must find every stored body.
    """

    def of_family(
        self,
        family: int,
        namespace: str,
        newest_count: int = 0,
        id: bytes = b"",
        also: Collection[bytes] = (),
    ) -> Life:
        life = super().of_family(family, namespace, newest_count, id, also)
        if len(life.versions) < 2 or not any(self._has_ended(life, x) for x in life.versions):
            return life
        swept = {each: self._swept(life, each) for each in self._table.memory_of(family)[0]}
        keyed = [each for each, versions in swept.items() if any(x.key_digest for x in versions)]
        if id and family not in keyed:
            keyed = [family]
        resolved = {bytes(x.id): x for each in keyed for x in swept[each]}
        wanted = [resolved[version.id] for version in life.versions if version.id in resolved]
        wanted += filter(None, (resolved.get(version.text_id) for version in list(wanted)))
        committed = without_uncommitted(wanted, resolved.get, self._table.uncommitted)
        return self.life(committed, namespace)

    def _has_ended(self, life: Life, version: Version) -> bool:
        is_earlier_version = version.id in self._index.expiries.earlier_versions_ms
        return version.has_body and (is_earlier_version or life.has_expired(version))

    def _swept(self, life: Life, family: int) -> list[Version]:
        written = (x for x in self._table.newest(family) if self._is_written(x.hlc, x.id))
        return resolve(x.without_body() if self._has_ended(life, x) else x for x in written)


def page_of(life: Life, count: int, cursor: bytes) -> list[DeltaId]:
    """A page of the history of a memory that has all its versions. See `LifeReader.history`."""
    ids, last = life.history(), life.standing_for(cursor)
    if last and last.id in ids:
        ids = ids[: ids.index(last.id)]
    elif last:
        ids = [id for id in ids if (life.get(id) or last) < last]
    elif cursor:
        ids = ids[: int.from_bytes(cursor)]
    return ids[::-1][:count]
