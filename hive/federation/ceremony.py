"""Founds a federation or enrols an organisation by exchanging files.

    card        an organisation's public keys and what it wants to own      (each founder)
    proposal    the records to be signed: R(0), orgs, issuers               (one of them)
    signature   one holder's signatures over every record of the proposal   (each holder)
    federation  the records under enough signatures, verified               (anybody)

One round is enough, because a record's id excludes its signatures and dependent records can be
proposed together. Later enrolments and revocations work the same way; a revocation proposal
includes the records that identify its subject. Files are deterministic and ASCII-armoured, so
damage is detected.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final, cast

from hive.custody.file import all_signers
from hive.custody.signer import Keyring
from hive.errors import ConfigError, MalformedFrame, StateError
from hive.federation.cards import ISSUER_KEY, ORG_KEY, ROOT_KEY, Card
from hive.federation.file import (
    FILE_BYTES_MAX,
    ODD,
    RECORD_COUNT_MAX,
    TEXT_BYTES_MAX,
    Founded,
    issuer_of,
    read_envelopes,
    require_living_root,
    write_federation,
    write_revocation,
)
from hive.federation.seal_files import read_pages, without_pages, write_pages
from hive.trust.crypto.armour import armour, unarmour
from hive.trust.crypto.keys import PublicKey, SigningKey
from hive.trust.envelope import ENVELOPE_BYTES_MAX, Signed, parse_body_untrusted, sign_record
from hive.trust.identity.issuing import make_org
from hive.trust.links import commitment_of, keys_of
from hive.trust.records import (
    KEY_COUNT_MAX,
    SEAL_BYTES_MAX,
    IssuerRecord,
    OrgRecord,
    RevocationRecord,
    RootKey,
    RootRecord,
)
from hive.trust.roots import (
    PARTIAL,
    Proposable,
    combine,
    federation_of,
    first_root,
    propose,
    sign_proposal,
)
from hive.trust.seals.head_tree import HeadPage
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.codec import Array, Integer, Octets
from hive.wire.ids import DIGEST_BYTES, FederationId, RecordId
from hive.wire.schema import Record, record

PROPOSAL: Final = "HIVE CEREMONY PROPOSAL"
SIGNATURE: Final = "HIVE CEREMONY SIGNATURE"

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Bodies = Annotated[tuple[bytes, ...], Array(Octets(1, SEAL_BYTES_MAX), RECORD_COUNT_MAX)]
_Envelopes = Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), RECORD_COUNT_MAX)]


@record("ceremony", 2, bytes_max=FILE_BYTES_MAX + SEAL_BYTES_MAX, kw_only=True)
class Ceremony(Record):
    """The bodies that want signatures, parents first, and the keys that are asked.

    `evidence` are the records, R(0) first, that prove what a revocation ends; else it is empty.
    """

    holders: Annotated[
        tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), 2 * KEY_COUNT_MAX)
    ]
    bodies: _Bodies
    evidence: _Envelopes


@record("ceremony-signature", 1, bytes_max=FILE_BYTES_MAX, kw_only=True)
class CeremonySignature(Record):
    """One holder's partial signatures, one list entry a record signed: its place and the file."""

    ceremony: _Id
    places: Annotated[tuple[int, ...], Array(Integer(0, RECORD_COUNT_MAX - 1), RECORD_COUNT_MAX)]
    partials: Annotated[tuple[bytes, ...], Array(Octets(1, 1_024), RECORD_COUNT_MAX)]


# Proposals.


def propose_founding(
    cards: Sequence[Card], *, name: str, threshold: int, now_ms: int, freshness_threshold: int = 1
) -> bytes:
    """R(0) with the founders' orgs and issuers, to be signed; the order of cards is no matter."""
    founders = sorted(cards, key=lambda card: card.name)
    _require_distinct(founders)
    if not 1 <= threshold <= len(founders) or len(founders) > KEY_COUNT_MAX:
        raise ConfigError(
            f"a threshold of {threshold} is invalid for {len(founders)} founders",
            hint=f"choose 1 to {min(len(founders), KEY_COUNT_MAX)}",
        )
    root = first_root(
        name=name,
        keys=[RootKey(card.name, card.root_key) for card in founders],
        threshold=threshold,
        next_digests=[card.root_next for card in founders],
        next_threshold=threshold,
        freshness_issuers=[card.issuer for card in founders],
        freshness_threshold=freshness_threshold,
        not_before_ms=now_ms,
    )
    unsigned = sign_record(root)
    records: list[Proposable] = [root]
    for card in founders:
        records += _of_card(unsigned, card, now_ms)
    return write_proposal(root, records)


def propose_enrolment(card: Card, founded: Founded, now_ms: int) -> bytes:
    """The org of a card and its issuer under the root in force, to be signed by its holders."""
    require_living_root(founded, now_ms)
    others = [org.record for org in founded.orgs if org.record.inception != card.org]
    if any(other.name == card.name for other in others):
        raise StateError(
            f"an organisation named {card.name!r} already exists",
            hint="choose another name for the card",
        )
    return write_proposal(founded.root.record, _of_card(founded.root, card, now_ms))


def _of_card(root: Signed[RootRecord], card: Card, now_ms: int) -> list[Proposable]:
    org = make_org(
        root,
        name=card.name,
        keys=card.org_keys,
        threshold=card.org_threshold,
        next_digests=card.org_nexts,
        next_threshold=card.org_threshold,
        namespaces=card.namespaces,
        regions=card.regions,
        assertions=card.assertions,
        node_quota=card.node_quota,
        not_before_ms=now_ms,
    )
    issuer = issuer_of(sign_record(org), (), card.issuer_key, card.issuer_next, now_ms)
    return [org, issuer.record]


def _require_distinct(founders: Sequence[Card]) -> None:
    names = [card.name for card in founders]
    keys = [key for card in founders for key in (card.root_key, *card.org_keys, card.issuer_key)]
    if len(set(names)) < len(names):
        raise ConfigError("two cards have the same name", hint="each founder needs a unique name")
    if len(set(keys)) < len(keys):
        raise ConfigError(
            "the same key appears twice on the cards",
            hint="each founder must generate its own keys",
        )


def write_proposal(
    root: RootRecord, records: Sequence[Proposable], revealed: Sequence[PublicKey] = ()
) -> bytes:
    """The records, parents first, for the holders of a root and of keys that are revealed."""
    return _proposal((*(entry.key for entry in root.keys), *revealed), records, ())


def propose_revocation(
    revocation: RevocationRecord,
    asked: Sequence[PublicKey],
    evidence: Sequence[bytes],
    pages: Sequence[HeadPage] = (),
) -> bytes:
    """The end of an identity, for the keys that are asked; `evidence` proves whose end it is."""
    return _proposal(asked, [revocation], evidence) + write_pages(pages)


def _proposal(
    asked: Sequence[PublicKey], records: Sequence[Proposable], evidence: Sequence[bytes]
) -> bytes:
    ceremony = Ceremony(
        holders=tuple(key.digest for key in asked),
        bodies=tuple(record.to_body() for record in records),
        evidence=tuple(evidence),
    )
    return armour(PROPOSAL, ceremony.to_body())


def read_ceremony(untrusted: bytes) -> tuple[Proposable, ...]:
    """What a holder is asked to sign, to be shown before signing; raises `MalformedFrame`."""
    ceremony = _read(untrusted)
    records = tuple(parse_body_untrusted(body) for body in ceremony.bodies)
    for proposed in records:
        if not isinstance(proposed, Proposable):
            raise MalformedFrame(
                f"a {proposed.LABEL} record cannot be signed in a ceremony", hint=ODD
            )
        if isinstance(proposed, RevocationRecord) and len(records) > 1:
            raise MalformedFrame("the proposal mixes a revocation with other records", hint=ODD)
    if not records:
        raise MalformedFrame("the proposal is empty", hint=ODD)
    return cast("tuple[Proposable, ...]", records)


def read_evidence(untrusted: bytes, now_ms: int) -> Founded | None:
    """What a revocation's proposal proves, every record judged; None for other proposals."""
    evidence = _read(untrusted).evidence
    return read_envelopes(evidence, now_ms) if evidence else None


# Signatures.


def sign_ceremony(untrusted: bytes, keyring: Keyring) -> bytes:
    """The file that a holder mails back: all that the keyring's root and org keys may sign."""
    records, holders = read_ceremony(untrusted), _read(untrusted).holders
    places: list[int] = []
    partials: list[bytes] = []
    for place, proposed in enumerate(records):
        for key in _keys_for(proposed, records, holders, keyring):
            places.append(place)
            partials.append(_partial(proposed, key))
    if not places:
        raise StateError(
            "this keyring has no key that can sign this proposal",
            hint="check that you are using the right proposal and the right organisation's keyring",
        )
    signature = CeremonySignature(
        ceremony=_id_of(untrusted), places=tuple(places), partials=tuple(partials)
    )
    return armour(SIGNATURE, signature.to_body())


def _keys_for(
    proposed: Proposable, records: Sequence[Proposable], holders: Sequence[bytes], keyring: Keyring
) -> list[SigningKey]:
    """The keys that are asked: for a root's successor both the present one and the next."""
    roots = (keyring.signer(ROOT_KEY), keyring.next_signer(ROOT_KEY))
    keys: list[SigningKey] = []
    if isinstance(proposed, IssuerRecord):
        orgs = [o for o in records if isinstance(o, OrgRecord) and o.inception == proposed.org]
        asked = [key.digest for key in orgs[-1].keys] if orgs else holders
        keys += [key for key in all_signers(keyring, ORG_KEY) if key.public.digest in asked]
    else:
        own = all_signers(keyring, ORG_KEY) if isinstance(proposed, RevocationRecord) else ()
        keys += [key for key in (*roots, *own) if key.public.digest in holders]
    if isinstance(proposed, OrgRecord | IssuerRecord) and proposed.generation:
        keys += _revealed(proposed, holders, keyring)
    return keys


def _revealed(
    proposed: OrgRecord | IssuerRecord, holders: Sequence[bytes], keyring: Keyring
) -> list[SigningKey]:
    """The successor key that a rotation reveals, provided that it commits to one of ours."""
    held = all_signers(keyring, ORG_KEY if isinstance(proposed, OrgRecord) else ISSUER_KEY)
    for at, key in enumerate(held[1:], 1):
        if key.public in keys_of(proposed) and key.public.digest in holders:
            if not any(each.public.digest in commitment_of(proposed)[0] for each in held[at + 1 :]):
                raise StateError("the rotation commits to a key that is not yours", hint=ODD)
            return [key]
    return []


def _partial(proposed: Proposable, key: SigningKey) -> bytes:
    """The body of a `roots.Partial`; issuers are signed in the same shape."""
    return unarmour(PARTIAL, sign_proposal(propose(proposed), key))


def _read(untrusted: bytes) -> Ceremony:
    return Ceremony.from_body_untrusted(_body_of(untrusted))


def _id_of(untrusted_proposal: bytes) -> bytes:
    return Ceremony.id_of(_body_of(untrusted_proposal))


def _body_of(untrusted_proposal: bytes) -> bytes:
    return unarmour(PROPOSAL, without_pages(untrusted_proposal), TEXT_BYTES_MAX)


# Combining.


def combine_ceremony(
    untrusted_proposal: bytes,
    untrusted_signatures: Sequence[bytes],
    now_ms: int,
    founded: Founded | None = None,
) -> bytes:
    """The federation's file: what `founded` holds and the proposed records, all verified.

    Of a revocation the file that ends its subject wherever it is admitted. An issuer whose
    organisation has not signed is left out; `issuer_for` makes it later. Raises `MalformedFrame`
    for a damaged file and `StateError` for a bad, foreign or missing signature, saying which file
    and who has still to sign.
    """
    records = read_ceremony(untrusted_proposal)
    gathered = _gather(untrusted_proposal, untrusted_signatures, len(records))
    founded = founded or read_evidence(untrusted_proposal, now_ms)
    done: dict[bytes, Signed[Record]] = {}

    def known(record_id: RecordId) -> Signed[Record] | None:
        found = done.get(record_id)
        return found or (founded.state.signed(record_id) if founded else None)

    for proposed, partials in zip(records, gathered, strict=True):
        if isinstance(proposed, IssuerRecord) and not partials:
            continue
        signed = combine(propose(proposed), [armour(PARTIAL, each) for each in partials], known)
        done[signed.id] = cast("Signed[Record]", signed)
    first = founded or Founded(TrustState(_federation_of(records), TrustConfig()), ())
    envelopes = [signed.to_bytes() for signed in done.values()]
    if isinstance(records[0], RevocationRecord):
        file = write_revocation(_read(untrusted_proposal).evidence, envelopes[0], now_ms)
        return file + write_pages(read_pages(untrusted_proposal))
    return write_federation(first, envelopes, now_ms)


def _federation_of(records: Sequence[Proposable]) -> FederationId:
    """The federation that a proposal founds; one that rests on another is combined under it."""
    first = records[0]
    if isinstance(first, RootRecord):
        return federation_of(sign_record(first))
    return FederationId(first.federation)


def _gather(
    untrusted_proposal: bytes, untrusted_signatures: Sequence[bytes], count: int
) -> list[list[bytes]]:
    """The partial signatures of each record of the proposal, in the order of the files."""
    ceremony = _id_of(untrusted_proposal)
    gathered: list[list[bytes]] = [[] for _ in range(count)]
    for position, untrusted in enumerate(untrusted_signatures, 1):
        try:
            found = CeremonySignature.from_body_untrusted(
                unarmour(SIGNATURE, untrusted, TEXT_BYTES_MAX)
            )
        except MalformedFrame as error:
            raise MalformedFrame(f"signature file {position}: {error}", hint=error.hint) from None
        if found.ceremony != ceremony:
            raise StateError(
                f"signature file {position} is for a different proposal",
                hint=f"ask its holder to sign proposal {ceremony.hex()[:12]}",
            )
        if len(found.places) != len(found.partials) or max(found.places, default=0) >= count:
            raise MalformedFrame(f"signature file {position} does not match the proposal", hint=ODD)
        for place, partial in zip(found.places, found.partials, strict=True):
            gathered[place].append(partial)
    return gathered
