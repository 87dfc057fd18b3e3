"""Keeps the organisation's signed votes for the retirements of namespaces.

A reset of the governance log can drop a retirement. A node that had applied it then offers the vote
to the other nodes, and an issuer repeats it (`hive.api.policy.dropped_retirements`). A node takes
only what its issuer has signed, so a stolen node cannot have another namespace retired.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hive.federation.file import issuers_of
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.base import MetaKind, SharingNode, meta_names
from hive.policy.actions import Action, Proposal, Vote
from hive.policy.approvals import policy_of
from hive.protocol.ports import PutMeta
from hive.trust.crypto.keys import verify
from hive.trust.verification.chain import Chain
from hive.wire.codec import Fields, Octets, decode_untrusted, encode

PREFIX: Final = "retirement-vote/"
ROW_BYTES_MAX: Final = 256 * 1_024
_ROW: Final = Fields((Octets(1, ROW_BYTES_MAX), Octets(1, ROW_BYTES_MAX)))


def _parsed(untrusted: bytes) -> tuple[Proposal, Vote]:
    proposal, vote = decode_untrusted(untrusted, _ROW, bytes_max=ROW_BYTES_MAX)
    return Proposal.from_body_untrusted(proposal), Vote.from_body_untrusted(vote)


class RetirementVotes(MetaKind):
    """One row for each dropped retirement. Available as `node.kinds.retirement_votes`."""

    name = "retirement-votes"
    prefix = PREFIX

    def __init__(self, node: SharingNode) -> None:
        super().__init__(node)
        self.merge_count = 0

    def unsaved(self, actions: Iterable[Action]) -> list[PutMeta]:
        """The writes that keep the votes of the active retirements among these actions."""
        node = self._node
        return [
            PutMeta(name, encode((action.proposal.to_body(), vote.to_body())))
            for action in actions
            if action.state == "active"
            and action.proposal.namespace in node.access.policies.retired
            for vote in action.votes
            if vote.party.org == node.own.org and vote.approves and not vote.party.agent
            if not node.store.meta(name := PREFIX + action.proposal.namespace)
            if policy_of(action.proposal).retired
        ]

    def dropped(self) -> list[Proposal]:
        """The retirements with a vote that the log lacks since a reset."""
        rows = filter(None, (self.read(x.encode()) for x in meta_names(self._node.store, PREFIX)))
        return [_parsed(row.value)[0] for row in rows]

    def read(self, key: bytes) -> Row | None:
        policies = self._node.access.policies
        row = super().read(key) if policies.last_reset() else None
        return None if row is None or policies.of(_namespace(key)).is_retired else row

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        return max(ours, theirs, key=lambda value: (_parsed(value)[0].at_ms, value))

    async def admitted(self, peer: Chain, rows: list[Row]) -> list[Row]:
        return [row for row in rows if self._is_signed(row)]

    def _is_signed(self, row: Row) -> bool:
        proposal, vote = _parsed(row.value)
        if row.key != (PREFIX + proposal.namespace).encode() or vote.action != proposal.id:
            return False
        trust = self._node.trust
        issuers = filter(None, (trust.chain_of(signed.id) for signed in issuers_of(trust)))
        is_valid = vote.approves and any(
            verify(issuer.key, Vote.LABEL, vote.subject, vote.signature)
            for issuer in issuers
            if issuer.org == self._node.own.org and not trust.is_locally_revoked(issuer)
        )
        return is_valid and bool(proposal.source) and policy_of(proposal).retired

    async def merge(self, rows: Sequence[Row]) -> None:
        await super().merge(rows)
        self.merge_count += 1

    async def revision(self) -> object:
        policies = self._node.access.policies
        return policies.last_reset() and (policies.last_reset(), policies.revision)


def _namespace(key: bytes) -> str:
    return key.decode().removeprefix(PREFIX)
