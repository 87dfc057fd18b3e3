"""Takes what a lost node left in backups and in Postgres, before its logs are sealed."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from hive.api.admin.postgres import recover_from_database
from hive.api.admin.repair import recover_from
from hive.api.calls.call import Call
from hive.api.cut_off.recovering import Recovered
from hive.api.retirement.names import named
from hive.custody.file import read_backup
from hive.errors import ConfigError
from hive.node.concurrency.committing import commit_in_order
from hive.node.home import ORG
from hive.node.issuer.standby import STANDBY_META
from hive.node.issuer.standby_role import ROLE_META, StoredRole
from hive.node.node import Node
from hive.node.retirement.keys import KEY_FILES, are_foreign, held_keys, inherit_keys
from hive.node.trust import signing
from hive.protocol.ports import StoreReader, noted
from hive.store.backups.backup import blaming_backup, opened_backup
from hive.wire.ids import RecordId


class Collected(NamedTuple):
    lines: list[str]
    """One about each source."""
    is_complete: bool
    """False if entries were left out. The call's warnings say why."""


async def collect(call: Call, sources: Sequence[str], passphrase: str, to: str) -> Collected:
    """`to` names the successor, if the operator chose one."""
    key_backups = list(filter(_is_key_backup, sources))
    if key_backups and to:
        _require_successor(call.node, to)
    lines = [await _collect_keys(call, Path(file), passphrase) for file in key_backups]
    is_complete = True
    for source in sources:
        if source in key_backups:
            continue
        if "://" in source:
            recovered = await recover_from_database(call, source)
            lines.append(f"{recovered.admitted_count:,} entries from Postgres")
        else:
            recovered = await _collect_data(call, Path(source), has_keys=bool(key_backups))
            lines.append(f"{recovered.admitted_count:,} entries from the backup")
        is_complete = is_complete and not recovered.refused_count
    return Collected(lines, is_complete)


async def _collect_data(call: Call, folder: Path, *, has_keys: bool) -> Recovered:
    with ExitStack() as stack:
        with blaming_backup():
            reader = stack.enter_context(opened_backup(folder))
        if reader.record(RecordId(bytes.fromhex(call.node.settings.federation))) is None:
            hint = "pass the lost node's own backup to --from"
            raise ConfigError("the backup belongs to another federation", hint=hint)
        recovered = await recover_from(call, reader)
        if has_keys:
            await _inherit_standbys(call.node, reader)
        return recovered


def _is_key_backup(source: str) -> bool:
    return "://" not in source and Path(source).is_file()


def _require_successor(node: Node, to: str) -> None:
    if all(entry.member.node != node.own.inception for entry in named(node, to)):
        raise ConfigError(
            f"the backup's keys would be stored on this node, and not on {to}",
            hint=f"run this command on {to}",
        )


async def _inherit_standbys(node: Node, backup: StoreReader) -> None:
    """The standbys that a lost first node invited fetch rotated keys from this node from now on."""
    lost = noted(backup, ROLE_META, StoredRole.from_body_untrusted)
    if lost and not backup.meta(STANDBY_META) and ORG in held_keys(node):
        role = node.identity.issuer_service.standby_role
        write = role.add_recipients(lost.recipients, node.own.inception)
        await commit_in_order(node.store, [write])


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
