"""The step `sync`: a table changes, and `hive import --source NAME --sync` follows it.

Its rows are memories like any other, so later steps update, dispute and erase them. A sync must
not bring back an erased row, and must leave the other memories of its namespace alone.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

import trio

from hive.client.client import Client
from hive.errors import HiveError
from hive.importers.files import read_all
from hive.importers.marks import Marks, marks_file
from hive.importers.model import named_location
from hive.importers.scope import Scope
from hive.importers.writing import Importer

from ..copies import Copies
from ..deployments.setup import APP_AGENT
from ..reference.model import Model
from ..script import Step
from ..session import Session
from ..world_link import WorldLink
from .clients import Clients
from .reads import Reader


@dataclass(slots=True)
class _Source:
    history: Copies
    rows: dict[int, str] = field(default_factory=dict)
    """The texts in the file, by id."""
    ids: dict[str, int] = field(default_factory=dict)
    """The id of every text that the file has had."""
    has_lost_history: bool = False
    """A sync has run without a part of the history, because of a lost or reverted disk."""
    reverted: set[str] = field(default_factory=set)
    """The nodes that have lost their disks since the nodes last settled."""


class Sources:
    def __init__(self, session: Session, clients: Clients) -> None:
        self._clients = clients
        self._session = session
        self._observer = session.observer
        self._sources: dict[str, _Source] = {}
        """By namespace."""

    def _importers(self, namespace: str) -> list[str]:
        """Only the issuers share an import history."""
        deployment = self._session.deployment
        return [node for node in deployment.issuers if deployment.may_write(node, namespace)]

    def note_lost_disk(self, node: str) -> None:
        for source in self._sources.values():
            source.history.note_lost_disk(node)
            source.reverted.add(node)

    async def note_settled(self) -> None:
        for source in self._sources.values():
            await source.history.note_settled()
            source.reverted.clear()

    async def run(self, step: Step) -> str:
        """Adds a row. `change` instead edits one, also drops one, or erases the new one in hive."""
        session = self._session
        nodes = [node for node in self._importers(step.namespace) if session.is_serving(node)]
        if not nodes:
            return "skipped"
        history = Copies(session, self._importers(step.namespace))
        source = self._sources.setdefault(step.namespace, _Source(history))
        node = step.node if step.node in nodes else nodes[0]
        change = step.options.get("change")
        id = max(source.rows) if change == "edit" and source.rows else step.number
        if change == "drop" and source.rows:
            del source.rows[min(source.rows)]
        source.rows[id] = step.text
        source.ids[step.text] = id
        outcome = await self._sync(node, step.namespace)
        for write in self._observer.writes.values():
            if write.text == step.text:
                session.ids.setdefault(step.number, write.id)
        if change == "erase" and step.number in session.ids:
            await self._clients.run(Step(step.number, node, "forget", {"of": str(step.number)}))
        return outcome

    async def sync_all(self) -> None:
        """The nightly import. Call it on settled nodes."""
        for namespace in self._sources:
            await self._sync(self._importers(namespace)[-1], namespace)

    async def _sync(self, node: str, namespace: str) -> str:
        session = self._session
        source = self._sources[namespace]
        before = self._observer.model(node)
        policy = session.policies.of(namespace)
        is_allowed = policy is not None and not (policy.approval or policy.denies_supersede)
        is_allowed &= not before.is_retired(namespace)
        must_succeed = session.is_calm and is_allowed
        source.has_lost_history |= source.history.has_losses or (
            node in source.reverted and not source.history.reaches_all(node)
        )
        # Standbys that import while apart can list a row twice, until their next sync.
        is_exact = is_allowed and source.history.has_all(node) and not source.has_lost_history
        source.history.note_change(session.report.call_count, node)
        known = set(self._observer.writes)
        try:
            await trio.to_thread.run_sync(self._import, node, namespace)
        except HiveError:
            if must_succeed:
                raise
            session.undecided.update(source.rows.values())
            return "unavailable"
        session.touch((write for write in before.readable if write.is_under(namespace)), "sync")
        self._check(node, source, before, known)
        if is_exact:
            self._check_rows(node, source)
        await Reader(session, node).check_listing()
        return "done"

    def _import(self, node: str, namespace: str) -> None:
        home = self._session.world.machines[node].home.path
        file = home.with_name("customers.csv")
        rows = self._sources[namespace].rows
        file.write_text("id,text\n" + "".join(f"{id},{text}\n" for id, text in rows.items()))
        (document,), _ = read_all({file: file.name})
        document.path = Path("/exports", file.name)  # a replay needs the same digest of the path
        location = named_location("crm")
        document.named_location = location
        with Marks(marks_file(home)) as marks:
            Importer(
                Client(WorldLink(self._session, node)),
                marks,
                [document],
                namespace=namespace,
                agent=APP_AGENT,
                sync=True,
                scope=Scope(location, [location]),
            ).run()

    def _check(self, node: str, source: _Source, before: Model, known: set[str]) -> None:
        expect = self._session.expect
        writes = self._observer.writes
        author = self._observer.author(node, APP_AGENT)
        own = [write for write in writes.values() if write.author == author]
        made = [write for write in own if write.id not in known and not write.origins]
        self._session.touch(made, "sync")
        if not source.has_lost_history:
            erased = {write.text for write in before.forgotten} - before.kept_texts()
            revived = sorted(write.text for write in made if write.text in erased & {*source.ids})
            expect("P11", node, "erased rows that a sync brought back", revived, [])
        targets = [writes[id] for write in made for id in write.targets if id in writes]
        firsts = [writes.get(target.first, target) for target in targets]
        strangers = [write.id for write in firsts if write.kind == "version" and write not in own]
        expect("P17", node, "other memories that a sync changed", strangers, [])

    def _check_rows(self, node: str, source: _Source) -> None:
        """The rows that nobody else has changed are current exactly as the file has them."""
        writes = self._observer.writes
        author = self._observer.author(node, APP_AGENT)
        named = (id for write in writes.values() if write.author != author for id in write.targets)
        changed = {source.ids.get(writes[id].text) for id in named if id in writes}
        untouched = {text for text, id in source.ids.items() if id not in changed}
        model = self._observer.model(node)
        current = [write.text for write in model.listed() if model.state(write) == "current"]
        found = sorted(text for text in current if text in untouched)
        expected = sorted(untouched.intersection(source.rows.values()))
        self._session.expect("P8", node, "rows after a sync", found, expected)
