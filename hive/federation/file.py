"""Federation files (root, organisations, issuers) and revocation files, verified on read."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Final, cast

from hive.custody.signer import Keyring
from hive.errors import MalformedFrame, NotPermitted, StateError
from hive.federation.cards import ISSUER_KEY, ORG_KEY, ROOT_KEY
from hive.federation.seal_files import verified_pages, without_pages
from hive.lazy_dataclass import dataclass
from hive.trust.capability import ALL_ACTIONS, FOREVER_MS, Capability
from hive.trust.crypto.armour import SEALED_ARMOUR_BYTES_MAX, armour, unarmour
from hive.trust.crypto.keys import PublicKey, SigningKey
from hive.trust.envelope import ENVELOPE_BYTES_MAX, Signed, page_envelopes, parse_untrusted
from hive.trust.identity.issuing import make_issuer
from hive.trust.records import (
    SEAL_BYTES_MAX,
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    RootRecord,
)
from hive.trust.roots import federation_of
from hive.trust.verdicts import Admitted, Reason, TrustRefusal
from hive.trust.verification.checks import precedence
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.codec import Array, Octets
from hive.wire.ids import Digest, FederationId, RecordId
from hive.wire.schema import Record, record

FEDERATION: Final = "HIVE FEDERATION"
REVOCATION: Final = "HIVE REVOCATION"
RECORD_COUNT_MAX: Final = 4_096
FILE_BYTES_MAX: Final = 4 * 1_024 * 1_024
TEXT_BYTES_MAX: Final = 2 * FILE_BYTES_MAX
"""The limit for a file as text armour."""
_FRAMING_BYTES: Final = 8 * RECORD_COUNT_MAX
ODD: Final = "do not use the file; contact its sender"

REMEDIES: Final = {
    Reason.NOT_YET_VALID: "synchronise both machines' clocks and try again",
    Reason.SIGNER_SUPERSEDED: (
        "that root has been superseded: propose again, passing the file with the newest root to "
        "`--federation`"
    ),
}
"""What helps against a refusal that is nobody's ill will."""


@record("federation", 1, bytes_max=FILE_BYTES_MAX, kw_only=True)
class FederationFile(Record):
    """Envelopes in an order in which they are admitted, R(0) first."""

    envelopes: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), RECORD_COUNT_MAX)]


@record("revocation-file", 1, bytes_max=FILE_BYTES_MAX + SEAL_BYTES_MAX, kw_only=True)
class RevocationFile(Record):
    """A revocation behind the records that it rests on, R(0) first: any node can admit it."""

    envelopes: Annotated[
        tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), RECORD_COUNT_MAX + 1)
    ]


@dataclass(frozen=True, slots=True)
class Founded:
    """A federation's file, verified: what it holds and the state that admitted it."""

    state: TrustState
    envelopes: tuple[bytes, ...]

    @property
    def root(self) -> Signed[RootRecord]:
        """The root in force."""
        root = self.state.root
        assert root is not None
        return root

    @property
    def orgs(self) -> tuple[Signed[OrgRecord], ...]:
        """The organisations, in the order of the file."""
        return cast("tuple[Signed[OrgRecord], ...]", self.state.records_of(OrgRecord))

    @property
    def issuers(self) -> tuple[Signed[IssuerRecord], ...]:
        """The issuers, in the order of the file."""
        return cast("tuple[Signed[IssuerRecord], ...]", self.state.records_of(IssuerRecord))

    @property
    def current_orgs(self) -> tuple[Signed[OrgRecord], ...]:
        return current_orgs(self.state)

    @property
    def current_issuers(self) -> tuple[Signed[IssuerRecord], ...]:
        return current_issuers(self.state)

    def org_of(self, keyring: Keyring) -> Signed[OrgRecord]:
        """The organisation whose key the keyring holds; `StateError` where there is none."""
        own = keyring.signer(ORG_KEY).public
        found = [org for org in self.orgs if own in org.record.keys]
        if not found:
            raise StateError(
                "no organisation in this federation matches the keyring's org key",
                hint="use the federation file that enrols this organisation, or another "
                "organisation's keyring",
            )
        return found[-1]


def newest[T: (IssuerRecord, OrgRecord)](
    records: Iterable[Signed[T]], now_ms: int = FOREVER_MS
) -> tuple[Signed[T], ...]:
    """The newest record of each identity: highest generation, then latest beginning until now."""
    found: dict[bytes, Signed[T]] = {}
    for signed in records:
        before = found.get(signed.record.inception)
        if before is None or precedence(signed.record, now_ms) >= precedence(before.record, now_ms):
            found[signed.record.inception] = signed
    return tuple(found.values())


def ends_ms(trust: TrustState, signed: Signed[Record] | Signed[OrgRecord]) -> int:
    """When a root, organisation or issuer counts no more: with the first that it rests on."""
    chain = trust.chain_of(signed.id)
    if chain is not None:
        return chain.not_after_ms
    return signed.record.not_after_ms if isinstance(signed.record, RootRecord) else 0


def require_living_root(founded: Founded, now_ms: int) -> None:
    """Raises `StateError` where the root in force ended: nothing that it signs would live."""
    root = founded.root.record
    if now_ms > root.not_after_ms:
        raise StateError(
            f"the root has expired: R({root.number})",
            hint="the root holders must sign a successor first; each starts with `hive found "
            "succeed`",
        )


def require_living_org(founded: Founded, org: Signed[OrgRecord], now_ms: int) -> None:
    """The same of an organisation, which ends with the root that signed it too."""
    require_living_root(founded, now_ms)
    if now_ms > ends_ms(founded.state, cast("Signed[Record]", org)):
        raise StateError(
            f"the organisation's record has expired: {org.record.name}",
            hint="the root holders must renew it first with `hive org propose --renew`; if they "
            "already have, use the new federation file",
        )


def orgs_of(trust: TrustState) -> tuple[Signed[OrgRecord], ...]:
    """Every org record."""
    return cast("tuple[Signed[OrgRecord], ...]", trust.records_of(OrgRecord))


def issuers_of(trust: TrustState) -> tuple[Signed[IssuerRecord], ...]:
    """Every issuer record."""
    return cast("tuple[Signed[IssuerRecord], ...]", trust.records_of(IssuerRecord))


def current_orgs(trust: TrustState) -> tuple[Signed[OrgRecord], ...]:
    """Each organisation's newest record, passing over those that a wrong clock post-dated."""
    return newest(orgs_of(trust), trust.now_ms)


def current_issuers(trust: TrustState) -> tuple[Signed[IssuerRecord], ...]:
    """Each issuer's newest record, passing over those that a wrong clock post-dated."""
    return newest(issuers_of(trust), trust.now_ms)


def holds_root(trust: TrustState, keyring: Keyring) -> bool:
    """Whether the root in force names this keyring's root key. Other members have one too."""
    if trust.root is None or ROOT_KEY not in keyring.names():
        return False
    held = keyring.signer(ROOT_KEY).public, keyring.next_signer(ROOT_KEY).public
    return any(each.key in held for each in trust.root.record.keys)


def lineage(
    trust: TrustState, only: bytes | None = None, now_ms: int = FOREVER_MS
) -> tuple[bytes, ...]:
    """Every root, the newest orgs and issuers and what these rest on, parents first.

    `only` names one org; None is all of them. What begins after `now_ms` was signed by a clock that
    was ahead: it stands in for nothing yet.
    """
    orgs, issuers = newest(orgs_of(trust), now_ms), newest(issuers_of(trust), now_ms)
    wanted = [org.id for org in orgs if only in (None, org.record.inception)]
    wanted += [issuer.id for issuer in issuers if only in (None, issuer.record.org)]
    return what_rests_under(trust, wanted)


def what_rests_under(trust: TrustState, wanted: Iterable[RecordId]) -> tuple[bytes, ...]:
    """Every root that reigned, these records and all they rest on, in order of admission."""
    roots = [signed.id for signed in trust.records_of(RootRecord)]
    waiting = [*(root for root in roots if trust.reign_ends_ms(root)), *wanted]
    kept: dict[RecordId, Signed[Record]] = {}
    while waiting:
        record_id = waiting.pop()
        signed = trust.recalled(record_id)
        if signed is None or record_id in kept:
            continue
        kept[record_id] = signed
        waiting += trust.dependencies_of(signed.record)
    kinds = RootRecord, OrgRecord, IssuerRecord, NodeRecord, AgentRecord
    return tuple(each.to_bytes() for each in trust.in_order(kept) if isinstance(each.record, kinds))


def remedy_of(
    refusal: str, otherwise: str = "check this machine's clock and disk, and try again"
) -> str:
    """The hint for a refused record, given the reason. `hive doctor` does not report these."""
    found = (hint for reason, hint in REMEDIES.items() if refusal.startswith(reason.value))
    return next(found, otherwise)


def founded_of(federation: FederationId, untrusted: Sequence[bytes], now_ms: int) -> Founded:
    """What envelopes say, in their order, every record judged; raises `MalformedFrame`."""
    state = TrustState(federation, TrustConfig())
    for envelope in untrusted:
        verdict = state.admit(envelope, now_ms)
        if isinstance(verdict, Admitted):
            continue
        why = f"{verdict.reason}: {verdict.detail}" if isinstance(verdict, TrustRefusal) else ""
        raise MalformedFrame(
            f"the file does not verify ({why or 'its trust chain is incomplete'})",
            hint=remedy_of(why, ODD),
        )
    if state.root is None:
        raise MalformedFrame("the file contains no root", hint=ODD)
    return Founded(state, tuple(untrusted))


def write_federation(founded: Founded, fresh: Sequence[bytes], now_ms: int) -> bytes:
    """The file with fresh records and without what newer ones have replaced, all verified."""
    federation = founded.state.federation
    whole = founded_of(federation, (*founded.envelopes, *fresh), now_ms)
    for signed in map(parse_untrusted, fresh):
        if isinstance(signed.record, OrgRecord) and whole.state.chain_of(signed.id) is None:
            reason = Reason.SIGNER_SUPERSEDED
            message = f"the new record is void ({reason}: its root had been replaced)"
            raise MalformedFrame(message, hint=REMEDIES[reason])
    envelopes = lineage(whole.state)
    if (
        len(envelopes) > RECORD_COUNT_MAX
        or sum(map(len, envelopes)) > FILE_BYTES_MAX - _FRAMING_BYTES
    ):
        raise StateError(
            f"a federation file can hold at most {RECORD_COUNT_MAX} records and 4 MiB",
            hint="combine using the founders' original file; nodes learn about other "
            "organisations from peers",
        )
    return armour(FEDERATION, FederationFile(envelopes=envelopes).to_body())


def read_federation(untrusted: bytes, now_ms: int) -> Founded:
    """A federation's file, every record judged as a node would; raises `MalformedFrame`."""
    envelopes = FederationFile.from_body_untrusted(
        unarmour(FEDERATION, untrusted, TEXT_BYTES_MAX)
    ).envelopes
    return read_envelopes(envelopes, now_ms)


def read_envelopes(untrusted: Sequence[bytes], now_ms: int) -> Founded:
    """Envelopes that begin with R(0), every record judged as a node would."""
    if not untrusted:
        raise MalformedFrame("the federation file is empty", hint=ODD)
    return founded_of(FederationId(_first_id(untrusted[0])), untrusted, now_ms)


def write_revocation(evidence: Sequence[bytes], revocation: bytes, now_ms: int) -> bytes:
    """A revocation under its signatures and what it rests on, all verified."""
    whole = read_envelopes((*evidence, revocation), now_ms)
    return armour(REVOCATION, RevocationFile(envelopes=whole.envelopes).to_body())


def read_revocation(
    untrusted: bytes, now_ms: int, *, needs_pages: bool = True
) -> tuple[Founded, Signed[RevocationRecord]]:
    """A revocation's file, every record judged as a node would; raises `MalformedFrame`.

    The envelopes end with the pages of a paged seal, unless they come from elsewhere.
    """
    body = unarmour(REVOCATION, without_pages(untrusted), SEALED_ARMOUR_BYTES_MAX)
    founded = read_envelopes(RevocationFile.from_body_untrusted(body).envelopes, now_ms)
    found = founded.state.records_of(RevocationRecord)
    if len(found) != 1:
        raise MalformedFrame(f"expected one revocation in the file, found {len(found)}", hint=ODD)
    if needs_pages and (pages := verified_pages(untrusted, found[0].record)):
        founded = Founded(founded.state, (*founded.envelopes, *page_envelopes(found[0].id, pages)))
    return founded, cast("Signed[RevocationRecord]", found[0])


def _first_id(envelope: bytes) -> bytes:
    first = parse_untrusted(envelope)
    if not isinstance(first.record, RootRecord):
        raise MalformedFrame("the file does not begin with a root", hint=ODD)
    return federation_of(cast("Signed[RootRecord]", first))


def issuer_of(
    org: Signed[OrgRecord],
    signers: Sequence[SigningKey],
    key: PublicKey,
    next_digest: bytes,
    now_ms: int,
) -> Signed[IssuerRecord]:
    """An issuer that may issue all that its org owns."""
    return make_issuer(
        org,
        signers,
        key=key,
        next_key_digest=Digest(next_digest),
        capabilities=tuple(
            Capability(prefix, ALL_ACTIONS, org.record.regions, org.record.assertions, FOREVER_MS)
            for prefix in org.record.namespaces
        ),
        not_before_ms=now_ms,
    )


def issuer_for(founded: Founded, keyring: Keyring, now_ms: int) -> Signed[IssuerRecord]:
    """The issuer of the keyring's org: from the file where it is there and lives, else new."""
    org, own = founded.org_of(keyring), keyring.signer(ISSUER_KEY).public
    require_living_org(founded, org, now_ms)
    for issuer in reversed(founded.issuers):
        is_living = now_ms <= ends_ms(founded.state, cast("Signed[Record]", issuer))
        if issuer.record.key == own and is_living:
            return issuer
    if org.record.threshold > 1:
        raise NotPermitted(
            f"{org.record.name} requires {org.record.threshold} keys to sign an issuer",
            hint="collect its keepers' signatures: `hive org propose --renew NAME --issuers-only`",
        )
    successor = keyring.next_signer(ISSUER_KEY).public.digest
    return issuer_of(org, (keyring.signer(ORG_KEY),), own, successor, now_ms)
