"""Findings about a key backup that is outdated, and about keys that came from such a backup."""

from __future__ import annotations

from typing import Final

from hive.custody.backup_record import BackupRecord, load_record
from hive.errors import HiveError
from hive.node.assembly.parts import NodeParts
from hive.node.home import AGENT_PREFIX, DATAGRAM, ISSUER, ORG, ROOT, SESSION_PREFIX
from hive.node.identity.recovered_keys import rotations_since_backup
from hive.node.presentation.labels import listed_names
from hive.node.reporting.findings import Code, Finding
from hive.node.retirement.keys import held_keys
from hive.trust.identity.clones import sources_of
from hive.trust.records import NodeRecord

_RECOVER: Final = (
    "If you have a newer key backup, stop the node, move keys/{0}.key out of its home, and run "
    "`hive keys recover BACKUP --only {0}`."
)


def outdated_keys(node: NodeParts, *, all_agents: bool = True) -> list[str]:
    """The keys that have changed since their last backup; none if no backup is known.

    A scrape cannot afford `all_agents`. Datagram and session keys are replaced after any restore.
    """
    if (record := load_record(node.home.keys)) is None:
        return []
    return [
        name
        for name in node.keyring.names()
        if name != DATAGRAM and not name.startswith(SESSION_PREFIX)
        if all_agents or not name.startswith(AGENT_PREFIX)
        if _is_outdated(node, record, name)
    ]


def _is_outdated(node: NodeParts, record: BackupRecord, name: str) -> bool:
    try:
        return record.lacks(node.keyring, name)
    except HiveError:  # the file is damaged, so the backup is needed and must not be replaced
        return False


def backup_findings(node: NodeParts, *, all_agents: bool = True) -> list[Finding]:
    if not (names := outdated_keys(node, all_agents=all_agents)):
        return []
    cause = "Keys were added or changed since the last key backup, so a restore would lack them."
    remedy = "Run `hive keys backup FILE` and `hive backup DIRECTORY`."
    return [Code.KEY_BACKUP_OUTDATED.finding(cause, remedy, listed_names(names))]


def signing_findings(node: NodeParts) -> list[Finding]:
    """Reports a root, organisation or issuer key file that predates the key's last change."""
    own = node.trust.chain_of(node.own.record)
    root = node.trust.root
    if own is None or root is None or not _is_restored(node) or node.trust.own_exits():
        return []
    try:
        held = held_keys(node)
        fetched = node.identity.standby_keys.outdated()  # `standby_key_missing` reports those
    except HiveError:  # `key_file_unusable` reports it
        return []
    names = [name for name in node.keyring.names() if name not in fetched]
    is_holder = ROOT in held or any(key.holder == own.org_name for key in root.record.keys)
    found = []
    if is_holder and ROOT in names and f"next {ROOT}" not in held:
        found.append(_root_finding(len(root.record.keys) > root.record.threshold, ROOT in held))
    if ORG in names and f"next {ORG}" not in held:
        effect = "rotate that key" if ORG in held else "sign for the organisation"
        cause = f"The restored organisation key is outdated, so this node cannot {effect}."
        found.append(Code.ORG_KEY_OUTDATED.finding(cause, _RECOVER.format(ORG)))
    if ORG in names and ISSUER in names and f"next {ISSUER}" not in held:
        effect = "rotate that key" if ISSUER in held else "issue records"
        cause = f"The restored issuer key is outdated, so this node cannot {effect}."
        found.append(Code.ORG_KEY_OUTDATED.finding(cause, _RECOVER.format(ISSUER)))
    return found


def agent_findings(node: NodeParts) -> list[Finding]:
    """Reports the agents' key files that predate a rotation. It reads each of them."""
    if not _is_restored(node):
        return []
    names = [
        AGENT_PREFIX + name
        for name, signed in node.identity.renewal.agents().items()
        if not node.trust.is_ever_revoked(node.own.org, signed.record.inception)
    ]
    try:
        with_files = set(names) & set(node.keyring.names())
        outdated = rotations_since_backup(node.store, node.keyring, sorted(with_files))
    except HiveError:  # `key_file_unusable` reports it
        return []
    return [
        Code.AGENT_KEY_OUTDATED.finding(
            cause=f"The restored key {name} is outdated, so it cannot be rotated.",
            remedy=f"{_RECOVER.format(name)} Otherwise issue another agent when it must change.",
            severity="info",
        )
        for name in outdated
    ]


def signing_warnings(node: NodeParts) -> list[str]:
    return [f"{finding['cause']} {finding['remedy']}" for finding in signing_findings(node)]


def _root_finding(can_others_sign: bool, has_current: bool) -> Finding:
    effect = "sign a renewal or a change of the root" if has_current else "sign for the root"
    if can_others_sign:
        fallback = (
            "the other holders must remove this one with `hive org holders`, and add it again"
        )
    else:
        fallback = "move to a new federation before the root expires: `hive init --move`"
    cause = f"The restored root key is outdated, so this node cannot {effect}."
    return Code.ROOT_KEY_OUTDATED.finding(cause, f"{_RECOVER.format(ROOT)} Otherwise {fallback}.")


def _is_restored(node: NodeParts) -> bool:
    own = node.trust.signed(node.own.record)
    is_clone = own and isinstance(own.record, NodeRecord) and sources_of(own.record)
    return node.is_copy or bool(is_clone)
