"""The planner of release 0.2, which both identified texts and planned their writes."""

from __future__ import annotations

from hive.importers.matching import Matcher
from hive.importers.model import Document
from hive.importers.rows.matched import Plan, plan_of


class Planner(Matcher):
    def plan(self, document: Document, *, again: bool, keep_old: bool) -> Plan:
        return plan_of(self.match(document, again=again, keep_old=keep_old))
