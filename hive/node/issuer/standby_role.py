"""What a full standby stores about its role, and the rights in its own node record.

Keys pass only between nodes that a chain of invites connects, in both directions. A mark in a node
record is not enough, because a thief of the issuer key can mark any node and would then get the
next key too. For the same reason, a chain ends at a node that was revoked and not merely retired.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Final

from hive.node.issuer.own_machines import marked, personal_namespace
from hive.node.issuer.standby import STANDBY_META
from hive.protocol.core import OwnNode
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.trust.capability import CAPABILITY_COUNT_MAX, ISSUE_AGENT, Capability
from hive.trust.identity.standbys import has_standby_mark, marked_nodes, standby_mark
from hive.trust.records import IssuerRecord, NodeRecord, RevocationRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.verification.state import TrustState
from hive.wire.codec import Array, Flag, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, Inception
from hive.wire.schema import Many, Part, Record, part, record

ROLE_META: Final = "standby-role"
CHAINS_META: Final = "invite-chains"
CHAIN_COUNT_MAX: Final = 128
CHAIN_LENGTH_MAX: Final = 64
ENTRY_COUNT_MAX: Final = 1_024
"""Of invites and of key recipients. The oldest are dropped."""
_MARK_COUNT: Final = 2


@part
class KeyRecipient(Part):
    """A node that may fetch this node's keys."""

    node: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    is_own_machine: Annotated[bool, Flag()]
    """Whether it also gets the root and organisation keys, and each key's successor."""


@record("standby-role", 1, bytes_max=128 * 1_024)
class StoredRole(Record):
    personal: Annotated[str, Text(NAMESPACE_BYTES_MAX)] = ""
    """The personal namespace, if all these nodes are one person's machines."""
    invites: Annotated[
        tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), ENTRY_COUNT_MAX)
    ] = ()
    """The ids of the standby invites that this node made."""
    recipients: Annotated[tuple[KeyRecipient, ...], Many(ENTRY_COUNT_MAX)] = ()
    redeemed: Annotated[bytes, Octets(0, DIGEST_BYTES)] = b""
    """The id of the invite with which this node last became a standby."""

    def write(self) -> PutMeta:
        return PutMeta(ROLE_META, self.to_body())


@part
class InviteChain(Part):
    """If this node invited B, and B invited C, then C is a recipient `via` B."""

    recipient: KeyRecipient
    via: Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), CHAIN_LENGTH_MAX)]


@record("invite-chains", 1, bytes_max=320 * 1_024)
class InviteChains(Record):
    """Stored, and sent to another standby. Its request has no chains."""

    chains: Annotated[tuple[InviteChain, ...], Many(CHAIN_COUNT_MAX)] = ()


class StandbyRole:
    """The caller commits the writes that its methods return."""

    def __init__(self, trust: TrustState, reader: StoreReader) -> None:
        self._trust = trust
        self._reader = reader
        self.stored = noted(reader, ROLE_META, StoredRole.from_body_untrusted) or StoredRole()
        self._learned = (
            noted(reader, CHAINS_META, InviteChains.from_body_untrusted) or InviteChains()
        )

    def chains(self, org: bytes) -> list[InviteChain]:
        """One for each unrevoked node that may fetch this node's keys."""
        stolen = {
            revocation.subject
            for signed in self._trust.records_of(RevocationRecord)
            if isinstance(revocation := signed.record, RevocationRecord)
            if revocation.org == org and revocation.reason not in (RETIRED, ROTATED)
        }
        direct = (InviteChain(recipient, ()) for recipient in self.stored.recipients)
        found: dict[bytes, InviteChain] = {}
        for chain in (*direct, *self._learned.chains):
            known = self._trust.node_chain(Inception(chain.recipient.node))
            is_revoked = known is not None and self._trust.is_locally_revoked(known)
            if stolen.isdisjoint(chain.via) and not is_revoked:
                found.setdefault(chain.recipient.node, chain)
        return list(found.values())

    def extend(self, own: OwnNode, first: InviteChain, reported: Sequence[InviteChain]) -> PutMeta:
        """Adds the chains that the recipient of `first` has reported."""
        known = {chain.recipient.node: chain for chain in self.chains(own.org)}
        for chain in reported:
            node = chain.recipient.node
            via = (*first.via, first.recipient.node, *chain.via)
            is_own_machine = first.recipient.is_own_machine and chain.recipient.is_own_machine
            if own.inception not in (node, *via) and len(via) <= CHAIN_LENGTH_MAX:
                known.setdefault(node, InviteChain(KeyRecipient(node, is_own_machine), via))
        learned = tuple(chain for chain in known.values() if chain.via)
        self._learned = InviteChains(learned[:CHAIN_COUNT_MAX])
        return PutMeta(CHAINS_META, self._learned.to_body())

    def add_invite(self, invite: bytes, personal: str) -> PutMeta:
        invites = (*self.stored.invites, invite)[-ENTRY_COUNT_MAX:]
        self.stored = replace(self.stored, personal=personal, invites=invites)
        return self.stored.write()

    def add_recipient(self, node: bytes, personal: str) -> PutMeta:
        others = (recipient for recipient in self.stored.recipients if recipient.node != node)
        recipients = (*others, KeyRecipient(node, bool(personal)))[-ENTRY_COUNT_MAX:]
        self.stored = replace(self.stored, personal=personal, recipients=recipients)
        return self.stored.write()

    def add_recipients(self, inherited: Sequence[KeyRecipient], own: bytes) -> PutMeta:
        """Those of a retiring first node, which now fetch their keys here."""
        known = {one.node: one for one in (*self.stored.recipients, *inherited) if one.node != own}
        self.stored = replace(self.stored, recipients=tuple(known.values())[-ENTRY_COUNT_MAX:])
        return self.stored.write()

    def set_redeemed(self, invite: bytes) -> PutMeta:
        self.stored = replace(self.stored, redeemed=invite)
        return self.stored.write()

    def own_rights(self, own: NodeRecord, issuer: IssuerRecord) -> tuple[Capability, ...]:
        """For this node's next record; empty if it neither is nor has a full standby."""
        if self.stored.invites or self.stored.recipients:
            return standby_rights(issuer, self.stored.personal)
        model = own.capabilities
        if not model and not self._reader.meta(STANDBY_META):
            # A first node may have been restored to a time before it invited its standbys.
            standbys = marked_nodes(self._trust, own.org)
            model = standbys[0].capabilities if standbys else ()
        return standby_rights(issuer, personal_namespace(model)) if has_standby_mark(model) else ()


def standby_rights(issuer: IssuerRecord, personal: str) -> tuple[Capability, ...]:
    """The issuer's rights, with the marks of a standby and of a person's own machine.

    Rights that do not fit are not lost, because a standby issues agents with the issuer key.
    """
    issuable = [right for right in issuer.capabilities if right.actions & ISSUE_AGENT]
    rights: Sequence[Capability] = issuable[: CAPABILITY_COUNT_MAX - _MARK_COUNT]
    if personal:
        rights = marked(rights, personal)
    return *rights, standby_mark(issuer)
