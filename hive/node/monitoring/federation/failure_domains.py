"""Names each region or organisation whose loss would stop the voters or the shared writes.

One that has all of the federation's nodes is left out, because its loss leaves nobody to stop.
An issuer whose nodes are unknown here is assumed to survive the loss of any region.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple

from hive.federation.file import orgs_of
from hive.node.assembly.parts import NodeParts
from hive.protocol.certified_log.entries import Voter
from hive.protocol.roster.members import Member
from hive.trust.identity.standbys import marked_nodes
from hive.trust.records import IssuerRecord
from hive.trust.roles import FRESHNESS_SIGNER

_VOTERS: Final = "the voters, and with them the writes under a policy"
_WRITES: Final = "all shared writes"
_SPREAD_VOTERS: Final = "Name voters in three {}: `hive governance voters --voter ORG/NODE …`."
_SHARE_ROOT: Final = (
    "Share the root among three organisations, whose issuers then all sign freshness statements: "
    "`hive org holders ORG ORG ORG --threshold 2`."
)
_ADD_STANDBY: Final = (
    "Give {} a standby in another region: `hive invite NAME --standby --region REGION`."
)


class _Signer(NamedTuple):
    """An issuer whose freshness statements count."""

    org: bytes
    org_name: str
    regions: frozenset[str]


def advice(node: NodeParts, org_names: Collection[str]) -> list[str]:
    """`org_names` are the members of the federation, including this node's organisation."""
    members = node.roster.members()
    signers = _signers(node, members)
    voters = node.governance.status().voters
    orgs = {org.record.inception: org.record.name for org in orgs_of(node.trust)}
    regions = sorted({member.region for member in members})
    found = []
    for org, name in sorted(orgs.items(), key=lambda item: item[1]):
        if len(org_names) > 1 and name in org_names:
            stops = {}
            if _stops_voters(node, [voter for voter in voters if voter.org != org]):
                stops[_VOTERS] = _SPREAD_VOTERS.format("organisations")
            if _stops_writes(node, [signer for signer in signers if signer.org == org], signers):
                stops[_WRITES] = _SHARE_ROOT
            found += _described(f"organisation {name}", stops)
    for region in regions if len(regions) > 1 else ():
        stops = {}
        if _stops_voters(node, [voter for voter in voters if voter.region != region]):
            stops[_VOTERS] = _SPREAD_VOTERS.format("regions")
        lost = [signer for signer in signers if signer.regions == {region}]
        if _stops_writes(node, lost, signers):
            stops[_WRITES] = _ADD_STANDBY.format(" and ".join(each.org_name for each in lost))
        found += _described(f"region {region}", stops)
    return found


def _described(domain: str, remedies: dict[str, str]) -> list[str]:
    return [f"The loss of {domain} would stop {what}. {how}" for what, how in remedies.items()]


def _stops_voters(node: NodeParts, left: list[Voter]) -> bool:
    configuration = node.governance.status().configuration
    peers = [voter.peer for voter in left]
    return bool(configuration.electorate) and not configuration.is_quorum(peers)


def _stops_writes(node: NodeParts, lost: list[_Signer], signers: list[_Signer]) -> bool:
    return bool(lost) and len(signers) - len(lost) < node.trust.freshness_threshold


def _signers(node: NodeParts, members: list[Member]) -> list[_Signer]:
    trust = node.trust
    chains = filter(None, (trust.chain_of(each.id) for each in trust.records_of(IssuerRecord)))
    issuers = {bytes(chain.identity): chain for chain in chains}
    signers = []
    for identity in trust.freshness_issuers:
        if (issuer := issuers.get(identity)) is None:
            signers.append(_Signer(b"", "", frozenset()))
        elif not trust.is_revoked(issuer):
            signers.append(
                _Signer(issuer.org, issuer.org_name, _regions(node, issuer.org, members))
            )
    named = {signer.org for signer in signers}
    member_signers = {
        chain.org: chain.org_name
        for org in (orgs_of(trust) if trust.allows_member_signers else ())
        if FRESHNESS_SIGNER in org.record.assertions
        if (chain := trust.chain_of(org.id)) and not trust.is_revoked(chain)
        if chain.org not in named
    }
    return signers + [
        _Signer(org, name, _regions(node, org, members)) for org, name in member_signers.items()
    ]


def _regions(node: NodeParts, org: bytes, members: list[Member]) -> frozenset[str]:
    """Where an organisation's issuer key may be. Only the governance log knows that exactly."""
    issuers = [member for member in members if member.org == org and member.may_issue]
    if not node.governance.is_enabled:
        marked = {chain.identity for chain in marked_nodes(node.trust, org)}
        if org == node.own.org and node.identity.issuer_service.is_open:
            marked.add(node.own.inception)
        issuers = [member for member in issuers if member.node in marked] or issuers
    return frozenset(member.region for member in issuers)
