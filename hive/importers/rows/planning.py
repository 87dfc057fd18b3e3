"""Compares the rows of a file with the records of its source. Pure, and alike for texts and links.

A *record* is one memory with its versions, or one link. The history has an `Event` for each thing
that an import did to it. The last event whose delta the store knows gives the record's state, so
the events that a restore has lost do not count, and an erased delta makes an erased record.

    record      the file has it   has it changed   lacks it
    none        add               -                -
    current     nothing           update           outdated; a sync ends it
    ended       add to it         add to it        nothing
    expired     withhold          add              nothing
    erased      withhold          withhold         nothing

`erasures` decides which rows are withheld. No row continues an erased record, and no event removes
the marks of an erased version.

Several rows may have one identity. Those are matched by content only, and replace nothing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import field
from enum import Enum, StrEnum, auto
from typing import TYPE_CHECKING, Final, NamedTuple, cast

from hive.lazy_dataclass import dataclass

if TYPE_CHECKING:
    from hive.graph.model import Fact
    from hive.importers.model import Item


NO_MARK: Final = "-"
"""The erasure mark of a text that was withheld for its id. That text itself was not erased."""


class Row(NamedTuple):
    """A memory or link of a file, with three digests."""

    identity: str
    content: str
    erasure_mark: str
    """Of its text or triple. It recognises an erased row in any source."""
    value: Item | Fact
    cells: Mapping[str, object] | None = None
    key: Sequence[str] = ()
    """The columns that gave it its identity."""
    passages: Sequence[str] = ()
    """Set for a paragraph."""

    @property
    def item(self) -> Item:
        """The value of a row that is no link."""
        return cast("Item", self.value)

    @property
    def has_id(self) -> bool:
        return self.identity != self.content


class Action(StrEnum):
    """The values are stored."""

    STORED = "s"
    STORED_AGAIN = "a"
    """Stored on request, although it would have been withheld."""
    BORROWED = "b"
    """An agent had written the same. The import never changes that entry."""
    ENDED = "e"
    RELEASED = "r"
    """The source no longer has it, but an agent or another source does."""
    LEFT_OUT = "x"
    """It was recognised as erased."""


class Event(NamedTuple):
    """`id` is the delta that the action wrote or found, if there is one."""

    action: str
    record: str
    identity: str
    content: str
    erasure_mark: str
    id: str = ""
    sketch: str = ""
    """See `sketches`."""
    name: str = ""
    """The hashed name of the file, as the memory's source has it."""


class Loss(StrEnum):
    FORGOTTEN = auto()
    EXPIRED = auto()
    ABSENT = auto()


class State(Enum):
    CURRENT = auto()
    ENDED = auto()
    RELEASED = auto()
    EXPIRED = auto()
    ERASED = auto()


class Reason(StrEnum):
    """Why a row is withheld. The values are shown to the user."""

    ERASED = "erased"
    EXPIRED = "expired"
    SAME_ID = "has the id of an erased record"
    SAME_TEXT = "has the text of an erased record"
    WHOLE_TEXT = "has all of an erased memory"
    SUBJECT = "names an erased subject"
    SAME_TRIPLE = "has the subject, relation and object of an erased link"
    LACKS_MEMORY = "links a memory that is missing or withheld"
    SIMILAR = "resembles an erased record"


class Record(NamedTuple):
    state: State
    last: Event
    """The last event that gave it content."""
    erased_marks: tuple[str, ...]
    """Of its versions that must not return."""
    erased_events: tuple[Event, ...] = ()
    """Of the same versions."""
    admitted_marks: tuple[str, ...] = ()
    """Of its versions that were stored on request."""
    admitted_id: str = ""
    """The last of those versions. Its admission covers only what was erased before it."""

    @property
    def has_erasure(self) -> bool:
        return self.state is State.ERASED or bool(self.erased_marks)

    def event(self, action: Action, id: str = "") -> Event:
        return self.last._replace(action=action, id=id)


def key_part(identity: str) -> str:
    """What the pieces of a long row share, and what stays when its key column is renamed."""
    return identity.partition("/")[0]


def erased_keys(records: Iterable[Record]) -> set[str]:
    return {key_part(record.last.identity) for record in records if record.state is State.ERASED}


def join_records(events: Iterable[Event]) -> list[Event]:
    """Gives one record to a memory that two standbys have each adopted."""
    by_version: dict[tuple[str, str], str] = {}
    names: dict[str, str] = {}
    joined = []
    for event in events:
        name = event.record
        if event.id:
            name = by_version.setdefault((event.id, event.content), names.get(name, name))
        name = names.setdefault(event.record, name)
        joined.append(event if name == event.record else event._replace(record=name))
    return joined


def records_of(events: Iterable[Event], losses: Mapping[str, Loss]) -> list[Record]:
    """The state after `events`, oldest first. `losses` has the ids that are not readable."""
    records: dict[str, Record] = {}
    for event in events:
        loss = losses.get(event.id)
        before = records.get(event.record)
        if event.action in (Action.ENDED, Action.RELEASED):
            if before and before.state is State.CURRENT and not loss:
                state = State.ENDED if event.action == Action.ENDED else State.RELEASED
                records[event.record] = before._replace(state=state)
        elif loss is not Loss.ABSENT:
            _, _, marks, erased, admitted, admitted_id = before or Record(State.CURRENT, event, ())
            if event.action == Action.STORED_AGAIN:
                admitted += (event.erasure_mark,)
                admitted_id = event.id
            if loss is Loss.FORGOTTEN:
                marks += (event.erasure_mark,)
                erased += (event,)
            if loss is Loss.FORGOTTEN or event.action == Action.LEFT_OUT:
                state = State.ERASED
            else:
                state = State.EXPIRED if loss else State.CURRENT
            records[event.record] = Record(state, event, marks, erased, admitted, admitted_id)
    return list(records.values())


@dataclass(slots=True)
class RowPlan:
    """Each distinct row is in one of the first four lists, mostly with the record it continues."""

    known: list[tuple[Row, Record]] = field(default_factory=list)
    added: list[tuple[Row, Record | None]] = field(default_factory=list)
    updated: list[tuple[Row, Record]] = field(default_factory=list)
    withheld: list[tuple[Row, Reason]] = field(default_factory=list)
    outdated: list[Record] = field(default_factory=list)


def plan_rows(
    rows: Iterable[Row],
    records: Sequence[Record],
    withheld: Mapping[str, Reason],
    *,
    admitted: Container[str],
    keep_old: bool,
    sync: bool,
) -> RowPlan:
    """`withheld` and `admitted` have contents. An admitted row never replaces another content."""
    plan = RowPlan()
    distinct = list({row[:2]: row for row in rows}.values())
    changed, unmatched = _match_content(plan, distinct, records)
    row_counts = dict.fromkeys((row.identity for row in changed), 0)
    for row in distinct:
        if row.identity in row_counts:
            row_counts[row.identity] += 1
    for row in changed:
        candidates = unmatched[row.identity]
        is_unique = row_counts[row.identity] == 1
        current = [record for record in candidates if record.state is State.CURRENT]
        is_admitted = row.content in admitted
        may_replace = is_unique and not is_admitted
        if row.content in withheld and not is_admitted:
            plan.withheld.append((row, withheld[row.content]))
        elif may_replace and current and (sync or len(current) == 1) and not keep_old:
            candidates.remove(current[-1])
            plan.updated.append((row, current[-1]))
        else:
            plan.added.append((row, _take_former(candidates, row, may_replace)))
    remaining = (record for candidates in unmatched.values() for record in candidates)
    plan.outdated = [record for record in remaining if record.state is State.CURRENT]
    return plan


def _match_content(
    plan: RowPlan, rows: Sequence[Row], records: Sequence[Record]
) -> tuple[list[Row], dict[str, list[Record]]]:
    """Fills `plan.known`. Returns the other rows, and the other records by identity.

    The content includes the identifying cells, so equal content is the same record even after the
    user has named another key.
    """
    current = {record.last.content: record for record in records if record.state is State.CURRENT}
    changed = []
    for row in rows:
        if record := current.pop(row.content, None):
            plan.known.append((row, record))
        else:
            changed.append(row)
    matched = {record.last.record for _, record in plan.known}
    unmatched: dict[str, list[Record]] = defaultdict(list)
    for record in records:
        if record.last.record not in matched:
            unmatched[record.last.identity].append(record)
    return changed, unmatched


def _take_former(candidates: list[Record], row: Row, may_replace: bool) -> Record | None:
    """The record that a returning row continues. One that was only left out has no memory yet."""
    for record in reversed(candidates):
        is_equal = record.last.content == row.content
        if record.state is State.ERASED:
            is_former = is_equal and record.last.action == Action.LEFT_OUT
        elif record.state is State.EXPIRED:
            is_former = is_equal
        else:
            is_former = record.state is not State.CURRENT and (is_equal or may_replace)
        if is_former:
            candidates.remove(record)
            return record
    return None
