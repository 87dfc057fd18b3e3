"""Whether a restored node may rely on the revocations that it knows.

A backup lacks the revocations made after it. A node that can sign for others therefore marks its
store when it is restored, copied or reverted, and renews no earlier identity of an organisation
until that organisation's revocations are *confirmed*.

A peer confirms them by sending its list, for every organisation but its own: it may be the very
node that was revoked, or belong to the organisation that was expelled. The operator confirms them
for all organisations, but only for the nodes known here, because it cannot revoke the others.

In the store's `meta`, `revocations-confirmed` says when the store was restored, and who has
confirmed its revocations. `revocations-kept` marks a restore that lost none, until the next start.
`last-contact` is the time of the last contact with the federation, in 8 bytes; without it, the
newest node record of another organisation counts.
"""

from __future__ import annotations

from typing import Final

from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.trust.identity.departures import departures
from hive.trust.records import NodeRecord, OrgRecord
from hive.trust.verification.chain import Chain
from hive.trust.verification.checks import begins_ms
from hive.trust.verification.state import TrustState
from hive.wire.codec import Array, Fields, Integer, Octets, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, RecordId

CONFIRMATION_META: Final = "revocations-confirmed"
WITNESS_COUNT_MAX: Final = 8
NODE_COUNT_MAX: Final = 65_536
CONFIRM_HINT: Final = (
    "repeat the revocations made since the backup or snapshot, then run "
    "`hive confirm-revocations` on the restored node"
)
_ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)
_SAVED: Final = Fields(
    (Integer(), Integer(), Array(_ID, WITNESS_COUNT_MAX), Array(_ID, NODE_COUNT_MAX))
)
_ISSUED_BY_ISSUER: Final = 3
"""The position in a chain of the record that the issuer signed."""


def unconfirmed_mark(now_ms: int) -> PutMeta:
    """The write that marks a store as possibly lacking revocations made before `now_ms`."""
    return PutMeta(CONFIRMATION_META, encode((now_ms, 0, (), ())))


class Confirmation:
    """What is confirmed so far."""

    def __init__(self, trust: TrustState, own_org: bytes) -> None:
        self._trust, self._own_org = trust, own_org
        self.restored_ms = 0
        """When the store was marked; 0 if it never was."""
        self.operator_ms = 0
        """When the operator last confirmed the revocations; 0 if never."""
        self._witnesses: tuple[bytes, ...] = ()
        """The organisations of the peers whose revocations this node has all received."""
        self._nodes: dict[bytes, None] = {}
        """The organisation's nodes that were known when the operator confirmed."""
        self._version = -1
        self._earlier_orgs: dict[bytes, None] = {}
        self._gone_before: dict[bytes, None] = {}

    def load(self, reader: StoreReader) -> None:
        noted(reader, CONFIRMATION_META, self._parse)

    def _parse(self, note: bytes) -> None:
        saved = decode_untrusted(note, _SAVED, bytes_max=2 * DIGEST_BYTES * NODE_COUNT_MAX)
        self.restored_ms, self.operator_ms, witnesses, nodes = saved
        self._witnesses, self._nodes = tuple(witnesses), dict.fromkeys(nodes)
        self._version = -1

    def add_witness(self, org: bytes) -> PutMeta:
        """Records a peer's confirmation. Returns the write that saves it."""
        self._witnesses += (org,)
        return self._saved()

    def confirm(self, now_ms: int) -> PutMeta:
        """Records the operator's confirmation. Returns the write that saves it."""
        records = (each.record for each in self._trust.records_of(NodeRecord))
        own = (x for x in records if isinstance(x, NodeRecord) and x.org == self._own_org)
        self.operator_ms, self._nodes = now_ms, {each.inception: None for each in own}
        return self._saved()

    def _saved(self) -> PutMeta:
        nodes = tuple(self._nodes)[:NODE_COUNT_MAX]
        saved = self.restored_ms, self.operator_ms, self._witnesses, nodes
        return PutMeta(CONFIRMATION_META, encode(saved))

    def _members(self) -> dict[bytes, None]:
        """The members that had joined before the restore. Later ones know nothing of that time."""
        trust = self._trust
        if self._version != trust.version:
            gone = departures(trust)
            records = (each.record for each in trust.records_of(OrgRecord))
            self._earlier_orgs = {self._own_org: None} | {
                each.inception: None
                for each in records
                if isinstance(each, OrgRecord) and each.inception not in gone
                if each.not_before_ms < self.restored_ms
            }
            self._gone_before = {x: None for x in gone if gone[x].at_ms < self.restored_ms}
            self._version = trust.version
        return self._earlier_orgs

    def _lacks_witness(self, org: bytes) -> bool:
        if not self.restored_ms or org not in self._members():
            return False
        return all(each == org or each in self._gone_before for each in self._witnesses)

    def wants_witness(self, org: bytes | None) -> bool:
        """Whether the list of a peer of this organisation would confirm anything more."""
        if not self.restored_ms or org in self._witnesses or org not in self._members():
            return False
        has_use = any(each != org and self._lacks_witness(each) for each in self._members())
        return has_use and len(self._witnesses) < WITNESS_COUNT_MAX

    def is_in_doubt(self, org: bytes) -> bool:
        """Whether a revocation of an organisation, or within it, may be missing here."""
        return not self.operator_ms and self._lacks_witness(org)

    def awaits_partner(self) -> bool:
        """Whether the node had partners when it was restored, and has heard from none since."""
        return self.is_in_doubt(self._own_org) and len(self._members()) > 1

    def doubts(self, member: Chain) -> bool:
        """Whether a node or agent may have been revoked without this node's knowledge.

        A record that an issuer signed after the restore is not in doubt.
        """
        if member.org != self._own_org or not self._lacks_witness(member.org):
            return False
        if self.operator_ms and (member.kind != NodeRecord.LABEL or member.identity in self._nodes):
            return False
        issued = self._trust.recalled(RecordId(member.record_ids[_ISSUED_BY_ISSUER]))
        return issued is None or begins_ms(issued.record) < self.restored_ms

    def predates_restore(self, signed_ms: int) -> bool:
        """Whether what this organisation signed at that time may have been withdrawn since."""
        return signed_ms < self.restored_ms and self.is_in_doubt(self._own_org)

    def withholds_from(self, node: Chain) -> bool:
        """Whether a node gets no data and no freshness statement yet.

        Without another organisation no peer could end that, so its record is honoured while valid.
        """
        return self.doubts(node) and len(self._members()) > 1
