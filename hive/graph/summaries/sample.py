"""Reads the links that a query counts beyond its page.

Each organisation has its own quota, so one that writes many links hides nothing of another. A count
needs few columns, so a sample returns plain rows in batches, and builds no `Link`.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple, TypeAlias

from hive.graph.model import Scope
from hive.graph.query.view import AFTER_POSITION, FAR_END, PAUSE_STEP_COUNT, End, RowLookup, View

OTHER_TIMES_COUNT_MAX: Final = 1_000
PROBED_MULTIPLE: Final = 4
"""`has_more_than` gives up after this multiple of the links that it looks for."""
_AT_OTHER_TIME: Final = -1
_OUT_OF_SCOPE: Final = -2
"""A scan returns these two in place of the origin of a row that is not counted."""

LinkRow: TypeAlias = tuple[Any, ...]
"""A link's row number, the number of its origin, its relation, and the names that were selected."""


class Batch(NamedTuple):
    """Consecutive links of a scan."""

    rows: list[LinkRow]
    names: dict[tuple[int, str], list[str]]
    """The first selected name of each row, by origin and relation."""

    @classmethod
    def of(cls, rows: list[LinkRow]) -> Batch:
        names = defaultdict(list)
        for row in rows:
            names[row[1], row[2]].append(row[3])
        return cls(rows, names)


class Quota(NamedTuple):
    """The most links that are counted for one organisation."""

    per_relation: int
    total: int


class Sample(View):
    """A view of each organisation's oldest links, up to a quota."""

    def __init__(self, parent: View, scope: Scope, quota: Quota) -> None:
        super().__init__(parent._index, scope, parent.steps_left)
        self.share_index(parent.sharing)
        self._quota = quota
        self._taken: dict[tuple[str, str], int] = defaultdict(int)
        """By organisation and relation."""
        self._totals: dict[str, int] = defaultdict(int)
        self._room = min(quota)
        """So many more links certainly reach no quota."""
        self._within_quota = ""
        """An SQL condition that excludes what has used up its quota."""
        self.cut_relations: set[str] = set()
        self._cut_orgs: set[str] = set()
        self._open_lanes = ""
        """Once an organisation is cut: the others' lanes in scope, as an SQL list."""
        self.is_first_level_cut: bool | None = None
        """`is_org_cut` before `limit_later_levels`, or None if that was not called."""
        self.at_other_times: set[int] = set()
        """The rows of some links that were left out as they do not hold at the scope's time."""
        self.batch_count = PAUSE_STEP_COUNT
        """The most rows in the next batch."""

    @property
    def is_org_cut(self) -> bool:
        return bool(self._cut_orgs)

    @property
    def is_exhausted(self) -> bool:
        """Whether every organisation in scope has used up its quota."""
        return bool(self._cut_orgs) and not self._open_lanes

    def rows_at(self, end: End, name: str, org: str | None) -> Iterator[Batch]:
        """The links that `hops_at` would return, each with the name at its other end."""
        if self._open_lanes:  # a scan would pass over all links of the organisations that are cut
            sql = f"SELECT 1 FROM links WHERE {end} = ? AND lane IN ({self._open_lanes}) LIMIT 1"
            if not self._index.db.execute(sql, (name,)).fetchall():
                self.charge()
                return iter(())
        return self._sample(FAR_END[end], self._at_name(end, name), self._of_org(org))

    def all_rows(self) -> Iterator[Batch]:
        """All links, each with its subject and object."""
        lookup = None
        if self._is_narrow:
            spaces = ",".join(map(str, self._spaces))
            lookup = self._by_rows(f"SELECT row FROM links WHERE space IN ({spaces})")
        return self._sample("subject, object", lookup or RowLookup("1", {}), "")

    def has_more_than(self, count: int, ends: Sequence[End], names: Sequence[str]) -> bool:
        """True if one organisation certainly has over `count` links at these distinct names.

        It tests the one with the most links so far, which costs far less than reading them.
        """
        orgs = [org for org in self._totals if org not in self._cut_orgs]
        if not orgs or self.cut_relations:
            return False
        of_org = self._of_org(max(orgs, key=self._totals.__getitem__))
        in_scope = " UNION ALL ".join(
            f"""SELECT CASE WHEN {self._is_wanted}{of_org} AND {self._holds} THEN 1 END AS counts
            FROM json_each(:names) j CROSS JOIN links l INDEXED BY links_by_{end} ON {end} = j.value
            WHERE {self._in_scope("l")}"""
            for end in ends
        )
        sql = f"""SELECT 1 FROM ({in_scope} LIMIT {PROBED_MULTIPLE} * :count)
            WHERE counts LIMIT 1 OFFSET :count"""
        values = {"names": json.dumps(names), "count": count}
        return bool(self._execute(sql, values).fetchall())

    def limit_later_levels(self, link_count: int) -> None:
        """Lets each organisation that is within its quota have only so many more links."""
        self.is_first_level_cut = self.is_org_cut
        self._quota = self._quota._replace(total=link_count)
        self._totals.clear()
        self._room = min(self._room, link_count)

    def _sample(self, ends: str, lookup: RowLookup, condition: str) -> Iterator[Batch]:
        """Continues with a narrower condition whenever a quota runs out."""
        values = dict(lookup.values)
        after = ""
        while not self.is_exhausted:
            self.charge()
            rows = self._execute(self._scan_sql(ends, lookup.sql + after, condition), values)
            while True:
                count = max(1, min(self.batch_count, self.steps_left, self._quota.total + 1))
                batch, stop_row = self._take(rows, count)
                if batch.rows:
                    self.charge(len(batch.rows))
                    yield batch
                if len(batch.rows) < count:
                    break
            if stop_row is None:
                return
            position = self._index.db.execute("SELECT hlc, id FROM links WHERE row = ?", [stop_row])
            values["hlc"], values["id"] = position.fetchone()
            after = f" AND {AFTER_POSITION}"

    def _scan_sql(self, ends: str, lookup: str, condition: str) -> str:
        is_wanted = self._is_wanted + condition + self._within_quota
        if len(self.at_other_times) >= OTHER_TIMES_COUNT_MAX:
            is_wanted += f" AND {self._holds}"
        origin = f"""CASE WHEN {self._is_heartbeat} AND NOT ({is_wanted}) THEN {_OUT_OF_SCOPE}
            WHEN {self._holds} THEN l.origin ELSE {_AT_OTHER_TIME} END"""
        return f"""SELECT l.row, {origin}, relation, {ends} FROM links l
            WHERE {lookup} AND ({is_wanted} OR {self._is_heartbeat}) ORDER BY l.hlc, l.id"""

    def _take(self, scan: Iterator[LinkRow], count: int) -> tuple[Batch, int | None]:
        """Up to `count` links, and the row at which a quota ran out, if one did."""
        rows, stop_row = self._read(scan, count)
        self._room -= len(rows)
        allowed_count = len(rows) if self._room >= 0 else self._allowed_count(rows)
        batch = Batch.of(rows[:allowed_count])
        origins = self._index.origins
        for (origin, relation), names in batch.names.items():
            org = origins[origin].org
            self._totals[org] += len(names)
            self._taken[org, relation] += len(names)
        if allowed_count < len(rows):
            stop_row, origin, relation, *_ = rows[allowed_count]
            self._cut(origins[origin].org, relation)
        return batch, stop_row

    def _read(self, scan: Iterator[LinkRow], count: int) -> tuple[list[LinkRow], int | None]:
        """Up to `count` links that hold, and the row that filled `at_other_times`, if one did."""
        rows: list[LinkRow] = []
        for row in scan:
            if row[1] >= 0:
                rows.append(row)
                if len(rows) == count:
                    break
            elif row[1] == _AT_OTHER_TIME:
                self.at_other_times.add(row[0])
                if len(self.at_other_times) == OTHER_TIMES_COUNT_MAX:
                    return rows, row[0]
            else:
                self._note_heartbeat()
        return rows, None

    def _allowed_count(self, rows: Sequence[LinkRow]) -> int:
        """How many of the rows precede the first that exceeds a quota."""
        totals = self._totals.copy()
        taken: dict[tuple[str, str], int] = {}
        for position, row in enumerate(rows):
            org = self._index.origins[row[1]].org
            key = (org, row[2])
            totals[org] += 1
            taken[key] = taken.get(key, self._taken[key]) + 1
            if totals[org] > self._quota.total or taken[key] > self._quota.per_relation:
                return position
        return len(rows)

    def _cut(self, org: str, relation: str) -> None:
        """Excludes the organisation from later scans, or only its links with this relation."""
        if self._totals[org] == self._quota.total:
            self._cut_orgs.add(org)
            self._within_quota += f" AND l.org != {self._index.orgs[org]}"
            self._open_lanes = ",".join(
                str(number)
                for namespace in self.readable
                for lane, number in self._index.lanes.get(namespace, {}).items()
                if lane.org not in self._cut_orgs
            )
        else:
            self.cut_relations.add(relation)
            name = f"cut_{len(self._values)}"
            self._values[name] = relation
            self._within_quota += f" AND (l.org, relation) != ({self._index.orgs[org]}, :{name})"
