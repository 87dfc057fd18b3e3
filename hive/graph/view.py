"""The index as one query sees it: readable namespaces only, at the requested times.

Every statement is filtered in SQL before a query can use it or be charged for it. What is out of
scope therefore affects neither an answer nor the point at which it is cut short.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

from hive.graph.index import GraphIndex
from hive.graph.model import Link, Origin, Scope

STEP_COUNT_MAX: Final = 500_000
"""Lookups and rows that one query may use, over all of its pages."""
_HLC_MAX: Final = 2**63 - 1

End = Literal["subject", "object"]


class WorkLimitReached(Exception):
    """The query has used all of its steps. The results produced so far are correct."""


class Naming(NamedTuple):
    """One statement about a name: it refers to `entity`, or no longer to anything (None)."""

    entity: str | None
    id: bytes
    origin: Origin


class View:
    """Reads the links and entity statements in a scope, within a budget of steps."""

    def __init__(self, index: GraphIndex, scope: Scope, steps: int = STEP_COUNT_MAX) -> None:
        self._index = index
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
        self._hidden = ",".join(f"x'{id.hex()}'" for id in scope.hidden)
        self._links_sql = self._select_links(scope)
        self._names_sql = f"FROM names n WHERE {self._in_scope('n')}"
        self.has_names = bool(index.db.execute("SELECT 1 FROM names LIMIT 1").fetchall())

    def _in_scope(self, table: str) -> str:
        # The unary plus keeps the planner from choosing an index for these conditions.
        sql = f"+{table}.hlc <= :as_of"
        if len(self._spaces) < len(self._index.spaces):
            sql += f" AND +{table}.space IN ({','.join(map(str, self._spaces))})"
        if self._hidden:
            sql += f" AND {table}.id NOT IN ({self._hidden})"
        if cases := [f"WHEN {space} THEN {ms:d}" for space, ms in self._spaces.items() if ms]:
            sql += f" AND ({table}.hlc >> 16) > CASE {table}.space {' '.join(cases)} ELSE -1 END"
        return sql

    def _select_links(self, scope: Scope) -> str:
        # An invalidation counts only in the link's namespace and from the link's organisation.
        binding = f"""FROM invalidations i WHERE i.target = l.id AND i.org = l.org
            AND i.space = l.space AND {self._in_scope("i")}"""
        end = "min(l.valid_until, max(l.valid_from, coalesce(e.valid_until, l.valid_until)))"
        sql = f"""SELECT l.hlc, l.id, subject, relation, object, valid_from, {end}, observed_by,
                e.id, l.origin
            FROM links l LEFT JOIN invalidations e
                ON e.row = (SELECT i.row {binding} ORDER BY i.valid_until, i.hlc, i.id LIMIT 1)
            WHERE {self._in_scope("l")}"""
        if scope.relation is not None:
            sql += " AND relation = :relation"
        if scope.valid_at_ms is not None:
            sql += f" AND valid_from <= :valid_at AND :valid_at < {end}"
        elif not scope.include_invalidated:
            sql += f""" AND (e.row IS NULL
                OR NOT EXISTS (SELECT 1 {binding} AND i.valid_until <= (i.hlc >> 16)))"""
        return sql

    def charge(self, steps: int = 1) -> None:
        self.steps_left -= steps
        if self.steps_left < 0:
            raise WorkLimitReached

    def links_at(
        self, end: End, name: str, org: str | None, *, by_validity: bool = False
    ) -> Iterator[Link]:
        """The links with exactly this name at one end, of one organisation or of all."""
        of_org = "" if org is None else f"AND l.org = {self._index.orgs[org]}"
        order = "valid_from, l.hlc, l.id" if by_validity else "l.hlc, l.id"
        return self._links(f"AND {end} = :name {of_org} ORDER BY {order}", name=name)

    def links_after(self, hlc: int = 0, id: bytes = b"") -> Iterator[Link]:
        """All links in order of their stamps, after a position."""
        clause = "AND l.hlc >= :hlc AND (l.hlc > :hlc OR l.id > :id) ORDER BY l.hlc, l.id"
        return self._links(clause, hlc=hlc, id=id)

    def links_by_subject(self) -> Iterator[Link]:
        return self._links("ORDER BY subject, l.hlc, l.id")

    def _links(self, clause: str, **values: object) -> Iterator[Link]:
        self.charge()
        origins = self._index.origins
        for row in self._index.db.execute(f"{self._links_sql} {clause}", self._values | values):
            self.charge()
            yield Link._make((*row[:-1], origins[row[-1]]))

    def namings(self, name: str) -> list[Naming]:
        """The statements about a name, oldest first."""
        sql = f"SELECT entity, id, origin {self._names_sql} AND name = :name ORDER BY hlc, id"
        found = []
        for entity, id, origin in self._index.db.execute(sql, self._values | {"name": name}):
            self.charge()
            found.append(Naming(entity, id, self._index.origins[origin]))
        return found

    def naming_ids(self, name: str) -> Iterator[bytes]:
        """The statements about a name, and those that make another name refer to it."""
        sql = f"SELECT id {self._names_sql} AND (name = :name OR entity = :name) ORDER BY hlc, id"
        for (id,) in self._index.db.execute(sql, self._values | {"name": name}):
            self.charge()
            yield id

    def names_given_to(self, entity: str, org: str) -> Iterator[str]:
        """Every name that an organisation has made refer to an entity, now or formerly."""
        sql = f"SELECT name {self._names_sql} AND entity = :entity AND org = :org"
        values = self._values | {"entity": entity, "org": self._index.orgs[org]}
        for (name,) in self._index.db.execute(sql, values):
            self.charge()
            yield name
