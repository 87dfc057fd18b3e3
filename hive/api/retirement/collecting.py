"""Takes what a lost node left in key backups, backups, its home and Postgres.

Nothing is taken before the operator agrees. The keys come first, because moving the node's vote can
need them. The data comes after the seal, so that the node's unsent writes are late writes, and pass
the checks in `hive.api.late_writes`.
"""

from __future__ import annotations

import base64
from collections.abc import Iterator, Sequence
from pathlib import Path

from hive.api.admin.postgres import excluded_in_database, recover_from_database
from hive.api.calls.call import Call
from hive.api.cut_off.recovering import cut_off_warning
from hive.api.late_writes import LateWrites
from hive.api.retirement.merging import excluded_in_backup, merge_backup
from hive.api.retirement.names import named
from hive.api.service import Api
from hive.custody.file import read_backup
from hive.custody.keyfile import KeySeries
from hive.errors import ConfigError, HiveError
from hive.node.erasure.forget_repeater import repeat_forgets_now
from hive.node.identity.recovered_keys import rotation_warnings, rotations_since_backup
from hive.node.monitoring.federation.recovery import cut_off_findings
from hive.node.node import Node
from hive.node.presentation.labels import listed_names
from hive.node.retirement.keys import KEY_FILES, are_foreign, held_keys, inherit_keys, roles_in
from hive.node.trust import signing
from hive.paths import read_path
from hive.protocol.roster.members import Member


class Sources:
    """The arguments of `--from`."""

    def __init__(self, call: Call, sources: Sequence[str]) -> None:
        self._call = call
        self._key_files = [read_path(source) for source in sources if _is_key_backup(source)]
        self._keys: dict[Path, list[KeySeries]] = {}
        self._data = [source for source in sources if not _is_key_backup(source)]
        self._excluded: set[str] = set()

    @property
    def has_data(self) -> bool:
        return bool(self._data)

    @property
    def has_histories(self) -> bool:
        """Whether a source is a backup or a home."""
        return not all(map(_is_url, self._data))

    async def inspect(self, passphrase: str, to: str) -> None:
        """Raises if a source cannot be used, and changes nothing. `to` names the successor."""
        node = self._call.node
        if self._key_files and to:
            _require_successor(node, to)
        for file in self._key_files:
            self._keys[file] = await _read_keys(node, file, passphrase)
        for source in self._data:
            if _is_url(source):
                self._excluded |= await excluded_in_database(self._call, source)
            else:
                self._excluded |= await excluded_in_backup(node, read_path(source))

    def new_keys(self) -> set[str]:
        """The keys that this node would gain, named as in `held_keys`."""
        node = self._call.node
        offered = (series for found in self._keys.values() for series in found)
        return {role for series in offered for role in roles_in(node, series)} - {*held_keys(node)}

    def obstacles(self) -> Iterator[str]:
        if self._excluded:
            names = listed_names(sorted(self._excluded))
            yield (
                f"this node may not hold {names}, which --from has: repeat the command on a "
                "standby that may hold it, or omit --from to go on without it"
            )

    def key_steps(self) -> Iterator[str]:
        return (f"Take the keys in {file.name}" for file in self._key_files)

    def data_steps(self) -> Iterator[str]:
        if self._data:
            yield "Take its unsent writes from --from, and write them again as late writes"

    async def take_keys(self) -> list[str]:
        """Returns a line about each key backup."""
        node = self._call.node
        lines = []
        for file, found in self._keys.items():
            before = held_keys(node)
            await inherit_keys(node, found)
            new = {key.removeprefix("next ") for key in held_keys(node) if key not in before}
            names = ", ".join(sorted(new)) or "none that this node needs"
            lines.append(f"keys from {file.name}: {names}")
        if self._keys:
            inherited = [name for name in KEY_FILES if name in node.keyring.names()]
            rotations = rotations_since_backup(node.store, node.keyring, inherited)
            self._call.warnings += rotation_warnings(rotations)
        return lines

    async def take_data(self, lost: Member) -> list[str]:
        """Call it after the node's revocation. Returns lines about what was taken."""
        call = self._call
        lines = []
        cut_off_counts = []
        for source in self._data:
            if _is_url(source):
                recovered = await recover_from_database(call, source)
                lines.append(f"{recovered.admitted_count:,} entries from Postgres")
                cut_off_counts.append(recovered.cut_off_count)
            else:
                merged = await merge_backup(
                    call, lost, read_path(source), has_keys=bool(self._keys)
                )
                lines += merged.lines
                cut_off_counts.append(merged.cut_off_count)
        if any(cut_off_counts):
            lines += await _restore_late_writes(call, cut_off_counts)
        if self._data:
            call.warnings.append(
                f"what was forgotten or erased after that copy of {lost.name} was made is back, "
                "unless another node knows of it. Repeat those forgets and each `hive subject "
                "erase`"
            )
        return lines


async def _restore_late_writes(call: Call, cut_off_counts: Sequence[int]) -> list[str]:
    """It does not wait for this node's turn, because it may stop as soon as the command ends."""
    node = call.node
    late = LateWrites(node, Api(node).call)
    try:
        await repeat_forgets_now(node)
        writes = await late.find()
        await late.restore(writes)
    except HiveError as error:
        call.warnings.append(f"its last writes were not all restored: {error}")
        return []
    if not cut_off_findings(node):  # these warnings advise restoring everything
        settled = set(map(cut_off_warning, cut_off_counts))
        call.warnings[:] = [warning for warning in call.warnings if warning not in settled]
    return [f"{len(writes):,} writes that its retirement had cut off"]


def _is_url(source: str) -> bool:
    return "://" in source


def _is_key_backup(source: str) -> bool:
    return not _is_url(source) and read_path(source).is_file()


def _require_successor(node: Node, to: str) -> None:
    if all(entry.member.node != node.own.inception for entry in named(node, to)):
        raise ConfigError(
            f"the backup's keys would be stored on this node, and not on {to}",
            hint=f"run this command on {to}",
        )


async def _read_keys(node: Node, file: Path, passphrase: str) -> list[KeySeries]:
    try:
        secret = base64.b64decode(passphrase, validate=True)
    except ValueError:
        raise ConfigError("the passphrase is not base64", hint="use `hive retire`") from None
    found = await signing.in_thread(read_backup, file, secret)
    if are_foreign(node, found):
        raise ConfigError(
            f"{file.name} belongs to another organisation, or its keys are outdated",
            hint="pass the lost node's newest key backup to --from, or omit this one",
        )
    return [series for series in found if series.name in KEY_FILES]
