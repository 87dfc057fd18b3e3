"""Reports where organisations depend on each other: renewals, the root and the voters."""

from __future__ import annotations

from typing import Final

from hive.federation.file import newest, orgs_of
from hive.federation.renewal import WARNING_MS
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.monitoring.federation import failure_domains, renewals
from hive.node.reporting.findings import Code, Finding
from hive.trust.records import DAY_MS, IssuerRecord
from hive.trust.roles import FRESHNESS_SIGNER

WAY_OUT: Final = (
    "If it is gone for good, `hive init --move` takes an organisation to a new federation."
)


def expiring(node: NodeParts, now_ms: int) -> dict[str, int]:
    """When each partner expires that needs a renewal soon. Empty except on a root holder."""
    root, own = node.trust.root, node.trust.chain_of(node.own.record)
    if root is None or own is None or own.org_name not in _root_holders(node):
        return {}
    # A record that ends with the current root cannot be extended; `root_ending` reports that.
    by_ms = min(now_ms + WARNING_MS, root.record.not_after_ms)
    return {name: end_ms for name, end_ms in _partners(node, now_ms).items() if end_ms < by_ms}


def remedy(name: str) -> str:
    """How the root's holders renew a partner."""
    return (
        f"Run `hive org extend {name}`, as must enough of any other root holders. One whose root "
        f"key is offline then runs `hive org approve {name} --fingerprint FINGERPRINT --dir DIR`."
    )


def findings(node: NodeParts) -> list[Finding]:
    """A warning for each expiring partner."""
    now_ms = clocks.read().wall_us // 1_000
    return [
        Code.PARTNER_EXPIRING.finding(
            cause="An expired organisation cannot use shared namespaces."
            + renewals.why_not_automatic(node),
            remedy=remedy(name),
            detail=f"{name}: "
            + ("expired" if end_ms <= now_ms else f"{(end_ms - now_ms) // DAY_MS} days left"),
        )
        for name, end_ms in sorted(expiring(node, now_ms).items())
    ]


def advice(node: NodeParts) -> list[str]:
    """Names each role that one node, region or organisation has alone, if others could share it."""
    partners = _partners(node, clocks.read().wall_us // 1_000)
    own = node.trust.chain_of(node.own.record)
    if node.identity.departure.own or own is None:
        return []
    domains = failure_domains.advice(node, {own.org_name, *partners})
    if not partners:
        return domains
    found = []
    if len(holders := _root_holders(node)) == 1:
        found.append(
            f"{holders[0]} is the only root holder. If its keys are lost, the other organisations "
            "expire within 90 days. Share the root: `hive org holders ORG ORG … --threshold N`."
        )
    log = node.governance.status()
    if len(voters := [x.name for x in log.voters if x.peer in log.configuration.electorate]) == 1:
        found.append(
            f"{voters[0]} is the only voter. While it is down, writes under a policy are refused. "
            "Name three voters: `hive governance voters --voter ORG/NODE …`."
        )
    sole_roles = [f"{each} {WAY_OUT}" for each in found]
    return [*_dependence_advice(node, list(partners)), *sole_roles, *domains]


def _dependence_advice(node: NodeParts, partners: list[str]) -> list[str]:
    """Names the node without which no shared write works, once two of three could replace it."""
    trust, own = node.trust, node.trust.chain_of(node.own.record)
    if own is None or len(partners) < 2 or len(trust.freshness_issuers) != 1:
        return []
    has_signer = any(FRESHNESS_SIGNER in org.record.assertions for org in orgs_of(trust))
    if has_signer and trust.allows_member_signers:
        return []
    issuers = filter(None, (trust.chain_of(each.id) for each in trust.records_of(IssuerRecord)))
    if not (issuer := next((x for x in issuers if x.identity in trust.freshness_issuers), None)):
        return []
    org_names = {each.record.inception: each.record.name for each in orgs_of(trust)}
    signers: dict[str, list[str]] = {}
    for member in node.roster.members():
        if member.may_issue:
            signers.setdefault(org_names.get(member.org, ""), []).append(member.name)
    names = signers.get(issuer.org_name, [])
    if len(names) > 1 and node.governance.is_enabled:  # only the log knows of a standby
        return []
    subject = f"{issuer.org_name}/{names[0]}" if len(names) == 1 else f"{issuer.org_name}'s issuer"
    orgs = [issuer.org_name, *sorted({own.org_name, *partners} - {issuer.org_name})[:2]]
    command = f"hive org holders {' '.join(orgs)} --threshold 2"
    steps = f"run `{command}` on the issuers of {orgs[1]}, {orgs[2]} and, last, {orgs[0]}"
    if len(node.governance.status().configuration.electorate) == 1:
        voters = " ".join(f"--voter {org}/{signers.get(org, ['NODE'])[0]}" for org in orgs)
        steps = f"run `hive governance voters {voters}` on that node, and then {steps}"
    return [
        f"All shared writes stop within 40 s if {subject} is down, because it alone signs "
        f"freshness statements. To end this dependence, {steps}."
    ]


def _root_holders(node: NodeParts) -> list[str]:
    root = node.trust.root
    return sorted({each.holder for each in root.record.keys}) if root else []


def _partners(node: NodeParts, now_ms: int) -> dict[str, int]:
    """When the record of each other unrevoked organisation expires."""
    trust = node.trust
    verified = (each for each in orgs_of(trust) if trust.chain_of(each.id))
    chains = filter(None, (trust.chain_of(each.id) for each in newest(verified, now_ms)))
    return {
        each.org_name: each.not_after_ms
        for each in chains
        if each.org != node.own.org and not trust.is_revoked(each)
    }
