"""Judges health against the roster: absent nodes, lost voters and the node quota.

Failure detection forgets a dead node at a restart; the roster does not. A node watches its own cell
and the voters. Of other cells it knows only whose record has expired.

Call these on the event loop.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from hive.federation.file import newest, orgs_of
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.identity import removal
from hive.node.monitoring.topology import state_of
from hive.node.presentation.labels import NodeLabels, listed_names
from hive.node.presentation.views import View
from hive.node.reporting.findings import READS, WRITES, Code, Finding, stopping
from hive.protocol.certified_log.entries import Voter
from hive.protocol.roster.nodes import RosterEntry
from hive.protocol.state.place import Place
from hive.trust.records import NodeRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId

START_US: Final = 10 * SECOND_US
"""How long a starting node has to find its peers before it warns about them."""
QUOTA_WARNING_PERCENT: Final = 80


class QuotaUse(NamedTuple):
    org_name: str
    used: int
    limit: int


def absent(node: NodeParts) -> list[View]:
    """The members that this node should be in contact with, and is not. Empty while offline."""
    if not _is_watching(node):
        return []
    now_ms = clocks.read().wall_us // 1_000
    voters = node.governance.status().configuration.electorate
    entries = [
        entry
        for entry in node.roster.reachable_entries()
        if _is_absent(node, entry, now_ms, is_voter=entry.peer in voters)
    ]
    return _member_views(node, entries, "absent")


def unchecked(node: NodeParts) -> list[View]:
    """The other members, if this node has no network and so cannot know their state."""
    if node.address is not None or is_removed(node):
        return []
    entries = [
        entry
        for entry in node.roster.reachable_entries()
        if not entry.is_removed and entry.member.node != node.own.inception
    ]
    return _member_views(node, entries, "unknown", expired_state="unknown")


def _member_views(
    node: NodeParts, entries: list[RosterEntry], state: str, *, expired_state: str = "expired"
) -> list[View]:
    now_ms = clocks.read().wall_us // 1_000
    labels = NodeLabels(node.trust)
    org_names = {each.record.inception: each.record.name for each in orgs_of(node.trust)}
    return [
        {
            "peer": entry.peer.hex(),
            "name": entry.member.name,
            "label": labels.label(entry.member.org, entry.member.name, entry.member.node),
            "inception": entry.member.node.hex(),
            "org_name": org_names.get(entry.member.org, ""),
            "region": entry.member.region,
            "state": expired_state if entry.state(now_ms) == "expired" else state,
        }
        for entry in entries
    ]


def is_removed(node: NodeParts) -> bool:
    """Whether this node knows that it is retired or revoked, and so receives nothing more."""
    return node.identity.removal.own is not None


def _is_watching(node: NodeParts) -> bool:
    return node.driver.datagrams is not None and not is_removed(node)


def _has_live_link(node: NodeParts, peer: PeerId) -> bool:
    """The link to a frozen process stays open after failure detection has declared it dead."""
    return node.network.is_connected(peer) and state_of(node, peer) != "dead"


def _is_absent(node: NodeParts, entry: RosterEntry, now_ms: int, *, is_voter: bool) -> bool:
    if entry.is_removed or _has_live_link(node, entry.peer):
        return False
    if (state := state_of(node, entry.peer)) in ("alive", "suspect"):
        return False
    if is_voter or state == "dead" or _is_in_own_cell(node, entry):
        return True
    # Without a log, the renewals of another organisation's cells may not reach this node.
    hears_renewals = node.governance.is_enabled or (
        entry.member.org == node.own.org and node.identity.issuer_service.is_open
    )
    return hears_renewals and entry.state(now_ms) == "expired"


def _is_in_own_cell(node: NodeParts, entry: RosterEntry) -> bool:
    chain = node.trust.node_chain(entry.member.node)
    signed = node.trust.signed(chain.leaf) if chain else None
    topology = node.network.topology
    if signed and isinstance(record := signed.record, NodeRecord):
        return Place.of(record.region, record.cell) == topology.place
    # The log gives only the region, which settles it if no other cell is known there.
    return [x for x in topology.places() if x.region == entry.member.region] == [topology.place]


def lost_voters(node: NodeParts) -> list[Voter]:
    """The voters without a link to this node, and this node if it is listed but cannot vote."""
    if not has_looked(node) or node.trust.own_exits():
        return []
    log = node.governance.status()
    return [
        each
        for each in log.voters
        if each.peer in log.configuration.electorate
        and not (log.is_voting if each.peer == node.own.peer else _has_live_link(node, each.peer))
    ]


def has_looked(node: NodeParts) -> bool:
    """Whether this member has been online for long enough to have found its peers."""
    return _is_watching(node) and clocks.read().monotonic_us - node.opened_us >= START_US


def quota_use(node: NodeParts) -> QuotaUse:
    """This organisation's active nodes and its quota."""
    now_ms, org = clocks.read().wall_us // 1_000, node.own.org
    own = (each for each in orgs_of(node.trust) if each.record.inception == org)
    record = next((each.record for each in newest(own, now_ms)), None)
    used = len(node.roster.active(now_ms, org))
    return QuotaUse(record.name, used, record.node_quota) if record else QuotaUse("", used, 0)


def findings(node: NodeParts) -> list[Finding]:
    use = quota_use(node)
    members = absent(node) if has_looked(node) else []
    return [
        *_voter_findings(node),
        *_absence_findings(members, use.org_name),
        *_issuer_findings(node, members),
        *_quota_findings(use),
    ]


def outage_findings(node: NodeParts) -> list[Finding]:
    """Reports a replica that is not complete yet, or is no longer kept up to date."""
    if is_removed(node):
        found = Code.NODE_REMOVED.finding(
            "This node is retired or revoked. It receives no more writes or forgets, and serves "
            "no agent.",
            removal.REMEDY,
        )
        return [stopping(found, READS, WRITES)]
    if not node.networking.first_catch_up.is_pending():
        return []
    if node.networking.first_catch_up.is_after_restore:
        return [stopping(_restore_finding(node), READS)]
    found = Code.FIRST_CATCH_UP.finding(
        "This node has not finished its first catch-up. It is not ready, and reads may be "
        "incomplete.",
        "`hive status` shows the progress. If there is none, start a node that has the data, "
        "such as the one that made the invite, or check the route to it. If those nodes are "
        "lost, run `hive retire NAME --from BACKUP` on a standby.",
        f"linked peers that have caught up: {len(node.network.caught_up_peers())}",
    )
    return [stopping(found, READS)]


def _restore_finding(node: NodeParts) -> Finding:
    awaited = node.networking.first_catch_up.awaited()
    return Code.FIRST_CATCH_UP.finding(
        "This node was restored and has not caught up. It is not ready: reads may lack later "
        "writes, and show text that was forgotten since.",
        "`hive status` shows the progress. If there is none, start a node that it waits for. "
        "Retire those of yours that are lost: `hive retire NAME`. If no partner can be reached, "
        "repeat the revocations since the backup, and run `hive confirm-revocations`.",
        f"waits for: {listed_names(awaited)}" if awaited else "",
    )


def _voter_findings(node: NodeParts) -> list[Finding]:
    if not (lost := {each.peer: each.name for each in lost_voters(node)}):
        return []
    configuration = node.governance.status().configuration
    left = [peer for peer in configuration.electorate if peer not in lost]
    replacement = "its organisation runs `hive retire NAME --to NODE`"
    if not configuration.is_quorum(left):
        effect = "Those that are left are no quorum, so writes under a policy stop."
        replacement = "the root holders must run `hive governance reset`"
    elif not configuration.is_quorum(left[1:]):
        effect = "If one more is lost, writes under a policy stop."
    else:
        effect = "The others still form a quorum."
    return [
        Code.VOTER_LOST.finding(
            f"A governance voter is down, unreachable or unable to vote. {effect}",
            f"Start it, or restore the route to it. If it is lost for good, {replacement}.",
            f"{listed_names(lost.values())}; {len(left)} of {len(left) + len(lost)} voters left",
        )
    ]


def _absence_findings(members: list[View], org_name: str) -> list[Finding]:
    """A warning only if this organisation's operator can act on it."""
    if not members:
        return []
    members.sort(key=lambda each: each["org_name"] != org_name)
    return [
        Code.NODES_ABSENT.finding(
            "This node has no contact with some members. Durable writes, policies and erasure "
            "certificates may wait for them.",
            "Start them, or check the route; `hive peers` lists them all. Retire one that is gone "
            "for good on its organisation's issuer: `hive retire NAME`.",
            listed_names(f"{each['org_name']}/{each['label']}" for each in members),
            severity="warning" if members[0]["org_name"] == org_name else "info",
        )
    ]


def _issuer_findings(node: NodeParts, absent_members: list[View]) -> list[Finding]:
    """Other organisations' issuers may keep this node fresh, so that nothing is refused yet."""
    if not absent_members or node.identity.issuer_service.is_open:
        return []
    labels = {member["inception"]: member["label"] for member in absent_members}
    issuers = [
        member.node.hex()
        for member in node.roster.local_members()
        if member.org == node.own.org and member.may_issue and member.node != node.own.inception
    ]
    if not issuers or not all(issuer in labels for issuer in issuers):
        return []
    return [
        Code.ISSUER_UNREACHABLE.finding(
            "This node has no contact with an issuer of its organisation. Unless a relay reaches "
            "one, its record expires within a day, and its writes then stop.",
            "Start the issuer's node, or make this node a standby: `hive org standby --dir DIR`. "
            "With a governance log, a new standby also needs a quorum of the voters.",
            listed_names(labels[issuer] for issuer in issuers),
        )
    ]


def _quota_findings(use: QuotaUse) -> list[Finding]:
    if not use.limit or use.used * 100 < use.limit * QUOTA_WARNING_PERCENT:
        return []
    state = "full" if use.used >= use.limit else "nearly full"
    return [
        Code.NODE_QUOTA_FILLING.finding(
            f"This organisation's node quota is {state}. The issuer admits no node beyond it.",
            "Retire the nodes that are gone (`hive retire NAME`), or ask the root "
            f"holders for more: `hive org grant {use.org_name} --nodes {2 * use.limit}`.",
            f"{use.used} of {use.limit} nodes",
        )
    ]
