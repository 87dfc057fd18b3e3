"""Rotates root, organisation and issuer keys, optionally into other custody.

Every record commits to its next key, so a move takes two generations: the first reveals the old
successor and commits to a key in the new place, and the second reveals that key. One proposal holds
both. The keyring keeps all keys until `follow_rotations` sees the signed records.

The previous generation is not revoked here, because every node and agent still depends on it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final

from hive.custody.file import FileKeyring, StoredKey
from hive.errors import NotPermitted, StateError
from hive.federation.cards import ISSUER_KEY, ORG_KEY, ROOT_KEY
from hive.federation.ceremony import write_proposal
from hive.federation.file import (
    Founded,
    issuers_of,
    lineage,
    newest,
    orgs_of,
    require_living_org,
)
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import renew_issuer
from hive.trust.identity.rotation import renew_org
from hive.trust.links import commitment_of, keys_of
from hive.trust.records import OrgRecord
from hive.trust.roots import Proposable, next_root
from hive.trust.verification.state import TrustState

CHAIN_COUNT_MAX: Final = 40
"""A handshake carries every generation, in at most 64 records. The rest is for roots and nodes."""


def follow_rotations(keyring: FileKeyring, trust: TrustState) -> list[str]:
    """Makes current the keys that the newest records name. Returns the names that changed."""
    records: dict[str, Sequence[Proposable]] = {
        ROOT_KEY: [trust.root.record] if trust.root else [],
        ORG_KEY: [each.record for each in newest(orgs_of(trust)) if each.record.generation],
        ISSUER_KEY: [each.record for each in newest(issuers_of(trust)) if each.record.generation],
    }
    return [
        name
        for name in keyring.names()
        for record in records.get(name, ())
        if keyring.advance(name, keys_of(record), commitment_of(record)[0])
    ]


def propose_issuer_rotation(
    founded: Founded, keyring: FileKeyring, custody: str, now_ms: int
) -> bytes:
    """The issuer's next generations, for the organisation's keepers to sign."""
    org, key = _own_org(founded, keyring), keyring.signer(ISSUER_KEY).public
    issuer = next((each for each in founded.current_issuers if each.record.key == key), None)
    if issuer is None:
        hint = (
            "use the keyring that made the organisation's card, and the newest federation file. "
            "If it came from a backup older than the last rotation, stop the node, move issuer.key "
            "elsewhere, and run `hive keys recover BACKUP --only issuer` with a newer backup"
        )
        raise StateError("this keyring does not hold the current issuer key", hint=hint)
    records = []
    for revealed, following in _steps(keyring, ISSUER_KEY, issuer.record, custody):
        record = replace(
            renew_issuer(org, (), issuer, not_before_ms=now_ms).record,
            key=revealed.public,
            next_key_digest=following.public.digest,
            generation=issuer.record.generation + 1,
            previous=issuer.id,
        )
        records.append(record)
        issuer = sign_record(record)
    asked = [*org.record.keys, *(each.key for each in records)]
    return write_proposal(founded.root.record, records, asked)


def propose_org_rotation(
    founded: Founded,
    keyring: FileKeyring,
    custody: str,
    now_ms: int,
    extended: Sequence[Proposable] = (),
) -> bytes:
    """The organisation's next generations and renewed issuers, for root holders and keepers.

    `extended` is another keeper's proposal, whose new keys are kept.
    """
    org = _own_org(founded, keyring)
    require_living_org(founded, org, now_ms)
    place = org.record.keys.index(keyring.signer(ORG_KEY).public)
    count = 2 if len(org.record.keys) > 1 else 0  # any later keeper may be moving
    drafts = [each for each in extended if isinstance(each, OrgRecord)]
    sizes = {len(part) for each in drafts for part in (each.keys, each.next_digests)}
    if extended and (
        sizes != {len(org.record.keys)} or len(drafts) != count or drafts[0].previous != org.id
    ):
        hint = "ask the other keeper for a proposal made from the same federation file"
        raise StateError("that is not another keeper's rotation of this organisation", hint=hint)
    records: list[Proposable] = []
    asked = []
    for revealed, following in _steps(keyring, ORG_KEY, org.record, custody, count):
        draft = drafts.pop(0) if drafts else org.record
        record = replace(
            renew_org(founded.root, org, not_before_ms=now_ms),
            keys=_with(draft.keys, place, revealed.public),
            next_digests=_with(draft.next_digests, place, following.public.digest),
            generation=org.record.generation + 1,
            previous=org.id,
        )
        _require_continuity(org.record, record)
        asked += [key for key in record.keys if key not in org.record.keys]
        records.append(record)
        org = sign_record(record)
    for issuer in founded.current_issuers:
        if issuer.record.org == org.record.inception:
            records.append(renew_issuer(org, (), issuer, not_before_ms=now_ms).record)
    return write_proposal(founded.root.record, records, asked)


def rotate_sole_root(
    founded: Founded, keyring: FileKeyring, custody: str, now_ms: int
) -> list[bytes]:
    """The signed successors of a root whose only key is in this keyring."""
    root, signer, made = founded.root, keyring.signer(ROOT_KEY), []
    if keys_of(root.record) != (signer.public,):
        hint = "its holders rotate together; each starts with `hive found succeed`"
        raise NotPermitted("the root has other holders", hint=hint)
    _require_room(founded, founded.org_of(keyring))
    for revealed, following in _steps(keyring, ROOT_KEY, root.record, custody):
        record = next_root(
            root,
            keys=[replace(root.record.keys[0], key=revealed.public)],
            threshold=1,
            next_digests=[following.public.digest],
            next_threshold=1,
            not_before_ms=now_ms,
        )
        root, signer = sign_record(record, signer, revealed), revealed
        made.append(root.to_bytes())
    return made


def _own_org(founded: Founded, keyring: FileKeyring) -> Signed[OrgRecord]:
    follow_rotations(keyring, founded.state)
    org = founded.org_of(keyring)
    _require_room(founded, org)
    return org


def _require_room(founded: Founded, org: Signed[OrgRecord]) -> None:
    if (count := len(lineage(founded.state, org.record.inception))) >= CHAIN_COUNT_MAX:
        raise StateError(
            f"the trust chain has {count} records, and further rotations would make it too long",
            hint="keep the current keys, or enrol the organisation again under another name",
        )


def _steps(
    keyring: FileKeyring, name: str, current: Proposable, custody: str, count: int = 0
) -> list[tuple[StoredKey, StoredKey]]:
    """For each new generation, its key and the key that it commits to."""
    revealed = keyring.next_signer(name)
    if revealed.public.digest not in commitment_of(current)[0]:
        hint = "use the founder's keyring, or recover it with `hive keys recover`"
        raise StateError(f"this keyring lacks the committed successor of the {name} key", hint=hint)
    staged = keyring.prepare(name, custody, count or keyring.rotations_to(name, custody))
    return list(pairwise([revealed, *staged]))


def _require_continuity(old: OrgRecord, new: OrgRecord) -> None:
    """Each keeper keeps its key and commitment, or reveals the committed key."""
    rows = zip(old.keys, old.next_digests, new.keys, new.next_digests, strict=True)
    for key, committed, new_key, new_committed in rows:
        if (key, committed) != (new_key, new_committed) and new_key.digest != committed:
            hint = "do not use it; contact its author"
            raise StateError("the proposal replaces a keeper's key with a foreign one", hint=hint)


def _with[T](items: tuple[T, ...], place: int, item: T) -> tuple[T, ...]:
    return *items[:place], item, *items[place + 1 :]
