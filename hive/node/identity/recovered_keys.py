"""Compares recovered keys with the trust records, which may be newer than the key backup.

A key file has a key and its successor. So after one rotation a backup's key still works, but lacks
the key that the next rotation needs. After two, it is no longer valid.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from hive.custody.derived import is_seed_list
from hive.custody.file import FileKeyring
from hive.federation.renewal import ROTATED_AWAY
from hive.node.home import AGENT_PREFIX, ISSUER, NODE, ORG, ROOT
from hive.node.identity.records import rotations_since
from hive.protocol.ports import StoreReader
from hive.trust.crypto.keys import PublicKey
from hive.trust.links import commitment_of, keys_of
from hive.trust.records import IssuerRecord, OrgRecord, RootRecord
from hive.trust.verification.archive import RecordArchive
from hive.wire.schema import Record


def rotations_since_backup(
    reader: StoreReader, keyring: FileKeyring, names: Iterable[str] | None = None
) -> dict[str, int]:
    """The keys that can no longer be rotated, and how many rotations each has missed."""
    authorities = [signed.record for signed in RecordArchive(reader).authorities()]
    counts = {}
    for name in keyring.names() if names is None else names:
        held = [] if is_seed_list(name) else [signer.public for signer in keyring.signers(name)]
        if name == ROOT:
            counts[name] = _missed_by_root(authorities, held)
        elif name == ORG:
            counts[name] = _missed([x for x in authorities if isinstance(x, OrgRecord)], held)
        elif name == ISSUER and ORG in keyring.names():  # a standby never has the next key
            counts[name] = _missed([x for x in authorities if isinstance(x, IssuerRecord)], held)
        elif name == NODE or name.startswith(AGENT_PREFIX):
            counts[name] = _missed_by_member(reader, held)
    return {name: count for name, count in counts.items() if count}


def _missed_by_member(reader: StoreReader, held: Sequence[PublicKey]) -> int:
    """A node that has started has already switched to the rotated key, with a new successor."""
    stored = RecordArchive(reader)
    firsts = list(filter(None, map(stored.oldest, stored.series_of(held[0].digest))))
    lacks_successor = firsts and not any(_has_successor(first.record, held) for first in firsts)
    return rotations_since(reader, held[0]) or int(bool(lacks_successor))


def _missed(records: Sequence[OrgRecord | IssuerRecord], held: Sequence[PublicKey]) -> int:
    own = next((record for record in records if _has_key(record, held)), None)
    if own is None:
        return 0
    same = (record for record in records if record.inception == own.inception)
    newest = max(same, key=lambda record: record.generation)
    if _has_key(newest, held):
        return int(not _has_successor(newest, held))
    return newest.generation - own.generation


def _missed_by_root(authorities: Sequence[Record], held: Sequence[PublicKey]) -> int:
    """Renewals swap a root's two keys, so the number of roots says nothing."""
    roots = [record for record in authorities if isinstance(record, RootRecord)]
    holders = {key.holder for root in roots for key in root.keys if key.key in held}
    newest = max(roots, key=lambda root: root.number, default=None)
    if newest is None or holders.isdisjoint(key.holder for key in newest.keys):
        return 0
    return int(not _has_successor(newest, held)) if _has_key(newest, held) else 2


def _has_key(record: Record, held: Sequence[PublicKey]) -> bool:
    return any(key in held for key in keys_of(record))


def _has_successor(record: Record, held: Sequence[PublicKey]) -> bool:
    return any(key.digest in commitment_of(record)[0] for key in held)


def rotation_warnings(rotations: Mapping[str, int]) -> list[str]:
    """A warning for each result of `rotations_since_backup`."""
    return [_warning(name, count) for name, count in rotations.items()]


def _warning(name: str, count: int) -> str:
    newer = (
        f"If you have a newer key backup, move keys/{name}.key out of the home, and run `hive keys "
        f"recover BACKUP --only {name}`"
    )
    if count == 1:
        return (
            f"{name} was rotated after this backup: the recovered key works, but cannot be rotated "
            f"again. {newer}"
        )
    remedy = newer if name in (ROOT, ORG, ISSUER) else f"To fix this, {ROTATED_AWAY}"
    return (
        f"{name} was rotated {count} times after this backup: the recovered key is no longer "
        f"valid. {remedy}"
    )
