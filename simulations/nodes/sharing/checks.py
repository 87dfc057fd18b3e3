"""Compares what hosts read, and what the disks hold, with the model of sharing."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from hive.api.erasure.certificates import verify_certificate
from hive.errors import NotFound

from ..life_cycle.proofs import markers_in, markers_on_disk
from ..life_cycle.reads import PAGE_COUNT
from ..session import Session
from .hosts import Host
from .model import PERSONAL, PRIVATE, Memory, SharingModel

Row = dict[str, Any]


class Checks:
    def __init__(self, session: Session, model: SharingModel) -> None:
        self._session = session
        self._world = session.world
        self._model = model
        self._expect = session.expect

    def hosts_on(self, node: str) -> Iterator[Host]:
        for project in self._model.projects:
            if project not in self._model.replicas[node].without_rights:
                yield self.host(node, project)

    def host(self, node: str, project: str) -> Host:
        transfer_count = self._model.replicas[node].transfer_counts[project]
        return Host(self._session, node, project, transfer_count)

    async def check_read(self, host: Host, operation: str = "list") -> None:
        """The host gets each of its person's memories once, and others' only while it shares."""
        model = self._model
        replica = model.replicas[host.node]
        rows = await host.read(operation)
        own = model.memories_of(replica.person, host.project, PERSONAL)
        for memory in own:
            found = [row for row in rows if row["text"] in memory.values]
            self._check_memory(host.node, operation, memory, found)
        values = {value for memory in own for value in memory.values}
        shared = set(model.possible_decisions(replica, host.project))
        if host.project in replica.unconfirmed:  # it reads what was shared at its backup
            project = await host.command("project")
            shared.update((project["paused"], *project["uncopied"]))
        elif not self._session.is_calm and any(row["foreign"] for row in rows):
            shared.update((await host.command("project"))["uncopied"])  # a stop may be delayed
        others = (row for row in rows if not (row["foreign"] and row["namespace"] in shared))
        unexpected = [row["text"] for row in others if row["text"] not in values]
        self._expect("L1", host.node, f"{operation} goes beyond the project", unexpected, [])

    async def check_single_versions(self, node: str) -> None:
        """Each shared namespace, read by itself, has at most one version of a partner's memory.

        Call it on settled nodes. An author who has left the namespace no longer corrects it.
        """
        model = self._model
        person = model.replicas[node].person
        for memory in model.memories:
            author = model.machines_of(memory.person)[0]
            namespace = model.certain_share(author, memory.project)
            if namespace and person != memory.person and len(memory.values) > 1:
                page = await self._session.call(node, "list", prefix=namespace, count=PAGE_COUNT)
                found = [row["text"] for row in page["memories"] if row["text"] in memory.values]
                self._expect("L1", node, f"partner's memory once: {namespace}", found, found[:1])

    def _check_memory(self, node: str, operation: str, memory: Memory, rows: list[Row]) -> None:
        replica = self._model.replicas[node]
        now_ms = self._world.now_ms
        texts = [row["text"] for row in rows]
        possible = [] if memory.has_expired(now_ms) else replica.possible_values(memory)
        if not possible:
            self._expect("P11", node, f"erased memory in {operation}", texts, [])
        elif not rows:
            missing = possible[-1:] if replica.must_have(memory, now_ms) else []
            self._expect("P8", node, f"own memory is missing in {operation}", [], missing)
        else:
            expected = texts[:1] if texts[0] in possible else possible[-1:]
            self._expect("L1", node, f"newest value once in {operation}", texts, expected)
            self._check_fields(node, memory, rows[0])
            replica.see(memory, texts[0], rows[0]["id"])

    def _check_fields(self, node: str, memory: Memory, row: Row) -> None:
        found = (row.get("key"), row.get("expires_at_ms", 0))
        expected = (memory.key, memory.expires_at_ms)
        self._expect("L1", node, f"key and expiry: {row['text']}", found, expected)
        reasons = self._model.replicas[node].knowledge(memory).disputes
        if memory.person in self._model.former_members:  # it has erased what others wrote
            reasons = frozenset(text for text in reasons if memory.disputes[text] == memory.person)
        lost = reasons - {dispute["reason"] for dispute in row.get("disputed_by", ())}
        self._expect("L1", node, f"lost disputes: {row['text']}", sorted(lost), [])

    async def check_ids(self, host: Host) -> None:
        """Every id that a memory has had reads its newest value."""
        replica = self._model.replicas[host.node]
        for memory in self._model.memories_of(replica.person, host.project, PERSONAL):
            for id in replica.ids_of(memory):
                try:
                    rows: list[Row] = [await host.call("get", id=id)]
                except NotFound:
                    rows = []
                self._check_memory(host.node, "get", memory, rows)

    async def check_destination(self, host: Host) -> None:
        """A host writes in a shared namespace exactly if its person has decided so."""
        replica = self._model.replicas[host.node]
        if replica.person in self._model.former_members:
            return  # nothing leaves its machine, which `check_disclosure` confirms
        namespace = await host.namespace()
        found = namespace if self._model.audiences[namespace] else PRIVATE
        possible = self._model.possible_decisions(replica, host.project)
        expected = found if found in possible else max(possible)
        self._expect(
            "P15", host.node, f"where a project is shared: {host.project}", found, expected
        )

    async def check_partners_memories(self, host: Host) -> None:
        """Partners have what was shared, also after a stop. Call it on settled nodes."""
        model = self._model
        replica = model.replicas[host.node]
        if replica.person in model.former_members:
            return
        for namespace, audience in sorted(model.audiences.items()):
            shared = [
                memory
                for memory in model.memories
                if namespace in memory.published
                and memory.project == host.project
                and memory.person != replica.person
            ]
            if not (shared and replica.person in audience):
                continue
            if namespace == model.certain_share(replica, host.project):
                rows = await host.read("list")
                self._check_own_disputes(host.node, shared, rows)
            else:
                page = await self._session.call(
                    host.node, "list", prefix=namespace, count=PAGE_COUNT
                )
                rows = page["memories"]
            for memory in shared:
                if not memory.may_be_gone(self._world.now_ms):
                    found = [row["text"] for row in rows if row["text"] in memory.values]
                    expected = [memory.published[namespace]]
                    self._expect("P8", host.node, f"partner's memory: {namespace}", found, expected)

    async def check_cut_off(self, person: str, namespace: str) -> None:
        """Partners keep the memories that a person's expulsion has cut off in a namespace."""
        model = self._model
        partners = model.audiences[namespace] - model.former_members
        expected = [
            memory.published[namespace]
            for memory in model.memories_of(person, *model.projects)
            if namespace in memory.published and not memory.may_be_gone(self._world.now_ms)
        ]
        for node, replica in model.replicas.items():
            if replica.person in partners:
                page = await self._session.call(
                    node, "cut_off_list", prefix=namespace, count=PAGE_COUNT
                )
                kept = {entry["text"] for entry in page["entries"]}
                found = [text for text in expected if text in kept]
                self._expect("P17", node, f"cut-off memories: {namespace}", found, expected)

    def _check_own_disputes(self, node: str, memories: list[Memory], rows: list[Row]) -> None:
        """A partner's unchanged memory keeps them in every namespace to which it is relocated."""
        for memory in memories:
            for row in rows:
                if memory.values == [row["text"]]:
                    self._check_fields(node, memory, row)

    def _on_disk(self, node: str, texts: Iterable[str]) -> list[str]:
        files = markers_on_disk(self._session, node)
        markers = sorted(markers_in(list(texts)) & files.keys())
        return [f"{marker.decode()} in {files[marker]}" for marker in markers]

    def check_disclosure(self, node: str) -> None:
        model = self._model
        person = model.replicas[node].person
        private = (text for text in model.authors if not model.may_hold(person, text))
        self._expect("P15", node, "another person's private text", self._on_disk(node, private), [])
        captured = self._on_disk(node, model.said_while_off)
        self._expect("P15", node, "captured while hive was off", captured, [])

    def check_erasure(self, node: str, settled_ms: int) -> None:
        """Call it after an erasure pass. What expired after `settled_ms` may remain."""
        erased = []
        for memory in self._model.memories:
            machines = self._model.machines_of(memory.person)
            is_forgotten = any(replica.knowledge(memory).is_forgotten for replica in machines)
            is_forgotten &= not memory.keeps_shared_copy
            if is_forgotten or memory.has_expired(settled_ms):
                erased += memory.values
        self._expect("P11", node, "erased text in the files", self._on_disk(node, erased), [])

    async def check_certificate(self, node: str, memory: Memory, id: str) -> bool:
        """Returns whether the certificate of a forgotten memory is complete."""
        for running in self._world.running:
            self._session.observer.holdings(running)  # it notes the writes that it has not seen
        stored = (
            write for write in self._session.observer.writes.values() if not write.is_provisional
        )
        if not any(id in (write.id, *write.origins) for write in stored):
            return False  # it was only queued, so the forget discarded it
        status = await self._session.call(node, "forget_status", id=id, wait_s=1)
        certificate = status["certificate"]
        problems = verify_certificate(certificate, None, self._world.now_ms)["problems"]
        self._expect("P11", node, "invalid certificate", problems, [])
        if not certificate["is_complete"]:
            return False
        self._session.report.counts["complete certificates"] += 1
        for holder in self._world.names:
            left = self._on_disk(holder, memory.values)
            self._expect("P11", holder, "text left despite a complete certificate", left, [])
        return True
