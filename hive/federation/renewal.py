"""Renews issuers (30 days), organisations (90 days) and roots (400 days).

An organisation renews its own issuers; the root's holders renew organisations. Each renewal gives a
federation file without superseded records, which any running node can admit and spread.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, TypeAlias, cast

from hive.custody.signer import Keyring
from hive.errors import ConfigError, NotPermitted, StateError
from hive.federation.cards import ISSUER_KEY, ORG_KEY, Card
from hive.federation.ceremony import write_proposal
from hive.federation.file import (
    Founded,
    current_issuers,
    ends_ms,
    issuer_of,
    issuers_of,
    newest,
    orgs_of,
    require_living_root,
)
from hive.federation.rights import with_gains
from hive.trust.capability import FOREVER_MS
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import identity_of, renew_issuer
from hive.trust.identity.rotation import renew_org
from hive.trust.records import (
    DAY_MS,
    ISSUER_LIFE_MS,
    KEY_COUNT_MAX,
    IssuerRecord,
    OrgRecord,
    RootKey,
    RootRecord,
)
from hive.trust.roots import Proposable, next_root
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId
from hive.wire.schema import Record

Authority: TypeAlias = RootRecord | OrgRecord | IssuerRecord

ENDING_DIVISOR: Final = 4
"""A record is ending when less than this part of its life is left."""
WARNING_MS: Final = 30 * DAY_MS
"""How long before an expiry a person who must act is told."""
ENROL_ANEW: Final = (
    "its nodes and agents cannot be reinstated: enrol the organisation again under another name "
    "and with new keys, starting with `hive found card --org NAME --namespace NAME --dir DIR -o "
    "CARD`"
)
"""What is left to do after the end of an issuer or organisation."""

ROTATED_AWAY: Final = (
    "recover the current key with `hive keys recover`, from a newer backup or the machine that "
    "rotated it; if it is lost, start again under another name (`hive agent issue NAME` for an "
    "agent, a new home for a node)"
)
"""What is left to do where only former keys of a node or agent are at hand."""


def is_ending(record: Authority, end_ms: int, now_ms: int) -> bool:
    """Whether less than a quarter of a record's life is left, or 30 days of an organisation's."""
    life_ms = record.not_after_ms - record.not_before_ms
    if isinstance(record, OrgRecord):
        return end_ms - now_ms < min(WARNING_MS, life_ms // 2)
    return end_ms - now_ms < life_ms // ENDING_DIVISOR


def ends_of(trust: TrustState, leaf: RecordId, now_ms: int) -> tuple[tuple[Authority, int], ...]:
    """The root in force and a leaf's newest org and issuer, each with its end."""
    chain = trust.chain_of(leaf)
    if chain is None or trust.root is None:
        return ()
    counting = [org for org in orgs_of(trust) if trust.chain_of(org.id)]
    orgs = [org for org in newest(counting, now_ms) if org.record.inception == chain.org]
    signing = [own for own in issuers_of(trust) if own.record.inception == chain.issuer]
    issuers = newest([own for own in signing if trust.chain_of(own.id)], now_ms)
    found = cast("tuple[Signed[Record], ...]", (trust.root, *orgs, *issuers))
    return tuple((cast("Authority", each.record), ends_ms(trust, each)) for each in found)


def ending(trust: TrustState, leaf: RecordId, now_ms: int) -> tuple[tuple[Authority, int], ...]:
    """Those of them that are ending; but for what ends with the one above it, and lives on once
    that and it are renewed."""
    found, above_ms = [], FOREVER_MS
    for record, end_ms in ends_of(trust, leaf, now_ms):
        if end_ms < above_ms and is_ending(record, end_ms, now_ms):
            found.append((record, end_ms))
        above_ms = end_ms
    return tuple(found)


def revoked_issuers(trust: TrustState) -> tuple[bytes, ...]:
    """The inceptions of issuers that were revoked, or whose organisation was."""
    chains = ((each, trust.chain_of(each.id)) for each in current_issuers(trust))
    return tuple(
        each.record.inception for each, chain in chains if chain and trust.is_revoked(chain)
    )


def renewed_issuer(founded: Founded, keyring: Keyring, now_ms: int) -> Signed[IssuerRecord]:
    """The issuer of the keyring's org under new dates, with any rights that were granted since."""
    founded.org_of(keyring)
    own, key = keyring.signer(ORG_KEY), keyring.signer(ISSUER_KEY).public
    org = next(org for org in reversed(founded.current_orgs) if own.public in org.record.keys)
    if org.record.threshold > 1:
        raise NotPermitted(
            f"{org.record.name} requires {org.record.threshold} keys to sign an issuer",
            hint="propose it to its keepers: `hive org propose --renew NAME --issuers-only`",
        )
    for issuer in founded.current_issuers:
        if issuer.record.key == key and issuer.record.org == org.record.inception:
            wider = with_gains(issuer, org.record, founded.orgs)
            return renew_issuer(org, (own,), wider, not_before_ms=now_ms)
    successor = keyring.next_signer(ISSUER_KEY).public.digest
    return issuer_of(org, (own,), key, successor, now_ms)


def postdated_issuers(
    founded: Founded, keyring: Keyring, current: Signed[IssuerRecord]
) -> list[Signed[IssuerRecord]]:
    """Renewals of `current`, half a lifetime apart, until its organisation's record expires."""
    org = founded.state.chain_of(RecordId(current.record.org_record))
    step_ms, end_ms = ISSUER_LIFE_MS // 2, org.not_after_ms if org else 0
    starts = range(current.record.not_before_ms + step_ms, end_ms - step_ms, step_ms)
    return [renewed_issuer(founded, keyring, at_ms) for at_ms in starts]


def propose_renewal(founded: Founded, names: Sequence[str], now_ms: int) -> bytes:
    """Organisations and their issuers under new dates, for the holders of the root in force."""
    require_living_root(founded, now_ms)
    records: list[Proposable] = []
    for org in _named(founded, names):
        renewed = renew_org(founded.root, org, not_before_ms=now_ms)
        records += [renewed, *_issuers(founded, sign_record(renewed), now_ms)]
    return write_proposal(founded.root.record, records)


def propose_issuers(founded: Founded, names: Sequence[str], now_ms: int) -> bytes:
    """Issuers alone under new dates, for the keepers of their organisations' keys."""
    orgs = _named(founded, names)
    records = [record for org in orgs for record in _issuers(founded, org, now_ms)]
    if not records:
        raise StateError("there is no issuer to renew", hint="renew the organisation as well")
    keepers = [key for org in orgs for key in org.record.keys]
    return write_proposal(founded.root.record, records, keepers)


def _named(founded: Founded, names: Sequence[str]) -> list[Signed[OrgRecord]]:
    orgs = {org.record.name: org for org in founded.current_orgs}
    unknown = [name for name in names if name not in orgs]
    if unknown:
        raise StateError(
            f"no organisation is named {unknown[0]!r}",
            hint=f"this file lists {', '.join(orgs)}; to renew an organisation enrolled in "
            "another file, propose its card again",
        )
    return [orgs[name] for name in dict.fromkeys(names)]


def _issuers(founded: Founded, org: Signed[OrgRecord], now_ms: int) -> list[IssuerRecord]:
    return [
        renew_issuer(
            org, (), with_gains(issuer, org.record, founded.orgs), not_before_ms=now_ms
        ).record
        for issuer in founded.current_issuers
        if issuer.record.org == org.record.inception
    ]


def propose_succession(
    cards: Sequence[Card],
    founded: Founded,
    now_ms: int,
    without: Sequence[str],
    *,
    added: Sequence[Card],
    threshold: int,
) -> bytes:
    """R(k+1) for its holders: who sent a card gets its committed key, the others keep theirs.

    The old root's threshold must sign by its present keys and as many by the revealed ones. Who is
    named in `without` holds no key any more, and its issuers state no freshness. `added` are the
    cards of members that become holders and freshness issuers. A `threshold` of 0 keeps the old.
    """
    root = founded.root.record
    _require_leavable(root, cards, without)
    by_holder = {card.name: card for card in cards}
    if len(root.keys) != len(root.next_digests):
        raise StateError(
            "this root does not map its key commitments to holders",
            hint="its holders must sign a successor built with `hive.trust.roots.next_root`",
        )
    for card in cards:
        require_committed(card, root)
    if len(by_holder) < root.next_threshold:
        raise StateError(
            f"only {len(by_holder)} of {root.next_threshold} required cards were given",
            hint=f"each holder creates one with `hive found succeed`: {_holders(root)}",
        )
    keys, digests = [], []
    for entry, digest in zip(root.keys, root.next_digests, strict=True):
        if entry.holder in without:
            continue
        card_of_holder = by_holder.get(entry.holder)
        keys.append(RootKey(entry.holder, card_of_holder.root_key) if card_of_holder else entry)
        digests.append(card_of_holder.root_next if card_of_holder else digest)
    issuers = dict.fromkeys((*root.freshness_issuers, *(_issuer_of(c, founded) for c in added)))
    for card in added:
        if card.root_key in [entry.key for entry in (*root.keys, *keys)]:
            hint = f"holders are {_holders(root)}"
            raise StateError(f"the root key of {card.name} is already in the root", hint=hint)
        keys.append(RootKey(card.name, card.root_key))
        digests.append(card.root_next)
    if added or threshold:
        require_holders(root, [entry.holder for entry in keys], threshold or root.threshold)
    successor = next_root(
        founded.root,
        keys=keys,
        threshold=threshold or root.threshold,
        next_digests=digests,
        next_threshold=threshold or root.next_threshold,
        not_before_ms=now_ms,
    )
    revealed = [card.root_key for card in by_holder.values()]
    successor = replace(successor, freshness_issuers=tuple(issuers))
    return write_proposal(root, [_without_voice(founded, successor, without)], revealed)


def _issuer_of(card: Card, founded: Founded) -> bytes:
    """The identity of a member's issuer. After a rotation, the card alone does not give it."""
    for org in founded.current_orgs:
        own = org.record.inception
        if org.record.name == card.name and (card.org == own or card.org_key in org.record.keys):
            for issuer in founded.issuers:
                if (issuer.record.org, issuer.record.key) == (own, card.issuer_key):
                    return issuer.record.inception
            return identity_of(IssuerRecord, Inception(own), card.issuer_key, card.issuer_next)
    hint = "enrol it first, and use the card that it was enrolled with"
    raise StateError(f"the card of {card.name} is not that of a member", hint=hint)


def require_holders(root: RootRecord, holders: Sequence[str], threshold: int) -> None:
    """Raises `ConfigError` unless the root can have a successor with these holders."""
    if len(set(holders)) < len(holders) or len(holders) > KEY_COUNT_MAX:
        hint = f"name each holder once, and at most {KEY_COUNT_MAX}"
        raise ConfigError("invalid list of holders", hint=hint)
    if not 1 <= threshold <= len(holders):
        raise ConfigError(
            f"a threshold of {threshold} is invalid for {len(holders)} holders",
            hint=f"choose 1 to {len(holders)}",
        )
    if sum(entry.holder in holders for entry in root.keys) < root.next_threshold:
        raise ConfigError(
            f"at least {root.next_threshold} of the present holders must stay: {_holders(root)}",
            hint="first add holders or lower the threshold, then remove holders in a second change",
        )


def _require_leavable(root: RootRecord, cards: Sequence[Card], without: Sequence[str]) -> None:
    """Who is left out holds a key, sent no card, and leaves enough others."""
    staying = dict.fromkeys(entry.holder for entry in root.keys if entry.holder not in without)
    strangers = [name for name in without if name not in [entry.holder for entry in root.keys]]
    if strangers:
        raise StateError(
            f"{strangers[0]!r} holds no root key", hint=f"holders are {_holders(root)}"
        )
    if any(card.name in without for card in cards):
        raise StateError(
            "a card was given for a holder that is being removed", hint="omit that holder's card"
        )
    if without and len(staying) < max(root.threshold, root.next_threshold):
        raise StateError(
            f"{len(staying)} holders would remain, but the threshold is {root.threshold}",
            hint="remove fewer holders, so that the rest can meet the threshold",
        )


def _without_voice(founded: Founded, successor: RootRecord, without: Sequence[str]) -> RootRecord:
    """The successor without the freshness issuers of organisations that are left out."""
    gone = {org.record.inception: None for org in founded.orgs if org.record.name in without}
    silent = {each.record.inception: None for each in founded.issuers if each.record.org in gone}
    stating = tuple(each for each in successor.freshness_issuers if each not in silent)
    if not stating:
        raise StateError(
            "no issuer would remain to sign freshness statements", hint="remove fewer holders"
        )
    needed = min(successor.freshness_threshold, len(stating))
    return replace(successor, freshness_issuers=stating, freshness_threshold=needed)


def require_committed(card: Card, root: RootRecord) -> None:
    """A holder's card reveals the very key that this holder committed to."""
    committed = {
        entry.holder: digest for entry, digest in zip(root.keys, root.next_digests, strict=False)
    }
    if committed.get(card.name) != card.root_key.digest:
        raise StateError(
            f"the card of {card.name} does not reveal the key that R({root.number}) commits to",
            hint="its holder must create it with `hive found succeed`; holders are "
            f"{_holders(root)}",
        )


def _holders(root: RootRecord) -> str:
    return ", ".join(entry.holder for entry in root.keys)
