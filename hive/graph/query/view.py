"""The index as one query sees it: readable namespaces only, at the requested times.

Every statement is filtered in SQL before a query can use it or be charged for it. What is out of
scope therefore affects neither an answer nor the point at which it is truncated.

A long query shares the index: every `PAUSE_STEP_COUNT` steps it lets other reads and writes run.
It ignores the rows that they add. SQLite cannot pause inside a statement, so a scan returns every
`HEARTBEAT_ROW_COUNT`th row even if the filter rejects it. Such a row only counts towards a pause.
"""

from __future__ import annotations

import copy
import heapq
import json
import sqlite3
from array import array
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property
from itertools import islice
from typing import Any, Final, Literal, NamedTuple, TypeVar
from weakref import WeakSet

from hive.batches import batched
from hive.graph.life_cycle.lives import LifeReader, SweptLifeReader
from hive.graph.marks import LANES_PER_ORG, Mark, MarkKind
from hive.graph.model import Edge, Hop, Intervals, Link, Origin, Scope
from hive.graph.query.readable import Readable, SpaceCutoffs
from hive.graph.storage.index import GraphIndex
from hive.graph.words import ID, folded, key_of, plain_spelling, spelling
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Version
from hive.memory.reissue import first_signed_ms
from hive.wire.clock import hlc_wall_ms, hlc_wall_ms_sql
from hive.wire.ids import DeltaId

T = TypeVar("T")

RESTATEMENT_COUNT_MAX: Final = 16
STEP_COUNT_MAX: Final = 500_000
"""Lookups and rows that one query may use, over all of its pages."""
VERSION_COUNT_MAX: Final = 512
"""The newest versions of a memory that a graph query follows, beside all that have links."""
SPELLINGS_PER_ORG: Final = 8
COMMON_TERM_COUNT: Final = 512
FEW_LANE_COUNT: Final = 16
MANY_SPACE_COUNT: Final = 64
"""Many namespaces can each have the same name, such as `user`. A query of a few lanes then seeks
each of its own, and does not pass over the others."""
PAUSE_STEP_COUNT: Final = 512
HEARTBEAT_ROW_COUNT: Final = 251
_HEARTBEAT_STEP_COUNT: Final = 48
"""Passing over that many rows in SQL takes about as long as this many steps."""
AFTER_POSITION: Final = "l.hlc >= :hlc AND (l.hlc > :hlc OR l.id > :id)"
_STAMP_ORDER: Final = "l.hlc, l.id"
_VALID_UNTIL: Final = (
    "min(l.valid_until, max(l.valid_from, coalesce(e.valid_until, l.valid_until)))"
)
_LINK_COLUMNS: Final = f"""l.hlc, l.id, subject, relation, object, valid_from, {_VALID_UNTIL},
    observed_by, e.id"""
_EDGE_COLUMNS: Final = "l.hlc, l.id, l.row, subject, relation, object"
_IN_ROWS: Final = "l.row IN (SELECT value FROM json_each(:rows))"
_TIMELINE_BATCH_COUNT: Final = 128
_HLC_MAX: Final = 2**63 - 1

End = Literal["subject", "object"]
FAR_END: Final[dict[End, End]] = {"subject": "object", "object": "subject"}


class WorkLimitReached(Exception):
    """The query has used all of its steps. The results produced so far are correct."""


class Sharing(NamedTuple):
    """How a query shares the index."""

    pause: Callable[[], None] = lambda: None
    last_row: int = _HLC_MAX
    """Later rows were added during a pause."""


_Row = tuple[Any, ...]

NameUse = tuple[str, bytes, Origin]
"""A name, with the id and origin of a statement that uses it."""


class Naming(NamedTuple):
    """One statement about a name: it refers to `entity`, or no longer to anything (None)."""

    entity: str | None
    id: bytes
    origin: Origin


class RowLookup(NamedTuple):
    """An SQL condition on `links l` that an index can serve, and its parameters."""

    sql: str
    values: Mapping[str, object]


class Restatement(NamedTuple):
    """A link with the triple and start of one that its organisation has invalidated.

    A link has no versions, so this is how it returns when a sync is undone.
    """

    id: bytes
    ended: bytes
    invalidation: bytes


class View:
    """Reads the links and entity statements in a scope, within a budget of steps."""

    def __init__(self, index: GraphIndex, scope: Scope, steps: int = STEP_COUNT_MAX) -> None:
        self._index = index
        self.scope = scope
        self.deltas = index.deltas
        self.readable = Readable(scope)
        self.steps_left = steps
        as_of = _HLC_MAX if scope.as_of_ms is None else scope.as_of_ms << 16 | 0xFFFF
        self._values: dict[str, object] = {
            "as_of": min(as_of, _HLC_MAX),
            "valid_at": scope.valid_at_ms,
            "relation": scope.relation,
        }
        self._spaces = {
            index.spaces[name]: expired_ms
            for name, expired_ms in scope.namespaces
            if name in index.spaces
        }
        if scope.unlisted:
            self._cutoffs = SpaceCutoffs(self.readable, index.space_names)
            self._values["cutoffs"] = index.share_cutoffs(self._cutoffs)
        self._hidden = ",".join(f"x'{id.hex()}'" for id in scope.hidden)
        self.share_index(Sharing())
        self._steps_to_pause = PAUSE_STEP_COUNT
        self._heartbeat_count = 0
        self._scans = WeakSet[sqlite3.Cursor]()
        self._closing_count = 0
        self._versions: dict[str, list[Version]] = {}
        self.depends_on_any_write = False
        """Whether it has read a memory's versions, or fixed the rows of a lookup in advance."""
        self._sparse_lookups: dict[tuple[str, End, str, str | None], list[_Row]] = {}
        """The results of lookups that passed over many rows, such as a hub's ended links."""
        self._is_heartbeat = f"l.row % {HEARTBEAT_ROW_COUNT} = 0"
        self._names_sql = f"FROM names n WHERE {self._in_scope('n')}"
        if not scope.follow:  # other organisations' aliases would lead only to their own links
            self._names_sql += self._of_scope_org("n")
        self.has_names, self.has_links = index.db.execute(
            "SELECT EXISTS (SELECT 1 FROM names), EXISTS (SELECT 1 FROM links)"
        ).fetchone()
        self._prepare_links(scope)

    @property
    def index(self) -> GraphIndex:
        return self._index

    def share_index(self, sharing: Sharing) -> None:
        self.sharing = sharing
        self._values["last_row"] = sharing.last_row

    def with_scope(self, scope: Scope) -> View:
        """Another view for the same query. It gets as many steps as this one has left."""
        view = View(self._index, scope, self.steps_left)
        view.share_index(self.sharing)
        return view

    def sees(self, held: Held) -> bool:
        """Whether a delta is readable and had been written. It may be forgotten or expired."""
        header, as_of_ms = held.delta.header, self.scope.as_of_ms
        is_written = as_of_ms is None or hlc_wall_ms(header.hlc) <= as_of_ms
        is_readable = header.namespace in self.readable
        return is_readable and is_written and held.delta.id not in self.scope.hidden

    def has_expired(self, held: Held) -> bool:
        header = held.delta.header
        return first_signed_ms(header) <= self.readable.expired_up_to_ms(header.namespace)

    def _in_scope(self, table: str) -> str:
        # The unary plus keeps the planner from choosing an index for these conditions.
        sql = f"+{table}.hlc <= :as_of AND +{table}.row <= :last_row"
        sql += self._in_namespaces(table)
        if self._index.hidden_rows:
            sql += f" AND +{table}.row NOT IN hidden_rows"
        if self._index.hidden.targets:
            sql += f" AND +{table}.id NOT IN hidden_ids"
        if self._index.hidden.withheld:
            sql += self._not_withheld(table)
        if table == "m" and self._index.expiries:  # a memory's only statements are marks
            sql += " AND NOT has_expired(m.row)"
        if self._hidden:
            sql += f" AND {table}.id NOT IN ({self._hidden})"
        return sql

    def _not_withheld(self, table: str) -> str:
        """It is one `CASE`, because SQLite limits the depth of a chain of conditions."""
        index, cases = self._index, []
        for (namespace, org), up_to_ms in index.hidden.withheld.items():
            if org.hex() in index.orgs and (not namespace or namespace in index.spaces):
                case = f"WHEN +{table}.org = {index.orgs[org.hex()]}"
                case += f" AND +{table}.space = {index.spaces[namespace]}" if namespace else ""
                cases.append(f"{case} AND {hlc_wall_ms_sql(f'{table}.hlc')} <= {up_to_ms:d} THEN 0")
        return f" AND CASE {' '.join(cases)} ELSE 1 END" if cases else ""

    def _in_namespaces(self, table: str) -> str:
        """The conditions that a row's namespace is readable, and that the row has not expired."""
        written_ms = hlc_wall_ms_sql(f"{table}.hlc")
        if self.scope.unlisted:
            return f" AND {written_ms} > cutoff_ms(:cutoffs, {table}.space)"
        if len(self._spaces) < len(self._index.spaces):
            sql = f" AND +{table}.space IN ({','.join(map(str, self._spaces))})"
        else:  # a pause may add a namespace
            sql = f" AND +{table}.space < {len(self._spaces)}"
        if cases := [f"WHEN {space} THEN {ms:d}" for space, ms in self._spaces.items() if ms]:
            sql += f" AND {written_ms} > CASE {table}.space {' '.join(cases)} ELSE -1 END"
        return sql

    def _of_scope_org(self, table: str) -> str:
        org = self.scope.org
        return "" if org is None else f" AND +{table}.org = {self._index.orgs.get(org, -1)}"

    def _of_signers(self) -> str:
        """The conditions of the scope's `org` and `authors` on a link."""
        if not (authors := self.scope.authors):
            return self._of_scope_org("l")
        origins = enumerate(self._index.origins)
        numbers = (str(number) for number, origin in origins if origin.author in authors)
        return f"{self._of_scope_org('l')} AND +l.origin IN ({','.join(numbers)})"

    def _binding(self, table: str) -> str:
        """An invalidation counts only in its target's namespace and from its organisation."""
        return f"""FROM invalidations i WHERE i.target = {table}.id AND i.org = {table}.org
            AND i.space = {table}.space AND {self._in_scope("i")}"""

    def _prepare_links(self, scope: Scope) -> None:
        binding = self._binding("l")
        self._link_tables = f"""links l LEFT JOIN invalidations e
            ON e.row = (SELECT i.row {binding} ORDER BY i.valid_until, i.hlc, i.id LIMIT 1)"""
        self._is_wanted = self._in_scope("l") + self._of_signers()
        if scope.relation is not None:
            self._is_wanted += " AND relation = :relation"
        # SQLite runs the first subquery once for a statement, and the second for each row.
        is_ended_by = f"""(EXISTS (SELECT 1 FROM invalidations)
            AND EXISTS (SELECT 1 {binding} AND i.valid_until <= {{}}))""".format
        if scope.valid_at_ms is not None:
            self._holds = f"""(valid_from <= :valid_at AND :valid_at < l.valid_until
                AND NOT {is_ended_by(":valid_at")})"""
        elif scope.include_invalidated:
            self._holds = "1"
        else:
            self._holds = f"NOT {is_ended_by(hlc_wall_ms_sql('i.hlc'))}"
        self._links_sql = f"""SELECT {_LINK_COLUMNS}, l.origin FROM {self._link_tables}
            WHERE {self._is_wanted} AND {self._holds}"""

    def charge(self, steps: int = 1) -> None:
        self.steps_left -= steps
        if self.steps_left < 0:
            raise WorkLimitReached
        self.note_work(steps)

    @contextmanager
    def trying(self, steps: int) -> Iterator[None]:
        """Gives some work its own steps, and abandons it if they run out."""
        steps_left = self.steps_left
        self.steps_left = steps
        try:
            with suppress(WorkLimitReached):
                yield
        finally:
            self.steps_left = steps_left

    def close_scans(self) -> None:
        """An open statement would block checkpoints. A scan of hops or edges opens it again."""
        self._closing_count += 1
        for cursor in list(self._scans):
            cursor.close()
        self._scans.clear()

    def note_work(self, steps: int = 1) -> None:
        """Counts work towards the next pause, but not against the budget."""
        self._steps_to_pause -= steps
        if self._steps_to_pause <= 0:
            self._steps_to_pause = PAUSE_STEP_COUNT
            self.sharing.pause()

    def _execute(self, sql: str, values: Mapping[str, object]) -> sqlite3.Cursor:
        """For a statement that may be unfinished at a pause."""
        cursor = self._index.db.execute(sql, {**self._values, **values})
        self._index.cursors.add(cursor)
        return cursor

    def hops_at(self, end: End, name: str, org: str | None, via: str = "") -> Iterator[Hop]:
        """The links with exactly this name at one end, of one organisation or of all."""
        origins = self._index.origins
        rows = self._rows_at(f"l.hlc, l.id, l.row, {FAR_END[end]}", end, name, org)
        for hlc, id, row, far, origin in rows:
            yield Hop(hlc, id, row, origins[origin].org, far, via)

    def hops_by_validity(
        self, end: End, name: str, org: str | None, via: str
    ) -> Iterator[tuple[int, Hop]]:
        """`hops_at`, each after the start of its interval, in that order.

        It sorts row numbers, and reads a hop when its turn comes. A sort in SQLite could not pause.
        """
        starts_ms = array("q")
        numbers = array("q")
        for start_ms, row, _ in self._look_up("valid_from, l.row", end, name, org):
            self.note_work()
            starts_ms.append(start_ms)
            numbers.append(row)
        rows = (numbers[at] for at in sorted(range(len(numbers)), key=starts_ms.__getitem__))
        sql = f"""SELECT valid_from, l.hlc, l.id, l.row, {FAR_END[end]}, l.origin
            FROM json_each(?) j CROSS JOIN links l ON l.row = j.value ORDER BY j.key"""
        origins = self._index.origins
        self.charge()
        while batch := list(islice(rows, _TIMELINE_BATCH_COUNT)):
            found = self._index.db.execute(sql, (json.dumps(batch),)).fetchall()
            for start_ms, hlc, id, row, far, origin in found:
                self.charge()
                yield start_ms, Hop(hlc, id, row, origins[origin].org, far, via)

    def edges_at(self, end: End, name: str, org: str | None, via: str = "") -> Iterator[Edge]:
        """`hops_at` for a query that compares the names in links."""
        return self._as_edges(self._rows_at(_EDGE_COLUMNS, end, name, org), via)

    def edges_by_subject(self) -> Iterator[Edge]:
        found = self._scan(_EDGE_COLUMNS, "1", {}, order=f"subject, {_STAMP_ORDER}")
        return self._as_edges(self._charged(found))

    def _as_edges(self, rows: Iterable[_Row], via: str = "") -> Iterator[Edge]:
        """Edges share their subject and relation, which saves a quarter of a hub's memory."""
        origins = self._index.origins
        relations: dict[str, str] = {}
        subject = ""
        for hlc, id, row, name, relation, object, origin in rows:
            if name != subject:
                subject = name
                relations.clear()
            shared = relations.setdefault(relation, relation)
            yield Edge(hlc, id, row, subject, shared, object, origins[origin], via)

    def intervals(self, edges: Iterable[Edge]) -> Intervals:
        """When these links are true. It charges no steps."""
        sql = f"""SELECT valid_from, {_VALID_UNTIL} FROM json_each(:rows) j
            CROSS JOIN {self._link_tables} WHERE l.row = j.value ORDER BY j.key"""
        rows = (edge.row for edge in edges)
        intervals: dict[int, tuple[int, int]] = {}
        while batch := list(islice(rows, PAUSE_STEP_COUNT)):
            found = self._index.db.execute(sql, self._values | {"rows": json.dumps(batch)})
            intervals.update(zip(batch, found, strict=True))
            self.note_work(len(batch))
        return intervals

    def link_ids_at(self, end: End, names: Sequence[str]) -> Iterator[bytes]:
        """The links with one of these names at one end. It charges no steps."""
        is_wanted = f"{self._is_wanted} AND {self._holds}"
        index = "links" if self._own_lanes is None else "groups"
        lookup = f"l.{end} = j.value"
        if self._own_lanes is not None:
            lookup += f" AND l.lane IN ({','.join(map(str, self._own_lanes)) or -1})"
        sql = f"""SELECT l.id, {is_wanted}
            FROM json_each(:names) j CROSS JOIN links l INDEXED BY {index}_by_{end}
            WHERE {lookup} AND ({is_wanted} OR {self._is_heartbeat})"""
        self.note_work(len(names))
        for id, is_found in self._execute(sql, {"names": json.dumps(names)}):
            self.note_work(1 if is_found else _HEARTBEAT_STEP_COUNT)
            if is_found:
                yield id

    def links_at(self, end: End, name: str, org: str | None) -> Iterator[Link]:
        """`hops_at` for a caller that needs every link whole."""
        return self._as_links(self._rows_at(_LINK_COLUMNS, end, name, org))

    def decode(self, hops: Iterable[Hop | Edge]) -> dict[bytes, Link]:
        """The links of these hops by id, without `via`. It charges no steps.

        They may have any relation, because a search can accept other spellings of the scope's.
        """
        sql = f"""SELECT {_LINK_COLUMNS}, l.origin FROM {self._link_tables}
            WHERE {_IN_ROWS} AND {self._in_scope("l")} AND {self._holds}"""
        rows = sorted({hop.row for hop in hops})
        links = {}
        for batch in batched(rows, PAUSE_STEP_COUNT):
            found = self._index.db.execute(sql, self._values | {"rows": json.dumps(batch)})
            links.update({link.id: link for link in self._as_links(found)})
            self.note_work(len(batch))
        return links

    def _rows_at(self, columns: str, end: End, name: str, org: str | None) -> Iterator[_Row]:
        """Rejected rows are not charged, so a query must not pass over them again and again."""
        if (known := self._sparse_lookups.get((columns, end, name, org))) is not None:
            yield from self._charged(known)
            return
        found = []
        heartbeats_before = self._heartbeat_count
        self.charge()
        for row in self._look_up(columns, end, name, org):
            self.charge()
            found.append(row)
            yield row
        if (self._heartbeat_count - heartbeats_before) * HEARTBEAT_ROW_COUNT > len(found):
            self._sparse_lookups[columns, end, name, org] = found

    def _look_up(self, columns: str, end: End, name: str, org: str | None) -> Iterator[_Row]:
        return self._scan(columns, *self._at_name(end, name), self._of_org(org))

    def _at_name(self, end: End, name: str) -> RowLookup:
        """Finds at least the links in scope that have this name at one end."""
        by_name = RowLookup(f"{end} = :name", {"name": name})
        if self._own_lanes is None:
            return by_name
        sql = f"""SELECT row FROM links INDEXED BY groups_by_{end}
            WHERE {end} = ? AND lane IN ({",".join(map(str, self._own_lanes))})"""
        return self._by_rows(sql, [name]) or by_name

    def _by_rows(self, sql: str, values: Sequence[object] = ()) -> RowLookup | None:
        """Finds the rows that `sql` selects; None if sorting them could delay a pause."""
        found = self._index.db.execute(f"{sql} LIMIT {PAUSE_STEP_COUNT}", values).fetchall()
        if len(found) == PAUSE_STEP_COUNT:
            return None
        self.depends_on_any_write = True
        return RowLookup(_IN_ROWS, {"rows": json.dumps([row for (row,) in found])})

    @cached_property
    def _own_lanes(self) -> list[int] | None:
        """The scope's lanes, if they are few among many."""
        if self.scope.unlisted or len(self._spaces) > FEW_LANE_COUNT:
            return None
        lanes = (self._index.lanes.get(name, {}) for name, _ in self.scope.namespaces)
        return self.if_few([number for own in lanes for number in own.values()])

    def if_few(self, lanes: Collection[int]) -> list[int] | None:
        """The lanes, if seeking each costs less than a skip scan of the index's."""
        is_few = len(lanes) <= FEW_LANE_COUNT and len(self._index.spaces) > MANY_SPACE_COUNT
        return sorted(lanes) if is_few else None

    @property
    def _is_narrow(self) -> bool:
        """Whether the scope has a few of the index's namespaces, and not all."""
        count = len(self._spaces)
        return not self.scope.unlisted and count < min(FEW_LANE_COUNT, len(self._index.spaces))

    def _of_org(self, org: str | None) -> str:
        return "" if org is None else f" AND l.org = {self._index.orgs[org]}"

    def links_after(self, hlc: int, id: bytes) -> Iterator[Link]:
        """All links in order of their stamps, after a position."""
        lookups = [AFTER_POSITION]
        if self._is_narrow:
            lookups = [f"l.space = {space} AND {AFTER_POSITION}" for space in self._spaces]
        scans = [self._scan(_LINK_COLUMNS, lookup, {"hlc": hlc, "id": id}) for lookup in lookups]
        found = heapq.merge(*scans)  # each row starts with its stamp
        return self._as_links(self._charged(found))

    def links_by_subject(self) -> Iterator[Link]:
        found = self._scan(_LINK_COLUMNS, "1", {}, order=f"subject, {_STAMP_ORDER}")
        return self._as_links(self._charged(found))

    def _as_links(self, rows: Iterable[_Row]) -> Iterator[Link]:
        origins = self._index.origins
        return (Link._make((*row[:-1], origins[row[-1]], "")) for row in rows)

    def _scan(
        self,
        columns: str,
        lookup: str,
        values: Mapping[str, object],
        condition: str = "",
        order: str = _STAMP_ORDER,
    ) -> Iterator[_Row]:
        """`lookup` must use an index in this order. The origin follows the columns of each row."""
        is_wanted = f"{self._is_wanted}{condition} AND {self._holds}"
        tables = self._link_tables if columns == _LINK_COLUMNS else "links l"
        sql = f"""SELECT {columns},
            CASE WHEN NOT ({self._is_heartbeat}) OR ({is_wanted}) THEN l.origin END FROM {tables}
            WHERE {lookup} AND ({is_wanted} OR {self._is_heartbeat})"""
        after = ""
        while True:
            closing_count = self._closing_count
            cursor = self._execute(f"{sql}{after} ORDER BY {order}", values)
            self._scans.add(cursor)
            for row in cursor:
                if row[-1] is None:
                    self._note_heartbeat()
                    continue
                yield row
                if closing_count != self._closing_count:
                    break
            else:
                return
            assert columns.startswith("l.hlc, l.id, l.row")
            after = f" AND ({order}) > (SELECT {order} FROM links l WHERE l.row = :after)"
            values = {**values, "after": row[2]}

    def _note_heartbeat(self) -> None:
        self._heartbeat_count += 1
        self.note_work(_HEARTBEAT_STEP_COUNT)

    def _charged(self, rows: Iterable[T]) -> Iterator[T]:
        self.charge()
        for row in rows:
            self.charge()
            yield row

    def _links(self, clause: str, **values: object) -> Iterator[Link]:
        return self._as_links(self._charged(self._execute(f"{self._links_sql} {clause}", values)))

    def namings(self, name: str) -> list[Naming]:
        """The statements about a name, oldest first."""
        found = []
        for naming in self._namings(name):
            self.charge()
            found.append(naming)
        return found

    def _namings(self, name: str) -> Iterator[Naming]:
        sql = f"SELECT entity, id, origin {self._names_sql} AND name = :name ORDER BY hlc, id"
        for entity, id, origin in self._execute(sql, {"name": name}):
            yield Naming(entity, id, self._index.origins[origin])

    def with_namings(self, names: Iterable[str]) -> set[str]:
        """Those of a batch of names that have entity statements, in or out of scope."""
        if not self.has_names:
            return set()
        sql = "SELECT value FROM json_each(?) WHERE EXISTS (SELECT 1 FROM names WHERE name = value)"
        return {name for (name,) in self._index.db.execute(sql, (json.dumps(list(names)),))}

    def naming_ids(self, name: str) -> Iterator[bytes]:
        """The statements about a name, and those that make another name refer to it."""
        sql = f"SELECT id {self._names_sql} AND (name = :name OR entity = :name) ORDER BY hlc, id"
        for (id,) in self._execute(sql, {"name": name}):
            self.charge()
            yield id

    def names_given_to(self, entity: str, org: str) -> Iterator[str]:
        """Every name that an organisation has made refer to an entity, now or formerly."""
        for name in self._names_given_to(entity, org):
            self.charge()
            yield name

    def _names_given_to(self, entity: str, org: str) -> Iterator[str]:
        sql = f"SELECT name {self._names_sql} AND entity = :entity AND org = :org"
        values = {"entity": entity, "org": self._index.orgs[org]}
        return (name for (name,) in self._execute(sql, values))

    def unknown_link_origins(self) -> list[Origin]:
        """Where the scope has links whose body is of a later version than this release reads."""
        following = "SELECT min(origin) FROM unknown_links WHERE origin > ?"
        in_scope = f"""SELECT 1 FROM unknown_links l
            WHERE origin = :origin AND {self._in_scope("l")}{self._of_signers()} LIMIT 1"""
        found = []
        number = -1
        while (number := self._index.db.execute(following, (number,)).fetchone()[0]) is not None:
            origin = self._index.origins[number]
            self.note_work()
            is_wanted = origin.namespace in self.readable and self.scope.org in (None, origin.org)
            if is_wanted and self._execute(in_scope, {"origin": number}).fetchall():
                found.append(origin)
        return found

    def marks(self, targets: Sequence[str], now_ms: int, count: int) -> list[Mark]:
        """The newest `count` marks of each target, kind and organisation that hold at a time.

        A link also has the disputes and confirmations of the links that it restates.
        """
        found = self._own_marks(targets, now_ms, count)
        for link in self.restated(targets):
            marks = self._own_marks([link.ended.hex()], now_ms, count)
            stances = (mark for mark in marks if mark.kind <= MarkKind.CONFIRMATION)
            found += (mark._replace(target=link.id.hex()) for mark in stances)
        return found

    def restated(self, ids: Iterable[str]) -> list[Restatement]:
        """For the links among these hex ids: the ended ones with marks that they state again."""
        return self._restatements("new", ids)

    def _restatements(self, side: str, ids: Iterable[str]) -> list[Restatement]:
        """`side` says whether the ids are those of the `new` or the `old` links."""
        if not self._index.lanes:  # no namespace has links
            return []
        other = "old" if side == "new" else "new"
        sql = f"""SELECT new.id, old.id, (SELECT min(i.id) {self._binding("old")}) AS ending
            FROM links {side} CROSS JOIN links {other} INDEXED BY links_by_ends
            WHERE substr({side}.id, 1, 6) = substr(:id, 1, 6) AND {side}.id = :id
                AND old.subject = new.subject AND old.object = new.object AND old.lane = new.lane
                AND old.hlc < new.hlc AND old.relation = new.relation
                AND old.valid_from = new.valid_from AND ending IS NOT NULL
                AND EXISTS (SELECT 1 FROM marks WHERE target = lower(hex(old.id)))
                AND {self._in_scope("old")} AND {self._in_scope("new")}
            ORDER BY {other}.hlc DESC LIMIT {RESTATEMENT_COUNT_MAX}"""
        return [
            Restatement._make(row)
            for id in ids
            for row in self._index.db.execute(sql, self._values | {"id": bytes.fromhex(id)})
        ]

    def _own_marks(self, targets: Sequence[str], now_ms: int, count: int) -> list[Mark]:
        sql = f"""{skip_scan("marks", "target", "lane")}
            SELECT hlc, id, target, kind, text, other, valid_until, origin
            FROM lanes CROSS JOIN marks WHERE marks.rowid IN (
                SELECT m.rowid FROM marks m WHERE m.target = lanes.wanted AND m.lane = lanes.number
                AND {self._in_scope("m")} AND (m.kind >= {MarkKind.INVALIDATION:d} OR (
                    m.valid_from <= :now AND :now < m.valid_until AND NOT EXISTS (
                        SELECT 1 {self._binding("m")}
                        AND i.valid_until <= max(:now, {hlc_wall_ms_sql("i.hlc")}))))
                ORDER BY m.rank DESC, m.id DESC LIMIT :count)"""
        values = self._values | {"wanted": json.dumps(targets), "now": now_ms, "count": count}
        rows, origins = self._index.db.execute(sql, values), self._index.origins
        return [Mark._make((*row[:-1], origins[row[-1]])) for row in rows]

    def links_in(self, rows: Sequence[int]) -> list[Link]:
        """Those of these rows that are in scope. It charges no steps: the caller limits them."""
        sql = f"{self._links_sql} AND {_IN_ROWS}"
        found = self._index.db.execute(sql, self._values | {"rows": json.dumps(rows)})
        return list(self._as_links(found))

    def with_names_of(self, org: str, steps: int) -> View:
        """A view with only one organisation's entity statements, and a budget of its own."""
        view = copy.copy(self)
        view.steps_left = steps
        view._names_sql += f" AND n.org = {self._index.orgs[org]}"
        return view

    def links_of(self, marks: Iterable[Mark]) -> list[Link]:
        """The links that made these marks."""
        clause = """AND l.row IN (SELECT row FROM marks WHERE target = :target AND lane = :lane
            AND rank = :hlc AND id = :id)"""
        found: list[Link] = []
        for each in marks:
            lane = self._index.orgs[each.origin.org] * LANES_PER_ORG + each.kind
            found += self._links(clause, target=each.target, lane=lane, hlc=each.hlc, id=each.id)
        return found

    def dispute_targets(self) -> set[str]:
        """The hex ids that have ever been disputed. `marks` says whether a dispute still holds."""
        sql = f"""SELECT target FROM marks m
            WHERE kind = {MarkKind.DISPUTE:d} AND {self._in_scope("m")}"""
        found = set()
        for (target,) in self._execute(sql, {}):
            self.note_work()
            found.add(target)
        return found | {link.id.hex() for link in self._restatements("old", found)}

    def spellings(self, name: str) -> list[NameUse]:
        """The names that differ from this one only in case and spacing, sorted."""
        return self._spelled_like(name, lambda other: spelling(other) == spelling(name))

    def accented(self, name: str) -> list[NameUse]:
        """Like `spellings`, for the names that also differ in accents."""
        return self._spelled_like(name, lambda other: spelling(other) != spelling(name))

    def case_variants(self, name: str) -> list[NameUse]:
        """The names that differ from this one only in case or accents, sorted."""
        return self._spelled_like(name, lambda other: folded(other) == folded(name))

    def may_have_variants(self, name: str) -> bool:
        """A quick test for other spellings, in or out of scope."""
        self.note_work()
        sql = "SELECT 1 FROM spellings WHERE key = ? AND name != ? LIMIT 1"
        return bool(self._index.db.execute(sql, (key_of(plain_spelling(name)), name)).fetchall())

    def with_variants(self, names: Iterable[str]) -> set[str]:
        """`may_have_variants` for a batch of names."""
        sql = """SELECT j.key FROM json_each(?) j WHERE EXISTS (
            SELECT 1 FROM spellings s WHERE s.key = j.value AND s.name != j.key)"""
        keyed = {name: key_of(plain_spelling(name)) for name in names}
        return {name for (name,) in self._index.db.execute(sql, (json.dumps(keyed),))}

    def _spelled_like(self, name: str, is_wanted: Callable[[str], bool]) -> list[NameUse]:
        if not self.may_have_variants(name):
            return []
        plain = plain_spelling(name)
        key = key_of(plain)
        orgs = f"{skip_scan('spellings', 'key', 'org')} SELECT number FROM lanes WHERE number >= 0"
        names = """SELECT name FROM spellings WHERE key = :key AND org = :org AND name != :name
            ORDER BY name"""
        found: list[NameUse] = []
        self.note_work(2)
        for (org,) in self._index.db.execute(orgs, {"wanted": f"[{key}]"}).fetchall():
            rows = self._execute(names, {"key": key, "org": org, "name": name})
            others = (other for (other,) in rows if plain_spelling(other) == plain)
            found += islice(self._used(filter(is_wanted, others), org), SPELLINGS_PER_ORG)
        return sorted(found)

    def names_with_any_term(self, keys: Sequence[int], count: int) -> list[NameUse]:
        """`names_with_terms` for each of many terms, of which few exist."""
        sql = """SELECT value FROM json_each(:keys) j
            WHERE EXISTS (SELECT 1 FROM terms t WHERE t.key = j.value)"""
        present = self._execute(sql, {"keys": json.dumps(keys)}).fetchall()
        return [use for (key,) in present for use in self.names_with_terms([key], count)]

    def names_with_terms(self, keys: Sequence[int], count: int) -> list[NameUse]:
        """The `count` shortest names of each organisation that have all of these terms."""
        if len(keys) > 1:  # the scan follows the first term, and `pump` is in every `pump 17`
            keys = sorted(keys, key=self._name_count)
        present = {number for _, number in self.lanes_with_terms(keys[:1], self._own_lanes)}
        has_others = "".join(
            f""" AND EXISTS (SELECT 1 FROM terms o WHERE o.key = {key:d}
                AND (o.lane, o.word_count, o.name) = (t.lane, t.word_count, t.name))"""
            for key in keys[1:]
        )
        sql = f"""SELECT name FROM terms t WHERE key = :key AND lane = :lane
            AND first_hlc <= :as_of {has_others} ORDER BY word_count, name"""
        found: dict[str, list[NameUse]] = {}
        namespaces = {self._index.namespace_of(number) for number in present}
        for namespace in filter(self.readable.__contains__, sorted(namespaces)):
            for lane, number in sorted(self._index.lanes.get(namespace, {}).items()):
                uses = found.setdefault(lane.org, [])
                if number in present and len(uses) < count:
                    rows = self._execute(sql, {"key": keys[0], "lane": number})
                    used = self._used((name for (name,) in rows), self._index.orgs[lane.org])
                    uses += islice(used, count - len(uses))
        return sorted(use for uses in found.values() for use in uses)

    def lanes_with_terms(
        self, keys: Sequence[int], lanes: Sequence[int] | None
    ) -> list[tuple[int, int]]:
        """Each term with each lane that has it, among `lanes` or else all."""
        if lanes is None:
            sql = f"{skip_scan('terms', 'key', 'lane')} SELECT * FROM lanes WHERE number >= 0"
        else:
            sql = """SELECT k.value, l.value FROM json_each(:wanted) k, json_each(:lanes) l
                WHERE EXISTS (SELECT 1 FROM terms t WHERE t.key = k.value AND t.lane = l.value)"""
        values = {"wanted": json.dumps(keys), "lanes": json.dumps(lanes)}
        return self._index.db.execute(sql, values).fetchall()

    def _name_count(self, key: int) -> int:
        """How many names have a term, in or out of scope. It stops counting at a common one."""
        sql = f"SELECT count(*) FROM (SELECT 1 FROM terms WHERE key = ? LIMIT {COMMON_TERM_COUNT})"
        count: int = self._index.db.execute(sql, (key,)).fetchone()[0]
        return count

    def is_used(self, name: str) -> bool:
        """Whether a link or an entity statement in scope has exactly this name."""
        sql = "SELECT org FROM spellings WHERE key = :key AND name = :name"
        orgs = self._execute(sql, {"key": key_of(plain_spelling(name)), "name": name}).fetchall()
        return any(use for (org,) in orgs for use in self._used([name], org))

    def _used(self, names: Iterable[str], org: int) -> Iterator[NameUse]:
        """Those of the names that an organisation uses in this scope, each with its first use."""
        for name in names:
            sql = " UNION ALL ".join(
                f"""SELECT * FROM (SELECT hlc, id, origin FROM {table} x WHERE {column} = :name
                    AND org = :org AND {self._in_scope("x")} ORDER BY hlc, id LIMIT 1)"""
                for table, column in (("links", "subject"), ("links", "object"), ("names", "name"))
            )
            self.note_work(3)
            if rows := self._execute(sql, {"name": name, "org": org}).fetchall():
                self.charge()
                _, id, origin = min(rows)
                yield name, id, self._index.origins[origin]

    def lives(self, now_ms: int = 0) -> LifeReader:
        """By default no memory has reached its own expiry."""
        scope, expired_ms = self.scope, self.readable.expired_up_to_ms
        return SweptLifeReader(self._index, now_ms, expired_ms, scope.as_of_ms, scope.hidden)

    def versions(self, name: str) -> list[Version]:
        """The versions of the memory with this id, oldest first; none if it has only one."""
        if not ID.fullmatch(name):
            return []
        self.depends_on_any_write = True
        if not (family := self._index.versions.family_of(bytes.fromhex(name))):
            return []
        held = self.deltas.delta(DeltaId(bytes.fromhex(name)))
        if held is None or not self.sees(held):
            return []
        if name not in self._versions:
            versions = self.lives().of(held, VERSION_COUNT_MAX).versions
            if is_long := len(versions) >= VERSION_COUNT_MAX:
                versions = self.lives().of(held, VERSION_COUNT_MAX, self._linked(family)).versions
            found = [each for each in versions if not each.is_cut_off and len(versions) > 1]
            self.note_work(len(versions))
            names = [each.id.hex() for each in found] if is_long else []
            self._versions.update(dict.fromkeys((name, *names), found))
        return self._versions[name]

    def _linked(self, family: int) -> list[bytes]:
        """The versions of a memory that are at an end of a link in scope."""
        kinds = ", ".join(
            f"{x:d}" for x in (MarkKind.DISPUTE, MarkKind.CONFIRMATION, MarkKind.LINK)
        )
        sql = f"""SELECT v.id FROM json_each(:families) f
            CROSS JOIN versions v INDEXED BY marked_versions
            WHERE v.family = f.value AND v.marks AND EXISTS (SELECT 1 FROM marks m
                WHERE m.target = lower(hex(v.id)) AND m.kind IN ({kinds})
                AND {self._in_scope("m")})"""
        families, _ = self._index.versions.memory_of(family)
        return [id for (id,) in self._execute(sql, {"families": json.dumps(families)})]


def skip_scan(table: str, key: str, lane: str) -> str:
    """A skip scan: the distinct values of `lane` for each key in the JSON list `:wanted`.

    Reading each lane up to a limit costs the same however many rows one organisation has added.
    """
    return f"""WITH RECURSIVE lanes(wanted, number) AS (
        SELECT j.value, (SELECT min(x.{lane}) FROM {table} x WHERE x.{key} = j.value)
        FROM json_each(:wanted) j WHERE EXISTS (SELECT 1 FROM {table} x WHERE x.{key} = j.value)
        UNION ALL SELECT wanted,
            (SELECT min(x.{lane}) FROM {table} x WHERE x.{key} = wanted AND x.{lane} > number)
        FROM lanes WHERE number IS NOT NULL)"""
