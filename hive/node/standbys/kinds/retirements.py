"""Keeps the issuer's signed statements that retirements of namespaces have taken effect.

A reset of the governance log can drop a retirement. Every node of the organisation keeps the
statement, so that an issuer can then repeat it (`hive.api.policy.dropped_retirements`).

- A vote would be no proof, because the approvers may have rejected the proposal afterwards.
- A statement counts only under the issuer's current key, and is signed only for a vote under that
  key. Replacing the key therefore ends whatever a thief of the old one has signed or voted for.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hive.custody.file import StoredKey
from hive.federation.file import current_issuers
from hive.node.concurrency.committing import commit_in_order
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.base import MetaKind, SharingNode, meta_names
from hive.node.trust import signing
from hive.policy.actions import Action, Proposal, Vote
from hive.policy.approvals import policy_of
from hive.protocol.ports import PutMeta
from hive.trust.crypto.keys import SIGNATURE_BYTES, PublicKey, verify
from hive.trust.identity.standbys import is_issuer_key_stolen
from hive.trust.verification.chain import Chain
from hive.wire.codec import Fields, Octets, decode_untrusted, encode
from hive.wire.ids import Digest, digest

PREFIX: Final = "retirement-proof/"
LABEL: Final = "retirement-proof"
ROW_BYTES_MAX: Final = 256 * 1_024
_ROW: Final = Fields((Octets(1, ROW_BYTES_MAX), Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)))


def _parsed(untrusted: bytes) -> tuple[Proposal, bytes]:
    proposal, signature = decode_untrusted(untrusted, _ROW, bytes_max=ROW_BYTES_MAX)
    return Proposal.from_body_untrusted(proposal), signature


class RetirementProofs(MetaKind):
    """One row for each retirement. Available as `node.kinds.retirement_proofs`."""

    name = "retirement-proofs"
    prefix = PREFIX
    is_optional = True

    def __init__(self, node: SharingNode) -> None:
        super().__init__(node)
        self.merge_count = 0

    async def sign_new(self, actions: Iterable[Action], issuer: StoredKey) -> None:
        """Signs, stores and sends a proof of each active retirement that the issuer approved."""
        for action in actions:
            proposal = action.proposal
            name = PREFIX + proposal.namespace
            if self._is_approved_retirement(action, issuer.public) and not self.read(name.encode()):
                signature = await signing.run(issuer.sign, LABEL, self._subject(proposal))
                writes = [PutMeta(name, encode((proposal.to_body(), signature)))]
                await commit_in_order(self._node.store, writes)
                self.publish(writes)

    def _is_approved_retirement(self, action: Action, key: PublicKey) -> bool:
        proposal = action.proposal
        return (
            action.state == "active"
            and proposal.namespace in self._node.access.policies.retired
            and any(
                vote.approves and verify(key, Vote.LABEL, vote.subject, vote.signature)
                for vote in action.votes
            )
            and policy_of(proposal).retired
        )

    def publish(self, writes: Iterable[PutMeta]) -> None:
        self._node.standbys.digests.changed(self.name, [write.name.encode() for write in writes])

    def dropped(self) -> list[Proposal]:
        """The proven retirements that the log lacks. None while a thief has the issuer key."""
        node = self._node
        if is_issuer_key_stolen(node.trust, node.own.org):
            return []
        rows = (
            self.read(name.encode())
            for name in meta_names(node.store, PREFIX)
            if not node.access.policies.of(name.removeprefix(PREFIX)).is_retired
        )
        return [_parsed(row.value)[0] for row in rows if row]

    def read(self, key: bytes) -> Row | None:
        row = super().read(key)
        return row if row and self._is_signed(row.value) else None

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        if ours == theirs:
            return ours
        return max(ours, theirs, key=lambda row: (self._is_signed(row), _parsed(row)[0].at_ms, row))

    async def admitted(self, peer: Chain, rows: list[Row]) -> list[Row]:
        return [
            row
            for row in rows
            if row.key == (PREFIX + _parsed(row.value)[0].namespace).encode()
            if self._is_signed(row.value)
        ]

    async def merge(self, rows: Sequence[Row]) -> None:
        await super().merge(rows)
        self.merge_count += 1

    async def revision(self) -> object:
        return self._issuer_keys()

    def _is_signed(self, value: bytes) -> bool:
        proposal, signature = _parsed(value)
        subject = self._subject(proposal)
        return any(verify(key, LABEL, subject, signature) for key in self._issuer_keys())

    def _subject(self, proposal: Proposal) -> Digest:
        """It names the federation, because an issuer can keep its key in a move."""
        return digest(LABEL, self._node.trust.federation + proposal.id)

    def _issuer_keys(self) -> list[PublicKey]:
        trust = self._node.trust
        return [
            issuer.record.key
            for issuer in current_issuers(trust)
            if issuer.record.org == self._node.own.org
            if not trust.is_signer_locally_revoked(issuer.id)
        ]
