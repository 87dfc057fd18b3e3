"""Roots: their history, how one replaces another, and the ceremonies that sign them.

Root R(k) needs signatures from m keys of R(k−1) and from m of the keys that R(k−1) committed to
(TUF 1.0 section 5.3, with KERI's pre-rotation). Versions cannot be skipped.

Root and org keys have several holders. One sends out a *proposal*, each holder returns a *partial
signature*, and anybody can combine those. The files use `armour`, which detects damage in transit.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Sequence
from typing import Annotated, Final, TypeAlias

from hive.errors import MalformedFrame, StateError
from hive.trust.crypto.armour import SEALED_ARMOUR_BYTES_MAX, armour, unarmour
from hive.trust.crypto.keys import SIGNATURE_BYTES, PublicKey, SigningKey, is_sound, verify
from hive.trust.envelope import Signature, Signed, parse_body_untrusted
from hive.trust.links import Requirement, previous_id_of, requirements, signer_id_of
from hive.trust.records import (
    ROOT_LIFE_MS,
    SEAL_BYTES_MAX,
    IssuerRecord,
    OrgRecord,
    RevocationRecord,
    RootKey,
    RootRecord,
)
from hive.wire.codec import INTEGER_MAX, Octets
from hive.wire.ids import DIGEST_BYTES, Digest, FederationId, RecordId
from hive.wire.schema import Record, record

PROPOSAL: Final = "HIVE PROPOSAL"
PARTIAL: Final = "HIVE SIGNATURE"

Proposable: TypeAlias = RootRecord | OrgRecord | IssuerRecord | RevocationRecord
"""The record kinds that separate key holders can sign in a ceremony."""


class RootHistory:
    """The sequence of roots R(0), R(1), … Of two with the same number, the smaller id wins."""

    def __init__(self) -> None:
        self._first: Signed[RootRecord] | None = None
        self._following: dict[bytes, Signed[RootRecord]] = {}
        self._reign_ends_ms: dict[bytes, int] = {}
        self._newest: Signed[RootRecord] | None = None
        self._count = 0

    @property
    def count(self) -> int:
        """The number of known roots, including those that lost to a rival."""
        return self._count

    @property
    def newest(self) -> Signed[RootRecord] | None:
        """The root in force."""
        return self._newest

    def reign_ends_ms(self, root: RecordId) -> int:
        """The start time of the root's successor; 0 if the root was never in force."""
        return self._reign_ends_ms.get(root, 0)

    def add(self, signed: Signed[RootRecord]) -> None:
        """Adds an admitted root."""
        self._count += 1
        if not signed.record.number:
            self._first = signed
        else:
            rival = self._following.get(signed.record.previous)
            if rival is None or signed.id < rival.id:
                self._following[signed.record.previous] = signed
        self._walk()

    def _walk(self) -> None:
        self._reign_ends_ms = {}
        self._newest = at = self._first
        while at is not None:
            self._newest, following = at, self._following.get(at.id)
            self._reign_ends_ms[at.id] = (
                INTEGER_MAX if following is None else following.record.not_before_ms
            )
            at = following


def first_root(
    *,
    name: str,
    keys: Sequence[RootKey],
    threshold: int,
    next_digests: Sequence[bytes],
    next_threshold: int,
    freshness_issuers: Sequence[bytes],
    freshness_threshold: int,
    not_before_ms: int,
) -> RootRecord:
    """R(0), unsigned; its id becomes the federation's."""
    return RootRecord(
        federation=b"",
        name=name,
        number=0,
        previous=b"",
        threshold=threshold,
        keys=tuple(keys),
        next_threshold=next_threshold,
        next_digests=tuple(next_digests),
        freshness_threshold=freshness_threshold,
        freshness_issuers=tuple(freshness_issuers),
        voters=(),
        rail_faults=0,
        rail_quorum=0,
        not_before_ms=not_before_ms,
        not_after_ms=not_before_ms + ROOT_LIFE_MS,
    )


def next_root(
    old: Signed[RootRecord],
    *,
    keys: Sequence[RootKey],
    threshold: int,
    next_digests: Sequence[bytes],
    next_threshold: int,
    not_before_ms: int,
) -> RootRecord:
    """R(k+1), unsigned, with new keys and dates. The other fields are those of `old`."""
    return dataclasses.replace(
        old.record,
        federation=federation_of(old),
        number=old.record.number + 1,
        previous=old.id,
        keys=tuple(keys),
        threshold=threshold,
        next_digests=tuple(next_digests),
        next_threshold=next_threshold,
        not_before_ms=not_before_ms,
        not_after_ms=not_before_ms + ROOT_LIFE_MS,
    )


def federation_of(root: Signed[RootRecord]) -> FederationId:
    """The federation that a root belongs to: the id of R(0)."""
    return FederationId(root.record.federation or root.id)


# Ceremonies.


@record("proposal", 1, bytes_max=SEAL_BYTES_MAX + 256, kw_only=True)
class Proposal(Record):
    """The body of a record that needs signatures."""

    body: Annotated[bytes, Octets(1, SEAL_BYTES_MAX)]


@record("partial", 1, bytes_max=1_024, kw_only=True)
class Partial(Record):
    """One key's signature over a proposed record."""

    subject: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    key: PublicKey
    octets: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


def propose(proposed: Proposable) -> bytes:
    """The file to mail to the holders."""
    return armour(PROPOSAL, Proposal(body=proposed.to_body()).to_body())


def read_proposal(untrusted: bytes) -> Proposable:
    """What a holder is asked to sign, to be shown before signing; raises `MalformedFrame`."""
    body = unarmour(PROPOSAL, untrusted, SEALED_ARMOUR_BYTES_MAX)
    proposal = Proposal.from_body_untrusted(body)
    proposed = parse_body_untrusted(proposal.body)
    if isinstance(proposed, Proposable):
        return proposed
    raise MalformedFrame(
        f"a {proposed.LABEL} record cannot be signed in a ceremony",
        hint="only roots, organisations, issuers and revocations can be proposed",
    )


def sign_proposal(untrusted: bytes, key: SigningKey) -> bytes:
    """The file that a holder mails back."""
    proposed = read_proposal(untrusted)
    subject = proposed.id_of(proposed.to_body())
    octets = key.sign(proposed.LABEL, subject)
    return armour(PARTIAL, Partial(subject=subject, key=key.public, octets=octets).to_body())


def combine(
    untrusted_proposal: bytes,
    untrusted_partials: Sequence[bytes],
    known: Callable[[RecordId], Signed[Record] | None] = lambda _: None,
) -> Signed[Proposable]:
    """Combines partial signatures, checking that they are valid, required and sufficient.

    `known` looks up the record's dependencies (`TrustState.signed`); R(0) has none. Raises
    `MalformedFrame` for a damaged file, and `StateError` for an invalid, unexpected or missing
    signature. The result must still pass `TrustState.admit`.
    """
    proposed = read_proposal(untrusted_proposal)
    body = proposed.to_body()
    subject = proposed.id_of(body)
    needs = _needs(proposed, known)
    entries: dict[bytes, Signature] = {}
    for position, untrusted in enumerate(untrusted_partials, 1):
        partial = _read_partial(position, untrusted, proposed.LABEL, subject)
        _require_needed(position, partial.key, needs)
        entries[partial.key.digest] = Signature(partial.key.digest, partial.octets)
    _require_enough(needs, tuple(entries))
    signatures = tuple(entries[key] for key in sorted(entries))
    return Signed(proposed, body, signatures, RecordId(subject))


def _needs(
    proposed: Proposable, known: Callable[[RecordId], Signed[Record] | None]
) -> tuple[Requirement, ...]:
    signer_id, previous_id = signer_id_of(proposed), previous_id_of(proposed)
    signer = known(signer_id) if signer_id else None
    previous = known(previous_id) if previous_id else None
    for record_id, signed in ((signer_id, signer), (previous_id, previous)):
        if record_id and signed is None:
            raise StateError(
                f"the proposal depends on unknown record {record_id.hex()[:12]}",
                hint="combine on a node in the federation, or use the file with the newest root",
            )
    return requirements(proposed, signer, previous)


def _read_partial(position: int, untrusted: bytes, label: str, subject: Digest) -> Partial:
    try:
        partial = Partial.from_body_untrusted(unarmour(PARTIAL, untrusted))
    except MalformedFrame as error:
        raise MalformedFrame(f"signature file {position}: {error}", hint=error.hint) from None
    if partial.subject != subject:
        raise StateError(
            f"signature file {position} is for a different proposal, {partial.subject.hex()[:12]}",
            hint=f"ask its holder to sign proposal {subject.hex()[:12]}",
        )
    if not is_sound(partial.key) or not verify(partial.key, label, subject, partial.octets):
        raise StateError(
            f"signature file {position} does not verify with key {partial.key.digest.hex()[:12]}",
            hint="ask its holder to sign the proposal again",
        )
    return partial


def _require_needed(position: int, key: PublicKey, needs: Sequence[Requirement]) -> None:
    if not any(key in need.keys for need in needs):
        wanted = ", ".join(need.what for need in needs)
        raise StateError(
            f"signature file {position} was signed by key {key.digest.hex()[:12]}, not one of "
            f"{wanted}",
            hint="check whether it was signed with an old key or a key for another role",
        )


def _require_enough(needs: Sequence[Requirement], signed_by: Sequence[bytes]) -> None:
    for need in needs:
        present = [
            need.holders[position] if need.holders else key.digest.hex()
            for position, key in enumerate(need.keys)
            if key.digest in signed_by
        ]
        count = len(dict.fromkeys(present))
        if count < need.threshold:
            absent = [
                need.holders[position] if need.holders else key.digest.hex()[:12]
                for position, key in enumerate(need.keys)
                if key.digest not in signed_by
            ]
            raise StateError(
                f"only {count} of {need.threshold} required signatures from {need.what} were given",
                hint=f"still to sign: {', '.join(absent) or 'no eligible signers remain'}",
            )
