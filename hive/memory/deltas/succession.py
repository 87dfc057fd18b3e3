"""Lets an organisation that has left and joined again forget what it wrote under its former name.

When a home moves out of a federation, its organisation's key signs a new *succession key*, which
the home keeps. If the home later joins that federation as another organisation, the succession key
signs that organisation's id. A forget that carries both signatures has the former organisation's
authority. It counts only if that one was retired, because a compromised key proves nothing.

The proof is the forget's first `PROOF_TARGET_COUNT` targets, which name no delta. Without a valid
proof, it is thus an ordinary forget without effect.
"""

from __future__ import annotations

from typing import Final, NamedTuple, cast

from hive.batches import batched
from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Kind
from hive.trust.crypto.keys import (
    ED25519,
    SEED_BYTES,
    Ed25519Key,
    PublicKey,
    SigningKey,
    is_sound,
    verify,
)
from hive.trust.envelope import Signed
from hive.trust.identity.departures import departures
from hive.trust.records import OrgRecord, RevocationRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.verification.state import TrustState
from hive.wire.ids import DIGEST_BYTES, DeltaId, Digest, Inception, digest

ANCHOR: Final = DeltaId(digest("hive/succession", b""))
PROOF_TARGET_COUNT: Final = 7
_GRANT: Final = "succession-grant"
_CLAIM: Final = "succession-claim"


class Succession(NamedTuple):
    """The secret that a home keeps for one former organisation."""

    org: Inception
    seed: bytes
    grant: bytes
    """The former organisation's signature of the succession key."""

    @classmethod
    def granted(cls, federation: bytes, org: Inception, key: SigningKey, seed: bytes) -> Succession:
        subject = _subject(federation, org, Ed25519Key(seed).public.octets)
        return cls(org, seed, key.sign(_GRANT, subject))

    @classmethod
    def from_bytes(cls, stored: bytes) -> Succession:
        org, rest = Inception(stored[:DIGEST_BYTES]), stored[DIGEST_BYTES:]
        return cls(org, rest[:SEED_BYTES], rest[SEED_BYTES:])

    def to_bytes(self) -> bytes:
        return self.org + self.seed + self.grant

    def proof_for(self, federation: bytes, successor: bytes) -> Proof:
        key = Ed25519Key(self.seed)
        claim = key.sign(_CLAIM, _subject(federation, self.org, successor))
        return Proof(self.org, key.public.octets, self.grant, claim)


class Proof(NamedTuple):
    """It is untrusted until `holds` accepts it."""

    org: Inception
    key: bytes
    grant: bytes
    claim: bytes

    @classmethod
    def in_forget(cls, delta: Delta) -> Proof | None:
        if delta.header.kind != Kind.FORGET or bytes(ANCHOR) not in delta.body:
            return None
        try:
            targets = ForgetBody.from_body_untrusted(delta.body).targets
        except MalformedFrame:
            return None
        if len(targets) < PROOF_TARGET_COUNT or targets[0] != ANCHOR:
            return None
        org, key, *halves = targets[1:PROOF_TARGET_COUNT]
        return cls(Inception(org), key, b"".join(halves[:2]), b"".join(halves[2:]))

    def as_targets(self) -> list[DeltaId]:
        joined = b"".join((ANCHOR, *self))
        return [DeltaId(part) for part in batched(joined, DIGEST_BYTES)]

    def holds(self, trust: TrustState, federation: bytes, successor: bytes) -> bool:
        """Whether the former organisation was retired, and has passed its authority on."""
        record = _retired_record(trust, self.org)
        key = PublicKey(ED25519, self.key)
        if record is None or record.threshold > 1 or not is_sound(key):
            return False
        granted = _subject(federation, self.org, self.key)
        claimed = _subject(federation, self.org, successor)
        is_granted = any(verify(org_key, _GRANT, granted, self.grant) for org_key in record.keys)
        return is_granted and verify(key, _CLAIM, claimed, self.claim)


def _retired_record(trust: TrustState, org: Inception) -> OrgRecord | None:
    """The last record of an organisation that has gone, unless any revocation says compromised."""
    departure = departures(trust).get(org)
    if departure is None or (chain := trust.chain_of(departure.org_record)) is None:
        return None
    revocations = map(trust.signed, trust.revocations_of(chain))
    reasons = {cast("Signed[RevocationRecord]", signed).record.reason for signed in revocations}
    if not reasons <= {RETIRED, ROTATED}:
        return None
    return cast("Signed[OrgRecord]", trust.signed(departure.org_record)).record


def _subject(federation: bytes, org: bytes, successor: bytes) -> Digest:
    return digest("hive/succession", federation + org + successor)
