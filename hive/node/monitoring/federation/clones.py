"""Doctor findings about identities that enrolled from a clone of a node's disk."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.monitoring.federation.lost_voters import is_replaced
from hive.node.monitoring.topology import state_of
from hive.node.presentation.labels import full_label, listed_names
from hive.node.reporting.findings import Code, Finding
from hive.trust.identity.clones import clones_in, source_revocation, sources_of
from hive.trust.records import NodeRecord, RevocationRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.wire.clock import iso_time
from hive.wire.ids import Inception, peer_id


def findings(node: NodeParts) -> list[Finding]:
    """One finding for each copied node in this organisation, until it or its original is
    revoked."""
    found = []
    for copy in clones_in(node.trust, node.own.org):
        if copy.inception == node.own.inception and (unkept := unkept_restore(node)):
            found.append(unkept)
            continue
        inception = Inception(sources_of(copy)[-1].inception)
        if _is_revoked(node, inception):
            continue
        new, old = full_label(copy.name, copy.inception), full_label(copy.name, inception)
        first = (
            node.trust.stored.first_of_node(Inception(copy.inception))
            if node.trust.stored
            else None
        )
        since_ms = getattr(first.record if first else copy, "not_before_ms", 0)
        is_own = copy.inception == node.own.inception
        is_original_up = _is_up(node, node.own.org, inception)
        if is_own and not is_original_up and (absent := absent_holders(node)):
            found.append(_incomplete(old, absent))
            continue
        found.append(
            Code.ENROLLED_FROM_COPY.finding(
                cause="A copied or restored home was given a node identity of its own.",
                remedy=_remedy(old, new, is_original_up=is_original_up),
                detail=f"{'this node, ' if is_own else ''}{new} enrolled from a copy of {old} "
                f"at {iso_time(since_ms)}",
                severity="info" if is_own else "warning",
            )
        )
    return found


def unkept_restore(node: NodeParts) -> Finding | None:
    """The finding of an issuer whose backup is of a retired identity, as after a second restore.

    The node renews itself, but any other issuer would revoke it.
    """
    own = node.trust.signed(node.own.record)
    if own is None or not isinstance(own.record, NodeRecord):
        return None
    cause = source_revocation(node.trust, own.record)
    if cause is None or cause.reason != RETIRED or not node.identity.issuer_service.is_open:
        return None
    old = full_label(own.record.name, cause.subject)
    return Code.ENROLLED_FROM_COPY.finding(
        cause="This home was restored from the backup of a retired identity. It cannot have a "
        "standby, because another issuer would revoke it.",
        remedy=f"To keep this node, run `hive revoke {old} --reason retired` here while its peers "
        "are connected. That ends the nodes that were restored from the same backup earlier.",
        detail=f"this node enrolled from a copy of {old}, which was retired at "
        f"{iso_time(cause.at_ms)}",
    )


def _remedy(old: str, new: str, *, is_original_up: bool) -> str:
    """A running original was probably not replaced, so removing only the copy comes first."""
    replaced = f"If it replaces the original, run `hive retire {old}`."
    tried = f"If it only tested a backup, run `hive retire {new}` and delete its home."
    steps = f"{tried} {replaced}" if is_original_up else f"{replaced} {tried}"
    return (
        f"Go to the issuer's node. {steps} If you did not expect it, run `hive revoke {old}`, "
        "which ends both."
    )


def _is_up(node: NodeParts, org: Inception, inception: Inception) -> bool:
    peer = peer_id(inception, org)
    is_linked = peer == node.own.peer or node.network.is_connected(peer)
    return is_linked or state_of(node, peer) == "alive"


def absent_holders(node: NodeParts) -> list[str]:
    """The nodes out of contact, and the organisations of which no node is known."""
    known = node.roster.local_members()
    absent = [
        member.name
        for member in known
        if not _is_up(node, member.org, member.node)
        and not is_replaced(node, member.org, member.node)
    ]
    return absent + node.governance.orgs_without(known)


def _incomplete(old: str, absent: list[str]) -> Finding:
    return Code.ENROLLED_FROM_COPY.finding(
        cause="This home was restored or copied, and some holders are out of contact. It may "
        "lack later writes, and show text that was forgotten since.",
        remedy="Start those nodes and this one (`hive up`), then run `hive doctor` again. If "
        f"they are gone for good, run `hive retire {old}` on the issuer's node. If you only "
        "tested a backup, stop this node and delete its home instead.",
        detail=f"this node enrolled from a copy of {old}; absent: {listed_names(absent)}",
    )


def _is_revoked(node: NodeParts, source: Inception) -> bool:
    """True if the node is revoked, even if its trust chain no longer verifies.

    The chain breaks when a root record is replaced, as after a clock error.
    """
    if (chain := node.trust.node_chain(source)) is not None:
        return node.trust.is_locally_revoked(chain)
    records = (signed.record for signed in node.trust.records_of(RevocationRecord))
    return any(
        (each.org, each.subject) == (node.own.org, source) and each.reason != ROTATED
        for each in records
        if isinstance(each, RevocationRecord)
    )
