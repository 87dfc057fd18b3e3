"""The index lookups of a recall. Each reads a bounded number of rows per lane, even at a hub.

A *lane* holds one organisation's statements in one namespace. A *group* is the links of one lane
that have the same relation and the same name at one end. Every limit applies within readable lanes
of one organisation, so neither unreadable links nor another organisation's use it up. Nor do
the links that are hidden or past their retention period, which the index still has.

A lookup seeks each lane. With a namespace for each user, a name can be in thousands of lanes that
have a row or two each. One scan of the name's rows then gives the same result for less.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cache
from itertools import chain, groupby, islice
from operator import itemgetter
from typing import Any, Final, NamedTuple

from hive.graph.marks import MarkKind
from hive.graph.model import OPEN_END, Link
from hive.graph.query.entities import Entities
from hive.graph.query.view import End, View, WorkLimitReached, skip_scan
from hive.graph.storage.index import LANE_NUMBER_SQL, Lane
from hive.graph.words import folded, name_terms, plain_spelling

SCAN_COUNT_MAX: Final = 512
"""Rows examined among a group's open links, those that end later, and those that have ended."""
BATCH_COUNT: Final = 12
PARALLEL_COUNT_MAX: Final = 24
"""Links examined between two names, in each lane."""
NAMES_PER_TERM: Final = 8
RELATION_COUNT_MAX: Final = 256
JOINED_LANE_COUNT_MAX: Final = 8
"""With more lanes, a join reads the links between two names instead of seeking each lane."""
SCANNED_LANES_MIN: Final = 32
SCANNED_ROWS_PER_LANE: Final = 4
"""Reading this many consecutive rows costs less than seeking a lane."""
SCAN_GROWTH: Final = 8
ALIAS_COUNT_MAX: Final = 16
ALIAS_STEP_COUNT_MAX: Final = 2_000
_ENDS: Final[tuple[End, End]] = ("subject", "object")

FactKey = tuple[str, str, str, int, int]


def fact_key(link: Link) -> FactKey:
    """Links with the same key state the same fact, even as `works_at` and `worksAt`."""
    relation = plain_spelling(link.relation)
    return link.subject, relation, link.object, link.valid_from_ms, link.valid_until_ms


class LinkFilter(NamedTuple):
    """The links that a recall wants, among those in its scope."""

    accepts_lane: Callable[[Lane], bool] = lambda lane: True
    authors: frozenset[str] = frozenset()
    since_ms: int | None = None
    until_ms: int | None = None
    undisputed_by: str = ""
    """Leave out what this organisation disputes."""


class Group(NamedTuple):
    """`name` is at this `end` of the links."""

    name: str
    relation: str
    end: End
    lane: Lane

    def far_end(self, link: Link) -> str:
        return link.object if self.end == "subject" else link.subject


class Lookups:
    """One recall's access to the index. `limit_count` says how often a limit left rows unread."""

    def __init__(self, view: View, filter: LinkFilter, now_ms: int) -> None:
        self._index = view.index
        self._view = view
        self._filter = filter
        self.now_ms = now_ms
        self.limit_count = 0
        self._lanes = {
            number: lane
            for namespace, _ in view.scope.namespaces
            for lane, number in view.index.lanes.get(namespace, {}).items()
            if filter.accepts_lane(lane)
        }
        self._few_lanes = view.if_few(self._lanes)
        self._numbers = {lane: number for number, lane in self._lanes.items()}
        self._entities: dict[str, Entities] = {}
        self._groups: dict[tuple[str, int], list[Group]] = {}
        self._orgs = sorted({lane.org for lane in self._numbers})
        self._statements: dict[FactKey, list[Link]] = {}
        self._present: dict[str, list[int]] = {}
        self.crowded_terms: dict[str, set[int]] = defaultdict(set)
        """For each organisation, the terms of which `names` may have left some names out."""
        self._known_hlc = _last_hlc(view.scope.as_of_ms)
        self._first_hlc = _last_hlc(filter.since_ms or 0) - 0xFFFF
        self._last_hlc = min(self._known_hlc, _last_hlc(filter.until_ms))
        self._has_hidden = bool(view.index.hidden.targets or view.index.hidden_rows)
        self._expired_hlcs: dict[int, int] = {}

    def _expired_hlc(self, lane: int) -> int:
        """The last stamp that is past a lane's retention period; negative without one."""
        if lane not in self._expired_hlcs:
            expired_ms = self._view.readable.expired_up_to_ms(self._lanes[lane].namespace)
            self._expired_hlcs[lane] = _last_hlc(expired_ms) if expired_ms else -1
        return self._expired_hlcs[lane]

    def names(self, keys: Iterable[int]) -> dict[str, set[str]]:
        """For each organisation, its shortest names with each of these terms."""
        found: dict[str, set[str]] = defaultdict(set)
        scanned = {key: self._scan_names(key) for key in keys}
        sought = self._seek_names([key for key, rows in scanned.items() if rows is None])
        for key, rows in scanned.items():
            counts: dict[int, int] = {}
            for number, name in sought[key] if rows is None else rows:
                org = self._lanes[number].org
                counts[number] = count = counts.get(number, 0) + 1
                if count <= NAMES_PER_TERM:
                    found[org].add(name)
                if count == NAMES_PER_TERM:
                    self.crowded_terms[org].add(key)
        return found

    def _seek_names(self, keys: Sequence[int]) -> dict[int, list[tuple[int, str]]]:
        """For each term, the readable lanes that have it and their names, shortest first."""
        found: dict[int, list[tuple[int, str]]] = defaultdict(list)
        present = self._view.lanes_with_terms(keys, self._few_lanes) if keys else []
        if pairs := [(key, number) for key, number in present if number in self._lanes]:
            wanted = [(key, number, self._expired_hlc(number)) for key, number in pairs]
            values = self._known_hlc, json.dumps(wanted)
            rows = self._index.db.execute(_names_sql(self._has_hidden), values)
            parse = cache(json.loads)  # many lanes have the same names
            for (key, number), (text,) in zip(pairs, rows, strict=True):
                found[key] += [(number, name) for name in parse(text)]
        return found

    def _scan_names(self, key: int) -> list[tuple[int, str]] | None:
        """`_seek_names` for one term, or None if a scan cannot replace that."""
        if (rows := self._scan(_TERM_SCAN_SQL, key)) is None:
            return None
        found = []
        for number, name, first_hlc in rows:
            if number in self._lanes and first_hlc <= self._known_hlc:
                if first_hlc <= self._expired_hlc(number):
                    return None  # only its links say whether the name is still in use
                found.append((number, name))
        return found

    def _scan(self, sql: str, wanted: int | str) -> Iterator[tuple[Any, ...]] | None:
        """The rows of all lanes, or None if the caller must seek each lane instead.

        The query returns a JSON array for each column, the lanes first. The scan is repeated with
        a higher limit only while the lanes have few rows each.
        """
        if self._has_hidden or self._few_lanes is not None or len(self._lanes) < SCANNED_LANES_MIN:
            return None
        count = SCANNED_LANES_MIN
        while True:
            texts = self._index.db.execute(sql, {"wanted": wanted, "count": count}).fetchone()
            lanes = json.loads(texts[0])
            if len(lanes) < count:
                return zip(lanes, *map(json.loads, texts[1:]), strict=True)
            if count > SCANNED_ROWS_PER_LANE * len(set(lanes)):
                return None
            count *= SCAN_GROWTH

    def aliases(self, org: str, name: str) -> Sequence[str]:
        """The name, and the others that this organisation has for the same entity."""
        if not self._view.has_names:
            return (name,)
        try:
            names = name, self.canonical(org, name), *self._entities[org].names(org, name)
        except WorkLimitReached:
            self.limit_count += 1
            return (name,)
        distinct = list(dict.fromkeys(names))
        self.limit_count += len(distinct) > ALIAS_COUNT_MAX
        return distinct[:ALIAS_COUNT_MAX]

    def case_variants(self, names: Sequence[str]) -> dict[str, list[str]]:
        """For each organisation, its names that differ from these only in case or accents."""
        varied = list(filter(self._view.may_have_variants, names))
        if not varied:
            return {}
        wanted = set(map(folded, varied))
        found = self.names(sorted({key for name in varied for key in name_terms(name)[:1]}))
        return {
            org: [
                name
                for name in sorted(found[org].difference(names))
                if folded(name) in wanted and not self._is_any_split(org, [name, *varied])
            ]
            for org in sorted(found)
        }

    def _is_any_split(self, org: str, names: Sequence[str]) -> bool:
        try:
            return any(self._entities_of(org).is_split(org, name) for name in names)
        except WorkLimitReached:
            self.limit_count += 1
            return True

    def is_other_spelling(self, org: str, reached: str, group: Group) -> bool:
        """Whether only `case_variants` leads from a name in one link to the next link's group."""
        if reached == group.name:
            return False
        before = set(self.aliases(org, reached))
        after = self.aliases(group.lane.org, group.name)
        is_alike = not set(map(folded, before)).isdisjoint(map(folded, after))
        return is_alike and before.isdisjoint(after)

    def naming_ids(self, link: Link) -> list[bytes]:
        """The statements that give other names to a link's ends."""
        if not self._view.has_names:
            return []
        org = link.origin.org
        view = self._view.with_names_of(org, ALIAS_STEP_COUNT_MAX)
        names = *self.aliases(org, link.subject), *self.aliases(org, link.object)
        try:
            return [naming.id for name in names for naming in view.namings(name)]
        except WorkLimitReached:
            self.limit_count += 1
            return []

    def _entities_of(self, org: str) -> Entities:
        if org not in self._entities:
            self._entities[org] = Entities(self._view.with_names_of(org, ALIAS_STEP_COUNT_MAX))
        return self._entities[org]

    def canonical(self, org: str, name: str) -> str:
        try:
            return self._entities_of(org).canonical(org, name)
        except WorkLimitReached:
            self.limit_count += 1
            return name

    def other_orgs(self, names: Sequence[str], known: Sequence[str]) -> list[str]:
        """The further organisations that have links with one of the names, or aliases for it."""
        if not (others := [org for org in self._orgs if org not in known]):
            return []
        linking = {self._lanes[number].org for name in names for number in self._lanes_at(name)}
        return [
            org
            for org in others
            if org in linking or any(len(self.aliases(org, name)) > 1 for name in names)
        ]

    def groups(self, org: str, names: Sequence[str], stems: Sequence[str]) -> list[Group]:
        """An organisation's groups at these names and at its own aliases for them.

        If a name has too many relations, those that start with one of the `stems` are still found.
        """
        found: list[Group] = []
        relations: set[tuple[str, str, End]] = set()
        starts = (*stems, *map(str.upper, stems))
        aliases = (alias for name in names for alias in self.aliases(org, name))
        for name in islice(dict.fromkeys(aliases), 2 * ALIAS_COUNT_MAX):
            lanes = [number for number in self._lanes_at(name) if self._lanes[number].org == org]
            self._load_groups(name, lanes, stems)
            for number in lanes:
                is_full = len(relations) >= 2 * RELATION_COUNT_MAX
                for group in self._groups[name, number]:
                    relation = name, group.relation, group.end
                    if is_full and not (relation in relations or group.relation.startswith(starts)):
                        self.limit_count += 1
                    else:
                        relations.add(relation)
                        found.append(group)
        return found

    def _load_groups(self, name: str, lanes: Sequence[int], stems: Sequence[str]) -> None:
        new = [lane for lane in lanes if (name, lane) not in self._groups]
        found = self._relations(name, new, "", RELATION_COUNT_MAX) if new else []
        for lane, rows in zip(new, found, strict=True):
            if len(rows) >= RELATION_COUNT_MAX:
                self.limit_count += 1
                starts = chain(stems, map(str.upper, stems))
                more = (self._relations(name, [lane], start, NAMES_PER_TERM)[0] for start in starts)
                rows = sorted(set(rows).union(*more))
            self._groups[name, lane] = [Group(name, *row, self._lanes[lane]) for row in rows]

    def _relations(
        self, name: str, lanes: Sequence[int], start: str, count: int
    ) -> list[list[tuple[str, End]]]:
        """For each lane, its sorted relations. Lanes often have the same, which are parsed once."""

        @cache
        def parse(*texts: str) -> list[tuple[str, End]]:
            by_end = zip(_ENDS, map(json.loads, texts), strict=True)
            return sorted((relation, end) for end, relations in by_end for relation in relations)

        expired_by_lane = json.dumps({lane: self._expired_hlc(lane) for lane in lanes})
        values = {"name": name, "lanes": expired_by_lane, "start": start, "count": count}
        rows = self._index.db.execute(_relations_sql(self._has_hidden), values).fetchall()
        return [parse(*texts) for texts in rows]

    def _lanes_at(self, name: str) -> list[int]:
        if len(self._lanes) == 1:
            return list(self._lanes)
        if name in self._present:
            return self._present[name]
        if (links := self._scan(_LINK_SCAN_SQL, name)) is not None:
            self._present[name] = self._readable(self._note_groups(name, links))
        else:
            sql = _LANES_SQL if self._few_lanes is None else _FEW_LANES_SQL
            values = {"wanted": json.dumps([name]), "lanes": json.dumps(self._few_lanes)}
            rows = self._index.db.execute(sql, values | {"name": name})
            self._present[name] = self._readable(number for (number,) in rows)
        return self._present[name]

    def _note_groups(self, name: str, links: Iterable[tuple[Any, ...]]) -> set[int]:
        """Returns the readable lanes of scanned links, and spares `_load_groups` most of them."""
        present = set()
        shown = set()
        for number, relation, end, hlc in links:
            if number in self._lanes:
                present.add(number)
                if hlc > self._expired_hlc(number):
                    shown.add((number, relation, end))
        for number, rows in groupby(sorted(shown), itemgetter(0)):
            groups = [Group(name, relation, end, self._lanes[number]) for _, relation, end in rows]
            if len(groups) < RELATION_COUNT_MAX:
                self._groups[name, number] = groups
        return present

    def _readable(self, numbers: Iterable[int]) -> list[int]:
        return sorted(filter(self._lanes.get, numbers), key=self._lanes.__getitem__)

    def links(self, group: Group) -> Iterator[Link]:
        """A group's wanted links: those that hold come first, and then the newest."""
        first: list[Link] = []
        # A few rows are usually enough, but invalidations after `as_of` change which ones they are.
        if self._view.scope.as_of_ms is None:
            rows, has_more = self._rows(group, BATCH_COUNT)
            first = [link for link in self._load(rows) if self.holds(link) or not has_more]
            yield from first
            if not has_more:
                return
        rows, has_more = self._rows(group, SCAN_COUNT_MAX)
        yield from (link for link in self._load(rows) if link not in first)
        self.limit_count += has_more

    def _rows(self, group: Group, count: int) -> tuple[list[int], bool]:
        """Up to `count` rows of each range, and whether a range may have more."""
        scope = self._view.scope
        values = {
            "name": group.name,
            "lane": self._numbers[group.lane],
            "relation": group.relation,
            "count": count,
            "expired": self._expired_hlc(self._numbers[group.lane]),
            "first": self._first_hlc,
            "last": self._last_hlc,
            "at": self.now_ms if scope.valid_at_ms is None else scope.valid_at_ms,
        }
        # An invalidation that is hidden, or later than `as_of`, has put its link among the ended.
        needs_ended = scope.valid_at_ms is None or scope.as_of_ms is not None or self._has_hidden
        texts = self._index.db.execute(_rows_sql(group.end, self._has_hidden), values).fetchone()
        parts = [json.loads(text) for text in texts[: 2 + needs_ended] if text != "[]"]
        return list(chain(*parts)), any(len(part) == count for part in parts)

    def links_towards(self, group: Group, org: str, names: Sequence[str]) -> list[Link]:
        """A group's links whose far end this organisation may link with one of the names."""
        rows, has_more = self._rows(group, SCAN_COUNT_MAX)
        self.limit_count += has_more
        far = "object" if group.end == "subject" else "subject"
        found: list[int] = []
        for name in names:
            lanes = [number for number in self._lanes_at(name) if self._lanes[number].org == org]
            lane = "x.lane" if len(lanes) <= JOINED_LANE_COUNT_MAX else "+x.lane"
            pairs = f"""SELECT 1 FROM links x INDEXED BY links_by_ends
                WHERE {lane} IN (SELECT value FROM json_each(:lanes))"""
            sql = f"""SELECT l.row FROM json_each(:rows) j CROSS JOIN links l ON l.row = j.value
                WHERE EXISTS ({pairs} AND x.subject = l.{far} AND x.object = :name)
                OR EXISTS ({pairs} AND x.object = l.{far} AND x.subject = :name)"""
            values = {"rows": json.dumps(rows), "name": name, "lanes": json.dumps(lanes)}
            found += [row for (row,) in self._index.db.execute(sql, values)] if lanes else []
        return self._load(found)

    def between(self, pairs: Iterable[tuple[str, str]]) -> list[Link]:
        """The wanted links among the newest of each lane with one of these subjects and objects."""
        return self._load(self._rows_between(pairs))

    def _rows_between(self, pairs: Iterable[tuple[str, str]]) -> list[int]:
        sql = f"""SELECT row FROM links INDEXED BY links_by_ends
            WHERE subject = ? AND object = ? AND lane = ? AND hlc BETWEEN ? AND ?
            AND {_is_shown("?", self._has_hidden)} ORDER BY hlc DESC LIMIT {PARALLEL_COUNT_MAX}"""
        rows: list[int] = []
        for subject, object in pairs:
            lanes = self._lanes_at(subject)
            if len(lanes) > JOINED_LANE_COUNT_MAX:
                lanes = list(filter(set(self._lanes_at(object)).__contains__, lanes))
            for number in lanes:
                stamps = self._first_hlc, self._last_hlc, self._expired_hlc(number)
                values = subject, object, number, *stamps
                rows += [row for (row,) in self._index.db.execute(sql, values)]
        return rows

    def statements(self, link: Link) -> list[Link]:
        """The link and the others that state the same fact, oldest first."""
        key = fact_key(link)
        if key not in self._statements:
            sql = """SELECT 1 FROM links INDEXED BY links_by_ends
                WHERE subject = ? AND object = ? LIMIT 1 OFFSET 1"""
            ends = link.subject, link.object
            has_parallel = self._index.db.execute(sql, ends).fetchone()
            parallel = self._view.links_in(self._rows_between([ends])) if has_parallel else []
            same = (other for other in parallel if fact_key(other) == key)
            self._statements[key] = list(filter(self._is_wanted, same))
        return sorted({link, *self._statements[key]})

    def _load(self, rows: Sequence[int]) -> list[Link]:
        links = self.wanted(self._view.links_in(rows)) if rows else []
        return sorted(links, key=self._recency, reverse=True)

    def wanted(self, links: Iterable[Link]) -> list[Link]:
        """The links that pass the filter. A dispute of one statement of a fact excludes all."""
        found = list(filter(self._is_wanted, links))
        if not (found and self._filter.undisputed_by):
            return found
        facts = {same.id.hex(): fact_key(link) for link in found for same in self.statements(link)}
        disputed = {
            facts[mark.target]
            for mark in self._view.marks(list(facts), self.now_ms, 1)
            if mark.kind == MarkKind.DISPUTE and mark.origin.org == self._filter.undisputed_by
        }
        return [link for link in found if fact_key(link) not in disputed]

    def _is_wanted(self, link: Link) -> bool:
        authors = self._filter.authors
        return (
            self._first_hlc <= link.hlc <= self._last_hlc
            and (link.origin.org, link.origin.namespace) in self._numbers
            and (not authors or link.origin.author in authors)
        )

    def holds(self, link: Link) -> bool:
        is_dated = self._view.scope.valid_at_ms is not None
        return is_dated or link.valid_from_ms <= self.now_ms < link.valid_until_ms

    def _recency(self, link: Link) -> tuple[bool, Link]:
        return self.holds(link), link


def _last_hlc(at_ms: int | None) -> int:
    """The last stamp of a millisecond, within the range of SQLite's integers."""
    largest = 2**63 - 1
    return largest if at_ms is None else min(max(at_ms, -1) << 16 | 0xFFFF, largest)


def _is_shown(expired_hlc: str, has_hidden: bool) -> str:
    """The condition that a statement is neither past its retention period nor hidden."""
    hidden = " AND +id NOT IN hidden_ids AND +row NOT IN hidden_rows" if has_hidden else ""
    return f"+hlc > {expired_hlc}{hidden}"


@cache
def _names_sql(has_hidden: bool) -> str:
    """For each (term, lane, expired stamp) in a list: the shortest names that are still in use."""
    expired_hlc = "json_extract(j.value, '$[2]')"
    is_shown = _is_shown(expired_hlc, has_hidden)
    uses = [
        f"EXISTS (SELECT 1 FROM links WHERE {end} = t.name AND lane = t.lane AND {is_shown})"
        for end in _ENDS
    ]
    uses.append(
        f"""EXISTS (SELECT 1 FROM names
            WHERE name = t.name AND {LANE_NUMBER_SQL} = t.lane AND {is_shown})"""
    )
    if not has_hidden:
        uses.insert(0, f"first_hlc > {expired_hlc}")
    return f"""SELECT (SELECT json_group_array(name) FROM (
            SELECT name FROM terms t
            WHERE key = json_extract(j.value, '$[0]') AND lane = json_extract(j.value, '$[1]')
            AND first_hlc <= ? AND ({" OR ".join(uses)})
            ORDER BY word_count, name LIMIT {NAMES_PER_TERM}))
        FROM json_each(?) j"""


@cache
def _relations_sql(has_hidden: bool) -> str:
    """For each lane in an object that maps it to its expired stamp: the relations at both ends."""
    columns = ", ".join(_relations_at(end, has_hidden) for end in _ENDS)
    return f"SELECT {columns} FROM json_each(:lanes) j"


def _relations_at(end: End, has_hidden: bool) -> str:
    """A skip scan over the relations of a name in one lane."""
    links = f"""FROM links INDEXED BY groups_by_{end} WHERE {end} = :name
        AND lane = CAST(j.key AS INTEGER) AND {_is_shown("j.value", has_hidden)}"""
    least = f"SELECT min(relation) {links} AND relation"
    # The test spares a lane without such links the temporary table of a recursive query.
    return f"""CASE WHEN EXISTS (SELECT 1 {links}) THEN (WITH RECURSIVE found(text) AS (
        SELECT ({least} >= :start)
        UNION ALL SELECT ({least} > text) FROM found WHERE text IS NOT NULL LIMIT :count)
        SELECT json_group_array(text) FROM found WHERE text IS NOT NULL) ELSE '[]' END"""


@cache
def _rows_sql(end: End, has_hidden: bool) -> str:
    ranges = (
        f"""ends_at = {OPEN_END} AND hlc BETWEEN :first AND :last
            ORDER BY hlc DESC, fingerprint DESC""",
        f"ends_at > :at AND ends_at < {OPEN_END} ORDER BY ends_at, hlc, fingerprint",
        "ends_at <= :at ORDER BY ends_at DESC, hlc DESC, fingerprint DESC",
    )
    return "SELECT " + ", ".join(
        f"""(SELECT json_group_array(row) FROM (SELECT row FROM links INDEXED BY groups_by_{end}
            WHERE {end} = :name AND lane = :lane AND relation = :relation
            AND {_is_shown(":expired", has_hidden)} AND {condition} LIMIT :count))"""
        for condition in ranges
    )


_TERM_SCAN_SQL: Final = """
    SELECT json_group_array(lane), json_group_array(name), json_group_array(first_hlc)
    FROM (SELECT lane, name, first_hlc FROM terms WHERE key = :wanted
        ORDER BY lane, word_count, name LIMIT :count)"""
_LINK_SCAN_SQL: Final = """
    SELECT json_group_array(lane), json_group_array(relation), json_group_array(side),
        json_group_array(hlc)
    FROM (SELECT lane, relation, 'subject' AS side, hlc FROM links INDEXED BY groups_by_subject
        WHERE subject = :wanted
        UNION ALL SELECT lane, relation, 'object', hlc FROM links INDEXED BY groups_by_object
        WHERE object = :wanted LIMIT :count)"""
_FEW_LANES_SQL: Final = """SELECT value FROM json_each(:lanes)
    WHERE EXISTS (SELECT 1 FROM links WHERE subject = :name AND lane = value)
    OR EXISTS (SELECT 1 FROM links WHERE object = :name AND lane = value)"""
_LANES_SQL: Final = " UNION ".join(
    f"SELECT * FROM ({skip_scan('links', end, 'lane')} SELECT number FROM lanes)" for end in _ENDS
)
