"""Brings the first node of a move the revocations of its agents that it had missed.

A following node offers each such revocation as it was signed in the old federation. The first node
takes it only if a key that could revoke the agent there has signed it. So a stolen node of the new
federation cannot make one up, and the rows are bounded by the agents that moved.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final, NamedTuple

from hive.node.concurrency.signal import Signal
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.base import MetaKind, SharingNode
from hive.protocol.ports import PutMeta, noted
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.records import IssuerRecord, OrgRecord, RevocationRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.verification.chain import Chain
from hive.wire.schema import Record

MOVED_AGENTS_META: Final = "moved-agents"
MISSED_PREFIX: Final = "missed-revocation/"


class MovedAgent(NamedTuple):
    old_generation: int
    inception: str
    """Its identity in the new federation, in hex."""


class MovedAgents(NamedTuple):
    agents: dict[str, MovedAgent]
    """By old inception in hex."""
    signers: list[str]
    """The envelopes of the old organisation's and its issuers' records, in hex."""

    @classmethod
    def parse(cls, encoded: bytes) -> MovedAgents:
        agents, signers = json.loads(encoded)
        return cls({old: MovedAgent(*fields) for old, fields in agents.items()}, signers)

    def to_write(self) -> PutMeta:
        return PutMeta(MOVED_AGENTS_META, json.dumps(self).encode())

    def is_proved(self, key: bytes, untrusted: bytes) -> bool:
        """Whether a row has a valid revocation that covers the key of an agent that moved."""
        signed = parse_untrusted(untrusted)
        revocation = signed.record
        if not isinstance(revocation, RevocationRecord) or revocation.reason == ROTATED:
            return False
        agent = self.agents.get(revocation.subject.hex())
        if agent is None or key != (MISSED_PREFIX + revocation.subject.hex()).encode():
            return False
        if revocation.reason != RETIRED and revocation.generation < agent.old_generation:
            return False
        signers = (parse_untrusted(bytes.fromhex(each)).record for each in self.signers)
        return any(_has_signed(signer, signed) for signer in signers)


def _has_signed(signer: Record, signed: Signed[Record]) -> bool:
    if isinstance(signer, OrgRecord):
        return signed.signed_by(signer.keys) >= signer.threshold
    return isinstance(signer, IssuerRecord) and signed.signed_by([signer.key]) > 0


def offer_revocation(signed: Signed[RevocationRecord]) -> PutMeta:
    """The write with which a following node offers a revocation of the old federation."""
    return PutMeta(MISSED_PREFIX + signed.record.subject.hex(), signed.to_bytes())


class MissedRevocations(MetaKind):
    """One row for each agent. Available as `node.kinds.missed_revocations`."""

    name = "missed-revocations"
    is_optional = True
    prefix = MISSED_PREFIX

    def __init__(self, node: SharingNode) -> None:
        super().__init__(node)
        self.arrived = Signal()

    def moved(self) -> MovedAgents:
        """Empty unless this node moved first."""
        return noted(self._node.store, MOVED_AGENTS_META, MovedAgents.parse) or MovedAgents({}, [])

    def has_revocation_of(self, old_inception: str) -> bool:
        return bool(self._node.store.meta(self.prefix + old_inception))

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        return ours

    async def admitted(self, peer: Chain, rows: list[Row]) -> list[Row]:
        moved = self.moved()
        return [row for row in rows if moved.is_proved(row.key, row.value)]

    async def merge(self, rows: Sequence[Row]) -> None:
        await super().merge(rows)
        self.arrived.notify()
