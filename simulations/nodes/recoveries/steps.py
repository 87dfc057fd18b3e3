"""Runs `RECOVERY_VERBS`. The run's last checks then show whether the script's erasures,
revocations and policies have outlived the recovery too."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from ..life_cycle.backups import Backups
from ..life_cycle.settling import Settler
from ..script import Step
from ..session import Session
from .backup_imports import ImportBackup
from .copied_homes import CopiedHome
from .forked_logs import ForkedLog
from .generator import possible_nodes
from .import_gaps import ImportAfterRestore
from .previous_stores import ForgetAfterRestore
from .recovery import Recovery

_RECOVERIES: Final[Mapping[str, type[Recovery]]] = {
    "copy-home": CopiedHome,
    "fork-log": ForkedLog,
    "forget-after-restore": ForgetAfterRestore,
    "import-after-restore": ImportAfterRestore,
    "import-backup": ImportBackup,
}


async def recover(session: Session, settler: Settler, backups: Backups, step: Step) -> str:
    """Returns the outcome."""
    if step.node not in possible_nodes(session.deployment, step.verb):
        return "skipped"
    await settler.settle()
    if (outcome := await _RECOVERIES[step.verb](session, settler, backups, step).run()) == "done":
        session.note_fault(step.verb)
    await settler.settle()
    return outcome
