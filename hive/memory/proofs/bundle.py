"""Evidence bundles: one file that anybody verifies offline, without a store or a network.

A bundle is the line `HIVE BUNDLE 1`, the SHA-256 of what follows, and one canonical array of trust
records, delta envelopes and fork proofs. The checksum detects accidental damage only. Verification
builds a trust state from the records, as a peer does, and runs the ingress checks that work offline
on every delta. It takes times from the admitting node's receipt, and checks log continuity only
among the deltas in the bundle.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import asdict
from typing import Final

from hive.errors import DeltaTooLarge, MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import DELTA_BYTES_MAX, Delta, parse_delta_untrusted
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.proofs.evidence import DeltaReport, judge_deltas, proven_forks
from hive.memory.proofs.fork import ForkProof, parse_fork_untrusted
from hive.trust.envelope import ENVELOPE_BYTES_MAX, Signed, parse_untrusted
from hive.trust.links import org_of
from hive.trust.records import FreshnessRecord, RevocationRecord, RootRecord
from hive.trust.verdicts import Admitted, TrustRefusal
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.codec import Array, Fields, Octets, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Digest, FederationId, RecordId
from hive.wire.schema import Record

MAGIC: Final = b"HIVE BUNDLE 1\n"
LINEAGE_MAGIC: Final = b"HIVE LINEAGE 1\n"
"""Starts a lineage bundle, in which a delta's id and an ordinary bundle follow."""
BUNDLE_BYTES_MAX: Final = 256 * 1_024 * 1_024
RECORD_COUNT_MAX: Final = 65_536
DELTA_COUNT_MAX: Final = 65_536
FORK_COUNT_MAX: Final = 1_024
FILE_BYTES_MAX: Final = 128 * 1_024 * 1_024
"""The largest bundle that is written. Commands read it whole and send it in one request."""
PART_BYTES_MAX: Final = FILE_BYTES_MAX // 2
"""The most bytes of a namespace's deltas per bundle. The rest is reserved for trust records."""

_COUNTS_MAX: Final = (RECORD_COUNT_MAX, DELTA_COUNT_MAX, FORK_COUNT_MAX)
BUNDLE_SHAPE: Final = Fields(
    (
        Array(Octets(1, ENVELOPE_BYTES_MAX), RECORD_COUNT_MAX),
        Array(Octets(1, DELTA_BYTES_MAX), DELTA_COUNT_MAX),
        Array(Octets(1, 2 * DELTA_BYTES_MAX + 16), FORK_COUNT_MAX),
    )
)


@dataclass(frozen=True, slots=True)
class Bundle:
    """The decoded contents of a bundle, not yet verified."""

    records: tuple[Signed[Record], ...]
    deltas: tuple[Delta, ...]
    forks: tuple[ForkProof, ...]


@dataclass(frozen=True, slots=True)
class RecordReport:
    """A trust record that was refused, and why."""

    id: str
    label: str
    reason: str
    step: str


@dataclass(frozen=True, slots=True)
class BundleReport:
    """The result of verifying a bundle.

    `is_root_trusted` is true if the caller supplied the id of the federation's first root and the
    bundle contains it. Otherwise the report shows only that the bundle is self-consistent.
    """

    federation: str
    is_root_trusted: bool
    record_count: int
    refused_records: tuple[RecordReport, ...]
    fork_count: int
    deltas: tuple[DeltaReport, ...]

    @property
    def totals(self) -> dict[str, int]:
        """How many deltas came to each verdict."""
        totals: dict[str, int] = {}
        for delta in self.deltas:
            totals[delta.verdict] = totals.get(delta.verdict, 0) + 1
        return totals

    @property
    def gap_count(self) -> int:
        """The number of gaps in the bundle's author logs."""
        return sum(not each.is_continuous for each in self.deltas if each.verdict != "refused")

    @property
    def is_valid(self) -> bool:
        """Whether there are deltas and nothing was refused. Forgotten and void deltas pass."""
        refused = self.totals.get("refused", 0)
        return bool(self.deltas) and not refused and not self.refused_records

    def to_json(self) -> str:
        """The whole report, keys sorted."""
        derived = {name: getattr(self, name) for name in ("totals", "gap_count", "is_valid")}
        plain = asdict(self) | derived
        return json.dumps(plain, indent=2, sort_keys=True)


def write_bundle(
    records: Sequence[bytes], deltas: Sequence[Delta], forks: Sequence[ForkProof] = ()
) -> bytes:
    """The file's bytes: records as given, deltas by chain and sequence, forks by id, each once.

    Raises `DeltaTooLarge` if the bundle would exceed a size or count limit.
    """
    by_id = {delta.id: delta for delta in deltas}
    ordered = sorted(by_id.values(), key=_sort_key)
    proofs = sorted({proof.id: proof for proof in forks}.items())
    plain = (
        tuple(dict.fromkeys(records)),
        tuple(delta.to_bytes() for delta in ordered),
        tuple(proof.to_bytes() for _, proof in proofs),
    )
    for items, count_max in zip(plain, _COUNTS_MAX, strict=True):
        if len(items) > count_max:
            raise _too_large(f"{len(items):,} entries")
    BUNDLE_SHAPE.check(plain)
    body = encode(plain)
    content = MAGIC + hashlib.sha256(body).digest() + body
    if len(content) > FILE_BYTES_MAX:
        raise _too_large(f"{len(content):,} bytes")
    return content


def _too_large(what: str) -> DeltaTooLarge:
    return DeltaTooLarge(
        f"{what} do not fit in one bundle",
        hint=f"select memories by id: a bundle holds at most {DELTA_COUNT_MAX:,} of them and "
        f"{FILE_BYTES_MAX:,} bytes including proofs",
    )


def cited_records(deltas: Iterable[Delta], forks: Iterable[ForkProof] = ()) -> tuple[RecordId, ...]:
    """The distinct author and node records that these deltas and fork proofs cite."""
    forked = (delta for proof in forks for delta in (proof.first, proof.second))
    cited: dict[RecordId, None] = {}
    for delta in (*deltas, *forked):
        cited[RecordId(delta.header.leaf)] = None
        if delta.receipt:
            node_record = parse_receipt_untrusted(delta.receipt).receipt.node_record
            cited[RecordId(node_record)] = None
    return tuple(cited)


def needed_records(
    trust: TrustState,
    cited: Iterable[RecordId],
    kept: Callable[[RecordId], bytes | None],
    *,
    with_revocations: bool = True,
) -> tuple[bytes, ...]:
    """The roots, chains and revocations needed to verify the cited records, parents first.

    Includes all revocations of the orgs involved, and earlier generations of rotated identities.
    `kept` reads records that the trust state has evicted.
    """
    # A root that lost to a rival decides nothing. One from a wrong clock would not verify yet.
    wanted = {x.id: x for x in trust.records_of(RootRecord) if trust.reign_ends_ms(x.id)}
    for record in cited:
        _add_with_dependencies(trust, kept, record, wanted)
    orgs = {org_of(signed): None for signed in wanted.values()}
    for signed in trust.records_of(RevocationRecord) if with_revocations else ():
        if isinstance(signed.record, RevocationRecord) and signed.record.org in orgs:
            _add_with_dependencies(trust, kept, signed.id, wanted)
    return tuple(signed.to_bytes() for signed in trust.in_order(wanted))


def needed_pages(trust: TrustState, deltas: Iterable[Delta]) -> Iterator[bytes]:
    """The pages of the paged seals that decide about these deltas, each once."""
    found: dict[RecordId, None] = {}
    for delta in deltas if trust.seal_pages.roots else ():
        chains = filter(None, map(trust.chain_of, cited_records([delta])))
        for revocation in (each for chain in chains for each in trust.revocations_of(chain)):
            held = trust.seal_pages.range_of(revocation, delta.header.chain)
            if held and held.id not in found and (page := trust.recalled(held.id)):
                found[held.id] = None
                yield page.to_bytes()


def _add_with_dependencies(
    trust: TrustState,
    kept: Callable[[RecordId], bytes | None],
    record: RecordId,
    wanted: dict[RecordId, Signed[Record]],
) -> None:
    """Adds a record and its transitive dependencies to `wanted`."""
    waiting = [record]
    while waiting:
        at = waiting.pop()
        if at in wanted:
            continue
        signed = trust.recalled(at) or _read(kept(at))
        if signed is None:
            continue
        wanted[at] = signed
        waiting += trust.dependencies_of(signed.record)


def _read(envelope: bytes | None) -> Signed[Record] | None:
    return None if envelope is None else parse_untrusted(envelope)


def _sort_key(delta: Delta) -> tuple[bytes, int, bytes]:
    return delta.header.chain, delta.header.sequence, delta.id


def parse_bundle_untrusted(untrusted: bytes) -> Bundle:
    """Decodes a bundle, or raises `MalformedFrame` saying what is wrong with it."""
    if untrusted.startswith(LINEAGE_MAGIC):
        untrusted = untrusted[len(LINEAGE_MAGIC) + DIGEST_BYTES :]
    if untrusted[: len(MAGIC)] != MAGIC:
        raise MalformedFrame(
            "this is not a version 1 hive bundle",
            hint="use a bundle from `hive export`, or a report that was saved with `--json`",
        )
    body = untrusted[len(MAGIC) + DIGEST_BYTES :]
    if hashlib.sha256(body).digest() != untrusted[len(MAGIC) : len(MAGIC) + DIGEST_BYTES]:
        raise MalformedFrame(
            "the bundle is truncated or damaged: its checksum does not match",
            hint="fetch or export it again",
        )
    records, deltas, forks = decode_untrusted(body, BUNDLE_SHAPE, bytes_max=BUNDLE_BYTES_MAX)
    bundle = Bundle(
        tuple(_parsed("record", n, parse_untrusted, raw) for n, raw in enumerate(records)),
        tuple(_parsed("delta", n, parse_delta_untrusted, raw) for n, raw in enumerate(deltas)),
        tuple(_parsed("fork proof", n, parse_fork_untrusted, raw) for n, raw in enumerate(forks)),
    )
    _require_order(bundle)
    return bundle


def _parsed[T](what: str, position: int, parse: Callable[[bytes], T], untrusted: bytes) -> T:
    try:
        return parse(untrusted)
    except MalformedFrame as error:
        raise MalformedFrame(f"{what} {position} of the bundle: {error}") from None


def _require_order(bundle: Bundle) -> None:
    places = [_sort_key(delta) for delta in bundle.deltas]
    forks = [proof.id for proof in bundle.forks]
    records = [signed.id for signed in bundle.records]
    if places != sorted(dict.fromkeys(places)) or forks != sorted(dict.fromkeys(forks)):
        raise MalformedFrame("the bundle's deltas or fork proofs are out of order or repeated")
    if len(dict.fromkeys(records)) != len(records):
        raise MalformedFrame("the bundle contains a duplicate record")
    if any(isinstance(signed.record, FreshnessRecord) for signed in bundle.records):
        raise MalformedFrame("a bundle must not contain freshness statements")


def verify_bundle(
    untrusted: bytes, trusted_root: Digest | None, now_ms: int, known: Sequence[bytes] = ()
) -> BundleReport:
    """Verifies a bundle offline; raises `MalformedFrame` if it cannot be parsed.

    `trusted_root` is the id of the federation's first root, obtained independently. With None, the
    bundle's own root is used and reported as untrusted. `known` holds further revocations to apply,
    with their dependencies. Raises `MalformedFrame` if one of those does not verify.
    """
    bundle = parse_bundle_untrusted(untrusted)
    roots = [
        signed.subject
        for signed in bundle.records
        if isinstance(signed.record, RootRecord) and not signed.record.number
    ]
    federation = FederationId(trusted_root or (roots[0] if roots else b""))
    trust = TrustState(federation, TrustConfig(leaf_count_max=RECORD_COUNT_MAX))
    refused = admit_all(trust, bundle.records, now_ms)
    if invalid := admit_all(trust, [parse_untrusted(each) for each in known], now_ms):
        raise MalformedFrame(
            f"a supplied revocation does not verify: {invalid[0].reason}",
            hint="check that it belongs to the same federation as the bundle",
        )
    forks = proven_forks(trust, bundle.forks, bundle.deltas)
    return BundleReport(
        federation.hex(),
        trusted_root is not None and trusted_root in roots,
        len(bundle.records) - len(refused),
        refused,
        len(forks),
        judge_deltas(trust, bundle.deltas, forks, now_ms),
    )


def admit_all(
    trust: TrustState, records: Sequence[Signed[Record]], now_ms: int
) -> tuple[RecordReport, ...]:
    """Admits records given in any order, retrying while it makes progress. Returns the refusals."""
    refused: list[RecordReport] = []
    waiting = list(records)
    while waiting:
        still: list[Signed[Record]] = []
        for signed in waiting:
            match trust.admit(signed.to_bytes(), now_ms):
                case Admitted():
                    pass
                case TrustRefusal(reason, _, step):
                    refused.append(_record_report(signed, reason.value, step))
                case _:
                    still.append(signed)
        if len(still) == len(waiting):
            return (*refused, *(_record_report(s, "signer_unknown", "9.3") for s in still))
        waiting = still
    return tuple(refused)


def _record_report(signed: Signed[Record], reason: str, step: str) -> RecordReport:
    return RecordReport(signed.id.hex(), signed.record.LABEL, reason, step)
