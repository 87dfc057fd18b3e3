"""Notes in a node's record which use of a reusable invite admitted it.

A disk that is reverted to a snapshot loses uses from its invite ledger. The issuer counts them
again from the records of the nodes that it meets. The tag is an entry of `storage_backends`, where
it is signed and survives renewals.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from hive.trust.capability import REGION_COUNT_MAX
from hive.trust.identity.invite_ledger import InviteUse
from hive.trust.records import NodeRecord, RevocationRecord
from hive.trust.revocation import COMPROMISED
from hive.trust.verification.state import TrustState

_TAG: Final = re.compile(r"invite:([0-9a-f]{12}):([0-9]{1,4})")


def with_use(backends: Sequence[str], use: InviteUse | None) -> tuple[str, ...]:
    """The `storage_backends` of a new node. A tag that the requester sent is dropped."""
    tags = [f"invite:{use.invite.hex()[:12]}:{use.number}"] if use else []
    return (*tags, *(each for each in backends if not _TAG.fullmatch(each)))[:REGION_COUNT_MAX]


def use_of(node: NodeRecord, invite: bytes) -> int:
    """The use of an invite that admitted a node or its source; 0 if it joined with another."""
    tags = filter(None, map(_TAG.fullmatch, node.storage_backends))
    return max((int(tag[2]) for tag in tags if invite.hex().startswith(tag[1])), default=0)


def invite_tag_of(node: NodeRecord) -> str:
    """The first hex digits of the reusable invite with which a node joined; empty if none."""
    tags = filter(None, map(_TAG.fullmatch, node.storage_backends))
    return next((tag[1] for tag in tags), "")


def joined_with(trust: TrustState, org: bytes, invite_tag: str) -> list[NodeRecord]:
    """The known records of the nodes that a reusable invite admitted."""
    return [node for node in _nodes_of(trust, org) if invite_tag_of(node) == invite_tag]


def last_use(trust: TrustState, org: bytes, invite: bytes) -> int:
    """The highest use of an invite among the organisation's known node records; 0 if none."""
    return max((use_of(node, invite) for node in _nodes_of(trust, org)), default=0)


def is_exposed(trust: TrustState, org: bytes, invite: bytes) -> bool:
    """Whether a node that joined with an invite was revoked as compromised.

    It is read from the trust state, so a standby's or the keepers' revocation counts too.
    """
    joined = {node.inception for node in _nodes_of(trust, org) if use_of(node, invite)}
    revocations = (signed.record for signed in trust.records_of(RevocationRecord))
    return any(
        record.subject in joined and (record.org, record.reason) == (org, COMPROMISED)
        for record in revocations
        if isinstance(record, RevocationRecord)
    )


def _nodes_of(trust: TrustState, org: bytes) -> list[NodeRecord]:
    records = (signed.record for signed in trust.records_of(NodeRecord))
    return [record for record in records if isinstance(record, NodeRecord) and record.org == org]
