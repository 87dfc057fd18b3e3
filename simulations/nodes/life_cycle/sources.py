"""The step `sync`: a table changes, and `hive import --source NAME --sync` follows it.

Its rows are memories like any other, so later steps update, dispute and erase them. A sync must
not bring back an erased row, and must leave the other memories of its namespace alone. A new row
about an erased subject must stay out. Every other row must arrive, although all share words.

A sync batches its edits only if it has several. So the table also has *stock* rows, and a second
file has links. With `change=edit`, `change=drop` and the last sync of a run, two stock rows change,
two end, and two links end. Most of those syncs are killed just before or after a batch, and then
run again. With `amid`, the node has that fault during the first batch, and a later sync finishes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import Any, Final

import trio

from hive.client.client import Client
from hive.errors import HiveError
from hive.importers.earlier import Marks, marks_file
from hive.importers.files import read_all
from hive.importers.links import LinkFile
from hive.importers.model import Document, Report
from hive.importers.rows.planning import Reason
from hive.importers.scope import Scope
from hive.importers.writing import Importer
from hive.store.import_history import named_location

from ..copies import Copies
from ..deployments.faults import striking
from ..deployments.setup import APP_AGENT
from ..reference.model import Model
from ..script import Step
from ..session import Session
from ..world_link import WorldLink
from .clients import Clients
from .reads import Reader

BATCH_OPERATIONS: Final = ("import_updates", "import_invalidations")
FIRST_STOCK_NUMBER: Final = 100_000
"""Stock rows and links take their ids and texts from here on, beyond the number of any step."""
KILL_POINT_COUNT: Final = 8
"""A sync has three batches, so six points before or after one. The other two draws kill nothing."""


@dataclass(slots=True)
class _Source:
    history: Copies
    rows: dict[int, str] = field(default_factory=dict)
    """The texts in the file, by id."""
    stock: dict[int, str] = field(default_factory=dict)
    """Its further rows."""
    links: dict[int, str] = field(default_factory=dict)
    """The subjects in the file of links."""
    ids: dict[str, int] = field(default_factory=dict)
    """The id of every text that the files have had."""
    with_subject: set[int] = field(default_factory=set)
    """The ids that the last sync withheld for naming an erased subject."""
    has_lost_history: bool = False
    """A sync has run without a part of the history, because of a lost or reverted disk."""
    reverted: set[str] = field(default_factory=set)
    """The nodes that have lost their disks since the nodes last settled."""

    @property
    def texts(self) -> list[str]:
        return [*self.rows.values(), *self.stock.values(), *self.links.values()]


class _Killed(BaseException):
    """Ends the importer as SIGKILL would: no handler of errors sees it."""


class _KilledLink(WorldLink):
    """Kills the importer at a point: 0 is before its first batch, 1 before the reply, and so on."""

    def __init__(self, session: Session, node: str, point: int) -> None:
        super().__init__(session, node)
        self._points_left = point

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        self._pass_point(verb)
        result = super().call(verb, arguments)
        self._pass_point(verb)
        return result

    def _pass_point(self, verb: str) -> None:
        self._points_left -= verb in BATCH_OPERATIONS
        if self._points_left < 0:
            raise _Killed


class _StruckLink(WorldLink):
    """Gives the node the step's fault during the first batch."""

    def __init__(self, session: Session, node: str, step: Step) -> None:
        super().__init__(session, node)
        self._fault = striking(session, node, step.options["amid"], step.number % 4)
        self._has_struck = False

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        if self._has_struck or verb not in BATCH_OPERATIONS:
            return super().call(verb, arguments)
        self._has_struck = True
        self._report.operations.add(verb)
        result = trio.from_thread.run(self._call_amid_fault, verb, arguments)
        if isinstance(result, HiveError):
            raise result
        return result

    async def _call_amid_fault(
        self, verb: str, arguments: Mapping[str, Any]
    ) -> dict[str, Any] | HiveError:
        """Returns an error, because raising it would cancel the node's restart."""
        async with self._fault:
            try:
                return await self._machine.call(verb, None, arguments)
            except HiveError as error:
                return error


class Sources:
    def __init__(self, session: Session, clients: Clients) -> None:
        self._clients = clients
        self._session = session
        self._observer = session.observer
        self._sources: dict[str, _Source] = {}
        """By namespace."""
        self._subjects: set[str] = set()
        """Those that any node was asked to erase."""
        self._kept_out: dict[tuple[str, str], set[str]] = defaultdict(set)
        """By node and namespace, the subjects whose entries that node has erased there."""
        self._numbers = count(FIRST_STOCK_NUMBER)
        self._kills = session.world.stream("killed syncs")

    def _importers(self, namespace: str) -> list[str]:
        """Only the issuers share an import history."""
        deployment = self._session.deployment
        return [node for node in deployment.issuers if deployment.may_write(node, namespace)]

    def note_lost_disk(self, node: str) -> None:
        self._kept_out.clear()  # in a pool, that disk may have had the only digest
        for source in self._sources.values():
            source.history.note_lost_disk(node)
            source.reverted.add(node)

    async def note_settled(self) -> None:
        for source in self._sources.values():
            await source.history.note_settled()
            source.reverted.clear()

    async def erase_subject(self, step: Step) -> str:
        subject = step.options["about"]
        self._subjects.add(subject)
        selected = self._observer.model(step.node).concerning(subject)
        outcome = await self._clients.run(step)
        if outcome == "done" and self._session.is_calm:
            for write in selected:
                self._kept_out[step.node, write.namespace].add(subject)
        return outcome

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
        if change in ("edit", "drop") or not source.stock:
            self._turn_over(source)
        outcome = await self._sync(node, step.namespace, step)
        for write in self._observer.writes.values():
            if write.text == step.text:
                session.ids.setdefault(step.number, write.id)
        if change == "erase" and step.number in session.ids:
            await self._clients.run(Step(step.number, node, "forget", {"of": str(step.number)}))
        return outcome

    async def sync_all(self) -> None:
        """The nightly import. Call it on settled nodes."""
        for namespace, source in self._sources.items():
            self._turn_over(source, adds=False)
            await self._sync(self._importers(namespace)[-1], namespace)

    def _turn_over(self, source: _Source, *, adds: bool = True) -> None:
        """Ends two of the four stock rows and changes the others. Ends two of the three links."""
        for rows, size in ((source.stock, 4), (source.links, 3)):
            for id in sorted(rows)[:2]:
                del rows[id]
            changed = list(rows) if rows is source.stock else []
            added = [next(self._numbers) for _ in range(size - len(rows) if adds else 0)]
            for id in (*changed, *added):
                rows[id] = Step(next(self._numbers), "", "sync").text
                source.ids[rows[id]] = id

    async def _sync(self, node: str, namespace: str, step: Step | None = None) -> str:
        session = self._session
        source = self._sources[namespace]
        before = self._observer.model(node)
        policy = session.policies.of(namespace)
        is_allowed = policy is not None and not (policy.approval or policy.denies_supersede)
        is_allowed &= not before.is_retired(namespace)
        source.has_lost_history |= source.history.has_losses or (
            node in source.reverted and not source.history.reaches_all(node)
        )
        # Standbys that import while apart can list a row twice, until their next sync.
        is_exact = is_allowed and source.history.has_all(node) and not source.has_lost_history
        source.history.note_change(session.report.call_count, node)
        known = set(self._observer.writes)
        try:
            await self._import_with_faults(node, namespace, step)
        except HiveError:
            if session.is_calm and is_allowed:
                raise
            session.undecided.update(source.texts)
            return "unavailable"
        session.touch((write for write in before.readable if write.is_under(namespace)), "sync")
        self._check(node, source, before, known)
        if is_exact:
            self._check_rows(node, source)
            self._check_subjects(node, namespace, known)
        await Reader(session, node).check_listing()
        return "done"

    async def _import_with_faults(self, node: str, namespace: str, step: Step | None) -> None:
        session = self._session
        link: WorldLink = _KilledLink(session, node, self._kills.below(KILL_POINT_COUNT))
        if step and "amid" in step.options:
            link = _StruckLink(session, node, step)
        try:
            await trio.to_thread.run_sync(self._import_files, link, node, namespace)
        except _Killed:
            session.report.counts["syncs killed"] += 1
            link = WorldLink(session, node)
            await trio.to_thread.run_sync(self._import_files, link, node, namespace)

    def _import_files(self, link: WorldLink, node: str, namespace: str) -> None:
        """`hive import` of the table, and `hive kg import` of the links."""
        home = self._session.world.machines[node].home.path
        source = self._sources[namespace]
        file = home.with_name("customers.csv")
        rows = source.rows | source.stock
        file.write_text("id,text\n" + "".join(f"{id},{text}\n" for id, text in rows.items()))
        (table,), _ = read_all({file: file.name})
        table.path = Path("/exports", file.name)  # a replay needs the same digest of the path
        report = self._import(link, home, namespace, table, "crm")
        reasons = dict(zip(report.withheld, report.withheld_reasons, strict=True))
        source.with_subject = {
            id
            for line, id in enumerate(rows, 2)
            if reasons.get(f"{file.name}:{line}") == Reason.SUBJECT
        }

        lines = ["subject,relation,object", *(f"{x},likes,note" for x in source.links.values())]
        reader = LinkFile("likes.csv", "\n".join(lines).encode())
        links = reader.document(Path("/exports/likes.csv"), "likes.csv")
        self._import(link, home, namespace, links, "likes")

    def _import(
        self, link: WorldLink, home: Path, namespace: str, document: Document, name: str
    ) -> Report:
        location = named_location(name)
        document.named_location = location
        with Marks(marks_file(home)) as marks:
            return Importer(
                Client(link),
                marks,
                [document],
                namespace=namespace,
                agent=APP_AGENT,
                sync=True,
                scope=Scope(location, [location], has_only_links=bool(document.links)),
            ).run()

    def _check(self, node: str, source: _Source, before: Model, known: set[str]) -> None:
        expect = self._session.expect
        writes = self._observer.writes
        author = self._observer.author(node, APP_AGENT)
        own = [write for write in writes.values() if write.author == author]
        made = [write for write in own if write.id not in known and not write.origins]
        self._session.touch(made, "sync")
        named = (source.rows.get(id) or source.stock[id] for id in sorted(source.with_subject))
        bystanders = [text for text in named if self._subjects.isdisjoint(text.split())]
        expect("P8", node, "rows withheld for a subject that they do not name", bystanders, [])
        if not source.has_lost_history:
            erased = {write.text for write in before.forgotten} - before.kept_texts()
            revived = sorted(write.text for write in made if write.text in erased & {*source.ids})
            expect("P11", node, "erased rows that a sync brought back", revived, [])
        targets = [writes[id] for write in made for id in write.targets if id in writes]
        firsts = [writes.get(target.first, target) for target in targets]
        strangers = [write.id for write in firsts if write.kind == "version" and write not in own]
        expect("P17", node, "other memories that a sync changed", strangers, [])

    def _check_subjects(self, node: str, namespace: str, known: set[str]) -> None:
        author = self._observer.author(node, APP_AGENT)
        made = (write for write in self._observer.writes.values() if write.id not in known)
        new = (x.text for x in made if x.author == author and not (x.targets or x.origins))
        subjects = self._kept_out[node, namespace]
        returned = sorted(text for text in new if not subjects.isdisjoint(text.split()))
        self._session.expect("P11", node, "erased subjects that a sync brought back", returned, [])

    def _check_rows(self, node: str, source: _Source) -> None:
        """The rows that nobody else has changed are current exactly as the files have them.

        A row may stay out if a restore lost it during its forget. The node then has the digests of
        the forget and no readable version, exactly as if the forget had been carried out.
        """
        writes = self._observer.writes
        author = self._observer.author(node, APP_AGENT)
        named = (id for write in writes.values() if write.author != author for id in write.targets)
        changed = {source.ids.get(writes[id].text) for id in named if id in writes}
        changed |= source.with_subject
        model = self._observer.model(node)
        lost = (write for write in self._clients.asked_to_erase(node) if not model.find(write.id))
        changed |= {source.ids.get(write.text) for write in lost}
        untouched = {text for text, id in source.ids.items() if id not in changed}
        current = [write.text for write in model.listed() if model.state(write) == "current"]
        current += [link.text for link in model.links()]
        found = sorted(text for text in current if text in untouched)
        expected = sorted(untouched.intersection(source.texts))
        self._session.expect("P8", node, "rows after a sync", found, expected)
