"""Imports two backups of a node into a new home, without their keys. A forget lies between them.

Guarantee P11: in either order, nothing that the step or the script has erased stays in the new
home. Guarantee P8: it gets all else that the organisation wrote. Guarantee P7: regional memories
are refused until the operator names a destination.
"""

from __future__ import annotations

import shutil
from contextlib import nullcontext
from pathlib import Path
from typing import Final

from hive.errors import NotPermitted, innermost
from hive.moving.from_backup import BackupImport, import_backup
from hive.node.inventory.files import backing_up_files

from .. import operators
from ..life_cycle.proofs import markers_in, markers_on_disk
from ..life_cycle.reads import PAGE_COUNT
from ..machine import Machine
from ..script import RESTRICTED
from .recovery import Recovery

ORG: Final = "acme"


class ImportBackup(Recovery):
    async def run(self) -> str:
        session = self._session
        world = self._world
        node = self._node
        forgotten, kept = self._orders(2)
        id = await self._remember(forgotten)
        await self._remember(kept)
        backups = [await self._back_up("older")]
        await session.call(node, "forget", ids=[id])
        await world.settle()
        backups.append(await self._back_up("newer"))

        model = session.observer.model(node).seen_by(None)
        erased = markers_in([write.text for write in model.forgotten])
        erased -= markers_in([*model.kept_texts()])
        lasting = [x for x in model.listed() if x.org == ORG and not x.expires_at_ms]
        name = f"{ORG}-n{self._step.number}"
        machine = world.add(name)
        await operators.found(machine, ORG)
        await world.remove(name)  # it is in another federation
        is_refused = await self._import_all(machine, backups)
        if any(write.is_under(RESTRICTED) for write in lasting):
            session.expect("P7", name, "a regional backup is refused", is_refused, True)

        await machine.start()
        page = await session.call(name, "list", count=PAGE_COUNT, include_superseded=True)
        await session.call(name, "compact")
        await machine.stop()
        left = sorted(word.decode() for word in erased & markers_on_disk(session, name).keys())
        left += world.files_containing(name, forgotten.marker)
        session.expect("P11", name, "erased texts after the import of a backup", left, [])
        texts = {memory["text"] for memory in page["memories"]}
        lost = sorted({kept.text, *(write.text for write in lasting)} - texts)
        session.expect("P8", name, "texts lost in the import of a backup", lost, [])
        return "done"

    async def _back_up(self, label: str) -> Path:
        folder = self._machine.home.path.with_name(f"{label}-backup-{self._step.number}")
        with backing_up_files(self._machine.home.path, folder):
            await self._session.call(self._node, "backup", path=str(folder))
        return folder

    async def _import_all(self, machine: Machine, backups: list[Path]) -> bool:
        """Returns whether the operator had to follow a refusal's hint."""
        namespace = ""
        for backup in reversed(backups) if "first" in self._step.options else backups:
            try:
                await _import(machine, backup, namespace)
            except NotPermitted as error:
                if "--namespace" not in error.hint:
                    raise
                namespace = f"{ORG}/imported"
                await _import(machine, backup, namespace)
        return bool(namespace)


async def _import(machine: Machine, backup: Path, namespace: str) -> None:
    """`hive import BACKUP`."""
    request = BackupImport(
        backup=backup,
        scratch=backup.with_name("backup-copy"),
        namespace=namespace,
        agent=machine.home.settings().agent,
        is_dry_run=False,
        is_online=False,
    )
    try:
        with machine.command():
            await import_backup(machine.home, None, request, lambda _: nullcontext(lambda _: None))
    except BaseExceptionGroup as group:
        raise innermost(group) from None
    finally:
        shutil.rmtree(request.scratch, ignore_errors=True)
