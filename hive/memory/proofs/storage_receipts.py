"""Storage receipts: a node's signed statement that deltas are synced to one of its backends.

A proof packs the receipts of one write with the trust records of their signers, so that it can be
checked offline. It contains ids but no content.

A receipt names a node record, backend, zone, namespace, time and up to 256 ids. A result carries
the proof in base64. It omits revocations that do not affect a signer, so it does not grow with
their number.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence
from typing import Annotated, Any, Final

from hive.errors import MalformedFrame
from hive.memory.durability import LMDB, Copy, require_class, shortfall
from hive.memory.own_authority import is_valid_in
from hive.memory.proofs.bundle import RECORD_COUNT_MAX, admit_all
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.crypto.keys import verify
from hive.trust.envelope import ENVELOPE_BYTES_MAX, parse_untrusted
from hive.trust.records import NodeRecord, RootRecord
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.codec import Array, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, DeltaId, Digest, FederationId, RecordId
from hive.wire.schema import Many, Record, record

PAGE_COUNT: Final = 256
"""The most delta ids in one receipt."""

ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)
Name = Annotated[str, Text(NAME_BYTES_MAX)]
Namespace = Annotated[str, Text(NAMESPACE_BYTES_MAX)]
Ids = Annotated[tuple[DeltaId, ...], Array(ID, PAGE_COUNT)]


@record("storage-receipt", 1, bytes_max=16_384)
class StorageReceipt(Record):
    """The node record fixes the signer's federation and region, and the zone of its LMDB store."""

    node_record: Annotated[RecordId, ID]
    backend: Name
    zone: Name
    namespace: Namespace
    ids: Ids
    signed_at_ms: Annotated[int, Integer()]

    @property
    def subject(self) -> Digest:
        """What the node signs."""
        return self.id_of(self.to_body())

    def signer(self, trust: TrustState) -> Chain | None:
        """The named node, if it is not revoked and was entitled to make this statement."""
        chain, signed = trust.chain_of(self.node_record), trust.recalled(self.node_record)
        if chain is None or signed is None or not isinstance(signed.record, NodeRecord):
            return None
        if self.backend == LMDB and self.zone != signed.record.zone:
            return None
        is_valid = is_valid_in(trust, chain, self.namespace, self.signed_at_ms)
        return chain if is_valid and not trust.is_locally_revoked(chain) else None

    def copy_at(self, signer: Chain) -> Copy:
        """The copy that this receipt attests."""
        return Copy(signer.identity, self.backend, signer.region, self.zone)


@record("signed-storage-receipt", 1, bytes_max=16_384)
class SignedReceipt(Record):
    """A receipt and its signature; also the frame in which a holder sends it."""

    receipt: StorageReceipt
    signature: Annotated[bytes, Octets(64, 64)]


@record("durability-proof", 1, bytes_max=64 * 1_024 * 1_024)
class DurabilityProof(Record):
    """The claim that deltas meet some classes, with its evidence."""

    namespace: Namespace
    classes: Annotated[tuple[str, ...], Array(Text(16), 64)]
    ids: Annotated[tuple[DeltaId, ...], Array(ID, 2**16)]
    receipts: Annotated[tuple[SignedReceipt, ...], Many(2**13)]
    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), RECORD_COUNT_MAX)]

    def to_view(self, trust: TrustState) -> dict[str, Any]:
        """The JSON form in an acknowledgement."""
        copies = {
            each.receipt.copy_at(chain): chain
            for each in self.receipts
            if (chain := trust.chain_of(each.receipt.node_record))
        }
        return {
            "namespace": self.namespace,
            "classes": list(self.classes),
            "copies": [
                copy._asdict() | {"node": chain.name, "org": chain.org_name}
                for copy, chain in copies.items()
            ],
            "proof": base64.b64encode(self.to_body()).decode(),
        }

    def problems(self, trust: TrustState) -> list[str]:
        """Why the receipts do not prove the claim; empty if they do."""
        found = [] if self.ids and self.classes else ["the proof claims nothing"]
        copies: dict[DeltaId, list[Copy]] = {id: [] for id in self.ids}
        for number, signed in enumerate(self.receipts, 1):
            receipt = signed.receipt
            if (signer := receipt.signer(trust)) is None:
                found.append(f"receipt {number}: no valid, unrevoked node record matches it")
            elif not verify(signer.key, receipt.LABEL, receipt.subject, signed.signature):
                found.append(f"receipt {number}: the signature is invalid")
            elif receipt.namespace == self.namespace:
                for id in receipt.ids:
                    copies.get(id, []).append(receipt.copy_at(signer))
        classes = [require_class(each) for each in self.classes]
        for id, held in copies.items():
            two_per_node = {(each.node, each.backend == LMDB): each for each in held}
            if lacking := shortfall(classes, two_per_node.values()):
                return [*found, f"{id.hex()} has only {lacking}"]
        return found


def verify_acknowledgement(
    acknowledgement: Any, trusted_root: Digest | None, now_ms: int, known: Sequence[bytes]
) -> dict[str, Any]:
    """Checks the JSON result of a write offline. The other arguments are `verify_bundle`'s.

    Raises `MalformedFrame` if it carries no readable proof.
    """
    try:
        views = acknowledgement["durability"]
        proofs = [DurabilityProof.from_body_untrusted(base64.b64decode(v["proof"])) for v in views]
        writes = [acknowledgement, *acknowledgement.get("forgets", ())]
        claimed = [(str(each["id"]), each.get("namespace")) for each in writes if "id" in each]
        claimed += [(str(id), None) for id in acknowledgement.get("ids", ())]
    except KeyError, TypeError, ValueError:
        proofs = []
    if not proofs:
        raise MalformedFrame(
            "this file has no readable storage receipts",
            hint="save the output of `hive wait ID --json`",
        )
    envelopes = dict.fromkeys([*(each for proof in proofs for each in proof.records), *known])
    records = [parse_untrusted(each) for each in envelopes]
    roots = [r.subject for r in records if isinstance(r.record, RootRecord) and not r.record.number]
    federation = FederationId(trusted_root or next(iter(roots), b""))
    trust = TrustState(federation, TrustConfig(leaf_count_max=RECORD_COUNT_MAX))
    problems = [f"{r.label} record: {r.reason}" for r in admit_all(trust, records, now_ms)]
    problems += [each for proof in proofs for each in proof.problems(trust)]
    proven = [proof.to_view(trust) for proof in proofs]
    if proven != views:
        problems.append("the listed classes or copies differ from the proof")
    covered = {id.hex(): proof.namespace for proof in proofs for id in proof.ids}
    problems += [
        f"no receipt covers {id[:64]}"
        for id, namespace in claimed
        if id not in covered or namespace not in (None, covered[id])
    ]
    return {
        "federation": federation.hex(),
        "is_root_trusted": trusted_root in roots,
        "is_valid": not problems,
        "problems": problems,
        "ids": list(covered),
        "durability": [{k: v for k, v in each.items() if k != "proof"} for each in proven],
    }
