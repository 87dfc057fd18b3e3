"""The steps that write, change and erase a person's memories. Each returns whether it ran.

A machine changes only a memory whose newest value it has, unless the step has `apart`. Its edit is
then concurrent with one in another namespace of the project.
"""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from typing import Any

from hive.errors import StateError

from ..life_cycle.reads import PAGE_COUNT
from ..script import Step
from ..session import Session
from .checks import Checks
from .hosts import Host
from .machines import Machines
from .model import PERSONAL, Knowledge, Memory, SharingModel


class MemorySteps:
    def __init__(
        self, session: Session, model: SharingModel, checks: Checks, machines: Machines
    ) -> None:
        self._session = session
        self._world = session.world
        self._model = model
        self._checks = checks
        self._machines = machines
        self._by_step: dict[str, Memory] = {}
        self._imported: dict[tuple[str, str], list[Memory]] = defaultdict(list)
        """By machine and project, the paragraphs of the file of notes."""
        self._imported_since_backup: dict[str, list[Memory]] = defaultdict(list)
        self._lost_from_history: set[Memory] = set()
        self._erased_subjects: set[tuple[str, str]] = set()
        """Each with the organisation that erased it."""

    def project_of(self, step: Step) -> str | None:
        """None if the step's target was never written."""
        if "of" not in step.options:
            return step.options.get("project", PERSONAL)
        memory = self._by_step.get(step.options["of"])
        return memory.project if memory else None

    def _new_memory(self, step: Step, host: Host) -> Memory:
        subject = step.options.get("about", "nobody")
        key = step.options.get("key")
        return Memory(person=step.org, project=host.project, subject=subject, key=key)

    def _record(self, step: Step, memory: Memory, written: dict[str, Any] | None = None) -> None:
        replica = self._model.replicas[step.node]
        self._by_step[str(step.number)] = memory
        is_queued = bool(written and written.get("queued"))
        self._model.write(replica, memory, step.text_about(memory.subject), is_queued)
        if written:
            self._session.ids[step.number] = written["id"]
            replica.see(memory, memory.values[-1], written["id"])

    def _target(self, step: Step) -> tuple[Memory, str]:
        """The memory, and the id that the step uses; "" if the machine cannot change it."""
        memory = self._by_step[step.options["of"]]
        replica = self._model.replicas[step.node]
        ids = replica.ids_of(memory)
        may_change = "apart" in step.options or replica.is_up_to_date(memory)
        if not (ids and may_change) or memory.may_be_gone(self._world.now_ms):
            return memory, ""
        position = {"first": 0, "middle": len(ids) // 2, "last": -1}[
            step.options.get("id", "first")
        ]
        return memory, ids[position]

    async def store(self, step: Step, host: Host) -> bool:
        memory = self._new_memory(step, host)
        arguments: dict[str, Any] = {"namespace": await host.namespace(), "key": memory.key}
        if memory.key:
            own = self._model.memories_of(step.org, host.project)
            earlier = [other for other in own if other.key == memory.key]
            if not all(map(self._model.replicas[step.node].is_up_to_date, earlier)):
                return False
            memory = next((other for other in earlier if not other.may_be_forgotten), memory)
        elif ttl_s := int(step.options.get("ttl", 0)):
            memory.expires_at_ms = self._world.now_ms + ttl_s * 1_000
            arguments["expires_at_ms"] = memory.expires_at_ms
        stored = await host.call("remember", text=step.text_about(memory.subject), **arguments)
        self._record(step, memory, stored)
        return True

    async def update(self, step: Step, host: Host) -> bool:
        memory, id = self._target(step)
        if not id:
            return False
        replica = self._model.replicas[step.node]
        if not replica.is_up_to_date(memory):
            namespaces = {await host.namespace(), (await host.call("get", id=id))["namespace"]}
            if not self._model.may_edit_apart(replica, memory, namespaces):
                return False
            self._model.has_concurrent_edits = True
            self._session.report.counts["concurrent edits"] += 1
            memory.published.clear()
        shared = self._model.certain_share(replica, memory.project)
        may_be_private = shared not in memory.published  # as when the sharing machine lacked it
        updated = await host.call("update", id=id, text=step.text_about(memory.subject))
        self._record(step, memory, updated)
        if shared and may_be_private and not self._model.audiences[updated["namespace"]]:
            del memory.published[shared]  # an update does not share a private memory
        memory.updated_in[memory.values[-1]] = updated["namespace"]
        return True

    async def dispute(self, step: Step, host: Host) -> bool:
        memory, id = self._target(step)
        replica = self._model.replicas[step.node]
        if memory.person != step.org and not (id := await self._shared_id(host, memory)):
            return await self._dispute_after_stop(step, host, memory)
        if not id or step.org in memory.disputes.values():  # a second one replaces the first
            return False
        result = await host.call("dispute", id=id, because=step.text)
        self._model.add_text(replica, host.project, step.text)
        memory.disputes[step.text] = step.org
        if result.get("queued"):  # listings show it only once it is sent
            if step.org in self._model.former_members:
                return True
            await self._machines.settle()
        if memory.person != step.org:
            await self._machines.converge()
            replica.learn(memory, Knowledge(disputes=frozenset({step.text})))
            replica = self._model.machines_of(memory.person)[0]
        replica.learn(memory, Knowledge(disputes=frozenset({step.text})))
        return True

    async def _dispute_after_stop(self, step: Step, host: Host, memory: Memory) -> bool:
        """A running conversation still has the id of a former partner's memory."""
        if step.org in self._model.former_members or memory.may_be_gone(self._world.now_ms):
            return False
        for namespace in (await host.find_project())["left"]:
            page = await host.call("list", prefix=namespace, count=PAGE_COUNT)
            for row in page["memories"]:
                if row["text"] in memory.values:
                    self._model.add_text(self._model.replicas[step.node], host.project, step.text)
                    with suppress(StateError):  # `Invariants.check_writes` finds it otherwise
                        await host.call("dispute", id=row["id"], because=step.text)
                    return True
        return False

    async def _shared_id(self, host: Host, memory: Memory) -> str:
        """The id of a partner's memory, if both people are connected and share its project."""
        model = self._model
        shared = model.certain_share(model.replicas[host.node], host.project)
        if shared != model.certain_share(model.machines_of(memory.person)[0], host.project):
            return ""
        if not self._session.is_calm or memory.may_be_gone(self._world.now_ms):
            return ""
        rows = await host.read("list")
        return next((row["id"] for row in rows if row["text"] == memory.values[-1]), "")

    async def forget(self, step: Step, host: Host) -> bool:
        memory, id = self._target(step)
        if not id:
            return False
        result = await host.call("forget", ids=[id])
        self._model.forget(self._model.replicas[step.node], memory)
        if step.org in self._model.former_members:
            memory.keeps_shared_copy = bool(result.get("own_copies"))
        is_queued = any(part.get("queued") for part in (result, *result.get("forgets", ())))
        if "proof" in step.options and not (is_queued or step.org in self._model.former_members):
            await self._machines.run_erasure_passes()
            await self._checks.check_certificate(step.node, memory, id)
        return True

    async def erase_subject(self, step: Step, host: Host) -> bool:
        model = self._model
        replica = model.replicas[step.node]
        if replica.without_rights or step.org in model.former_members:
            return False
        await self._machines.settle()
        subject = step.options["about"]
        self._erased_subjects.add((step.org, subject))
        await self._session.call(step.node, "subject_erase", term=subject, allow_broad=True)
        for memory in model.memories_of(step.org, PERSONAL, *model.projects):
            if memory.subject == subject:
                model.forget(replica, memory)
        return True

    def follow_import_history(self, step: Step) -> None:
        """After a backup or a restore. A new disk has only the history that the backup had."""
        if step.verb != "restore-backup":
            recent = self._imported_since_backup.pop(step.node, [])
            self._lost_from_history.update(recent if step.verb == "new-disk" else ())

    async def import_notes(self, step: Step, host: Host) -> bool:
        """Repeats the import of a file. With `about`, the file first gains a paragraph."""
        imported = self._imported[host.agent, host.project]
        if step.org in self._model.former_members:
            return False  # an import is never queued
        if not all(map(self._model.replicas[step.node].is_up_to_date, imported)):
            return False
        # Only the history recognises erased text, so the person must delete these paragraphs.
        imported[:] = [
            memory
            for memory in imported
            if not (memory.may_be_forgotten and memory in self._lost_from_history)
        ]
        paragraphs = [memory.values[0] for memory in imported]
        if imported and "about" not in step.options:
            await host.import_notes(paragraphs)
        elif await host.import_notes([*paragraphs, step.text]):
            is_erased = (step.org, step.options.get("about")) in self._erased_subjects
            self._session.expect("P8", step.node, "a withheld subject was erased", is_erased, True)
        else:
            imported.append(self._new_memory(step, host))
            deployment = self._session.deployment
            is_writer = step.node in deployment.writers
            imported[-1].unknown_to = deployment.issuers if is_writer else deployment.writers
            self._record(step, imported[-1])
            self._imported_since_backup[step.node].append(imported[-1])
        return True

    async def capture(self, step: Step, host: Host) -> bool:
        """Resumes the project's conversation on this machine with one more message."""
        session = self._session
        project = await host.find_project()
        replica = self._model.replicas[step.node]
        is_off = replica.is_off.get(host.project, project["is_off"])
        items = replica.conversations.setdefault(host.project, [])
        items.append({"text": step.text, "created_at_ms": self._world.now_ms})
        arguments = {"items": items, "project": project["name"], "author": host.agent}
        captured = await session.call(step.node, "capture", **arguments)
        self._model.authors[step.text] = step.org
        if is_off:
            self._model.said_while_off.append(step.text)
        found = [(await host.call("get", id=id))["text"] for id in captured["ids"]]
        session.expect("P15", step.node, "captured messages", found, [] if is_off else [step.text])
        return True
