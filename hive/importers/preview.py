"""What an import is going to do: counts, examples, and whether it needs a confirmation."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from hive.graph.model import Fact, format_time
from hive.importers.model import Caller, Document, Item, Report
from hive.importers.rows.changes import Change, Changes
from hive.importers.rows.history import History
from hive.importers.rows.matched import Plan
from hive.importers.rows.planning import Record

EXAMPLE_COUNT: Final = 5
EXAMPLE_LENGTH_MAX: Final = 160


class Preview:
    def __init__(
        self,
        client: Caller,
        history: History,
        changes: Changes,
        plans: Sequence[Plan],
        documents: Sequence[Document],
    ) -> None:
        self._client = client
        self._history = history
        self._changes = changes
        self._plans = plans
        self._documents = documents

    def new_values(self) -> Iterator[tuple[Document, Item | Fact]]:
        for plan in self._plans:
            items = (*plan.added, *(new for _, new in plan.updated))
            yield from ((plan.document, item) for item in items)
        for change in self._changes.all:
            yield from ((change.document, row.value) for row in change.new_rows)
        yield from self.unplanned_links()

    def unplanned_links(self) -> Iterator[tuple[Document, Fact]]:
        """All links, if the node is too old to say which of them it has."""
        for document in self._documents if self._history.unsupported else ():
            yield from ((document, fact) for fact in document.links)

    def counts(self) -> Report:
        """Without entities and the links between memories."""
        report = Report(links=sum(1 for _ in self.unplanned_links()))
        for plan in self._plans:
            report.imported += len(plan.added) + len(plan.updated)
            report.updated += len(plan.updated)
            report.removed += len(plan.removed)
            report.forgotten += len(plan.forgotten)
            report.outdated += len(plan.outdated)
        for change in self._changes.all:
            rows = change.plan
            report.outdated += len(rows.outdated)
            if change.source.kind.has_links:
                report.links += len(rows.added) + len(rows.updated)
                report.links_updated += len(change.replaced)
                report.links_ended += len(change.ended)
                report.links_forgotten += len(rows.forgotten)
            else:
                report.imported += len(rows.added) + len(rows.updated)
                report.updated += len(rows.updated)
                report.removed += len(change.ended) + len(change.conflicts)
                report.forgotten += len(rows.forgotten)
        left_out: Counter[str] = Counter()
        for document in self._documents:
            left_out.update(document.left_out)
        report.left_out = dict(left_out)
        report.known = sum(len(document.items) for document in self._documents) - report.imported
        return report

    def doubt(self) -> str:
        """Why a sync looks like an accident; empty if it does not."""
        parts = [(x.document, len(x.removed), len(x.known) + len(x.updated)) for x in self._plans]
        parts += [
            (change.document, len(change.ended), len(change.plan.known) + len(change.plan.updated))
            for change in self._changes.all
        ]
        for document, ended, _ in parts:
            if ended and document.name and not (document.items or document.links):
                return f"{document.path} is empty, so its {ended:,} entries would end"
        ended = sum(part[1] for part in parts)
        kept = sum(part[2] for part in parts)
        if ended > kept:
            return f"{ended:,} of the source's {ended + kept:,} entries would end"
        if not any(document.items or document.links for document in self._documents):
            return "the source is empty"
        return ""

    def examples(self) -> dict[str, list[str]]:
        """A few of what is to `add`, `update` and `end`, and of what is `outdated`."""
        found: dict[str, list[str]] = defaultdict(list)

        def room(kind: str) -> slice:
            return slice(EXAMPLE_COUNT - len(found[kind]))

        for plan in self._plans:
            found["add"] += map(_shown, plan.added[room("add")])
            for old, new in plan.updated[room("update")]:
                found["update"].append(f"{_shown(old.item)} -> {_shown(new)}")
            for kind, versions in (("end", plan.removed), ("outdated", plan.outdated)):
                found[kind] += [_shown(old.item) for old in versions[room(kind)]]
        for change in self._changes.all:
            found["add"] += [_shown(row.value) for row, _ in change.plan.added[room("add")]]
            for row, record in change.plan.updated[room("update")]:
                found["update"].append(f"{self._stored(change, record)} -> {_shown(row.value)}")
            for kind, records in (("end", change.ended), ("outdated", change.plan.outdated)):
                found[kind] += [self._stored(change, record) for record in records[room(kind)]]
            for conflict in change.conflicts[room("end")]:
                found["end"].append(f"the concurrent version {conflict.id[:12]}")
        return {kind: examples for kind, examples in found.items() if examples}

    def _stored(self, change: Change, record: Record) -> str:
        id = self._history.current_id(record.last.id)
        if not change.source.kind.has_links:
            return _shown(Item(self._client.call("get", id=id)["text"]))
        link = self._changes.adoption.links_of([record]).get(record)
        return _shown(link.fact) if link else id


def _shown(value: Item | Fact) -> str:
    if isinstance(value, Item):
        text = " ".join(value.text.split())
    else:
        bounds = {
            "from": format_time(value.valid_from_ms),
            "until": format_time(value.valid_until_ms),
        }
        text = " ".join([*value[:3], *(f"{word} {time}" for word, time in bounds.items() if time)])
    return text if len(text) <= EXAMPLE_LENGTH_MAX else f"{text[:EXAMPLE_LENGTH_MAX]}…"
