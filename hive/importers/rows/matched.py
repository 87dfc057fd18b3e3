"""Passes texts that `matching` has identified to the planner, as rows and records."""

from __future__ import annotations

from collections.abc import Container, Iterable
from dataclasses import field
from typing import cast

from hive.importers.marks import Manifest
from hive.importers.matching import Match, Stored
from hive.importers.model import Document, Item
from hive.importers.rows.planning import Action, Event, Record, Row, State, plan_rows
from hive.lazy_dataclass import dataclass


@dataclass(slots=True)
class Plan:
    """A `RowPlan` with the items and stored versions that its rows and records stand for."""

    document: Document
    manifest: Manifest
    added: list[Item] = field(default_factory=list)
    updated: list[tuple[Stored, Item]] = field(default_factory=list)
    removed: list[Stored] = field(default_factory=list)
    known: dict[Item, Stored] = field(default_factory=dict)
    forgotten: list[Item] = field(default_factory=list)
    keys: dict[Item, str] = field(default_factory=dict)
    """Each item's key in the manifest."""
    outdated: list[Stored] = field(default_factory=list)
    """What stays current, although the file no longer has it."""


def plan_of(match: Match, erased: Container[Item] = (), *, sync: bool = False) -> Plan:
    """`erased` has the texts that stay out because of other sources."""
    items = (*match.equal, *match.erased, *match.new)
    rows = {item: Row(str(number), str(number), "", item) for number, item in enumerate(items)}
    versions: dict[Record, Stored] = {}
    for item, old in match.equal.items():
        versions[_record(rows[item].identity, rows[item].content)] = old
    for item, old in match.predecessors.items():
        versions[_record(rows[item].identity, old.id)] = old
    for old in (*match.deleted, *match.missing):
        versions[_record(old.id, old.id)] = old
    left_out = (*match.erased, *(item for item in match.new if item in erased))
    plan = plan_rows(
        rows.values(), list(versions), {rows[item].identity for item in left_out}, sync=sync
    )
    outdated = [versions[record] for record in plan.outdated]
    ending = {old.id for old in (outdated if sync else match.deleted)}
    return Plan(
        match.document,
        match.manifest,
        added=_items(plan.added),
        updated=[(versions[record], cast("Item", row.value)) for row, record in plan.updated],
        removed=[old for old in outdated if old.id in ending],
        known={cast("Item", row.value): versions[record] for row, record in plan.known},
        forgotten=_items(plan.forgotten),
        keys=match.keys,
        outdated=[old for old in outdated if old.id not in ending],
    )


def _record(identity: str, content: str) -> Record:
    return Record(State.CURRENT, Event(Action.STORED, identity, identity, content, ""), ())


def _items(steps: Iterable[tuple[Row, Record | None]]) -> list[Item]:
    return [cast("Item", row.value) for row, _ in steps]
