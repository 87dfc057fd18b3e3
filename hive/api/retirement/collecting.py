"""Takes what a lost node left in backups and in Postgres, before its logs are sealed."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from hive.api.admin.postgres import recover_from_database
from hive.api.calls.call import Call
from hive.api.cut_off.recovering import cut_off_warning
from hive.api.late_writes import LateWrites
from hive.api.retirement.merging import merge_backup
from hive.api.retirement.names import named
from hive.api.service import Api
from hive.custody.file import read_backup
from hive.errors import ConfigError, HiveError
from hive.node.erasure.forget_repeater import repeat_forgets_now
from hive.node.monitoring.federation.recovery import cut_off_findings
from hive.node.node import Node
from hive.node.retirement.keys import KEY_FILES, are_foreign, held_keys, inherit_keys
from hive.node.trust import signing
from hive.protocol.consensus.nodes.members import Member


class Collected(NamedTuple):
    lines: list[str]
    """One about each source."""
    is_complete: bool
    """False if entries were left out. The call's warnings say why."""
    has_histories: bool
    """Whether a source was a backup or a home."""


async def collect(
    call: Call, lost: Member, sources: Sequence[str], passphrase: str, to: str
) -> Collected:
    """`to` names the successor, if the operator chose one."""
    key_backups = list(filter(_is_key_backup, sources))
    if key_backups and to:
        _require_successor(call.node, to)
    lines = [await _collect_keys(call, Path(file), passphrase) for file in key_backups]
    is_complete = True
    has_histories = False
    cut_off_counts = []
    for source in sources:
        if source in key_backups:
            continue
        if "://" in source:
            recovered = await recover_from_database(call, source)
            lines.append(f"{recovered.admitted_count:,} entries from Postgres")
            is_complete = is_complete and not recovered.refused_count
            cut_off_counts.append(recovered.cut_off_count)
        else:
            merged = await merge_backup(call, lost, Path(source), has_keys=bool(key_backups))
            lines += merged.lines
            is_complete = is_complete and merged.is_complete
            has_histories = True
            cut_off_counts.append(merged.cut_off_count)
    if any(cut_off_counts):
        lines += await _restore_late_writes(call, cut_off_counts)
    if len(sources) > len(key_backups):
        call.warnings.append(
            f"what was forgotten or erased after that copy of {lost.name} was made is back, unless "
            "another node knows of it. Repeat those forgets and each `hive subject erase`"
        )
    return Collected(lines, is_complete, has_histories)


async def _restore_late_writes(call: Call, cut_off_counts: Sequence[int]) -> list[str]:
    """For a node that was already retired. This node may stop as soon as the command ends."""
    node = call.node
    late = LateWrites(node, Api(node).call)
    try:
        await repeat_forgets_now(node)
        writes = await late.find()
        await late.restore(writes)
    except HiveError as error:
        call.warnings.append(f"its last writes were not all restored: {error}")
        return []
    if not cut_off_findings(node):
        settled = set(map(cut_off_warning, cut_off_counts))
        call.warnings[:] = [warning for warning in call.warnings if warning not in settled]
    return [f"{len(writes):,} writes that its retirement had cut off"]


def _is_key_backup(source: str) -> bool:
    return "://" not in source and Path(source).is_file()


def _require_successor(node: Node, to: str) -> None:
    if all(entry.member.node != node.own.inception for entry in named(node, to)):
        raise ConfigError(
            f"the backup's keys would be stored on this node, and not on {to}",
            hint=f"run this command on {to}",
        )


async def _collect_keys(call: Call, file: Path, passphrase: str) -> str:
    try:
        secret = base64.b64decode(passphrase, validate=True)
    except ValueError:
        raise ConfigError("the passphrase is not base64", hint="use `hive retire`") from None
    before = held_keys(call.node)
    found = await signing.in_thread(read_backup, file, secret)
    if are_foreign(call.node, found):
        raise ConfigError(
            f"{file.name} belongs to another organisation, or its keys are outdated",
            hint="pass the lost node's newest key backup to --from, or omit this one",
        )
    await inherit_keys(call.node, [series for series in found if series.name in KEY_FILES])
    new = {key.removeprefix("next ") for key in held_keys(call.node) if key not in before}
    return f"keys from {file.name}: {', '.join(sorted(new)) or 'none that this node needs'}"
