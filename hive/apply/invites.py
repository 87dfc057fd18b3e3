"""The pinned invite that a newcomer and its sponsor both derive from the file."""

from __future__ import annotations

from hive.apply.desired import Desired, Member
from hive.federation.invites import OrgInvite, pinned_secret


def pinned_invite(desired: Desired, member: Member) -> OrgInvite:
    """Only the sponsor's copy expires."""
    federation = bytes.fromhex(desired.federation)
    sponsor = desired.members.get(member.invited_by)
    return OrgInvite(
        federation=federation,
        addresses=(sponsor.address,) if sponsor else (),
        name=member.name,
        namespaces=member.namespaces,
        shared=member.shared,
        regions=member.regions,
        assertions=member.assertions,
        node_quota=member.node_quota,
        secret=pinned_secret(federation, bytes.fromhex(member.id), member.attempt),
        not_after_ms=0,
    )
