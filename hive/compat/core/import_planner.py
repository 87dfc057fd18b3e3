"""The planner of release 0.2, which both identified texts and planned their writes."""

from __future__ import annotations

from dataclasses import dataclass, field

from hive.importers.earlier.matching import Matcher
from hive.importers.marks import Manifest
from hive.importers.model import Document, Item
from hive.importers.stored import Stored


@dataclass(slots=True)
class Plan:
    document: Document
    manifest: Manifest
    added: list[Item] = field(default_factory=list)
    updated: list[tuple[Stored, Item]] = field(default_factory=list)
    removed: list[Stored] = field(default_factory=list)
    known: dict[Item, Stored] = field(default_factory=dict)
    forgotten: list[Item] = field(default_factory=list)


class Planner(Matcher):
    def plan(self, document: Document, *, again: bool, keep_old: bool) -> Plan:
        match = self.match(document, again=again, keep_old=keep_old)
        return Plan(
            document,
            match.manifest,
            added=[item for item in match.new if item not in match.predecessors],
            updated=[(old, item) for item, old in match.predecessors.items()],
            removed=match.deleted,
            known=match.equal,
            forgotten=match.erased,
        )
