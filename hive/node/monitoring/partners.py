"""Reports where organisations depend on each other: renewals, the root and the voters."""

from __future__ import annotations

from typing import Final

from hive.federation.file import newest, orgs_of
from hive.federation.renewal import WARNING_MS
from hive.node import clocks
from hive.node.monitoring import renewals
from hive.node.node import Node
from hive.node.views import View
from hive.trust.records import DAY_MS

WAY_OUT: Final = (
    "If it is gone for good, `hive init --move` takes an organisation to a new federation."
)


def expiring(node: Node, now_ms: int) -> dict[str, int]:
    """When each partner expires that needs a renewal soon. Empty except on a root holder."""
    root, own = node.trust.root, node.trust.chain_of(node.own.record)
    if root is None or own is None or own.org_name not in _root_holders(node):
        return {}
    # A record that ends with the current root cannot be extended; `root_ending` reports that.
    by_ms = min(now_ms + WARNING_MS, root.record.not_after_ms)
    return {name: end_ms for name, end_ms in _partners(node, now_ms).items() if end_ms < by_ms}


def remedy(name: str, has_expired: bool) -> str:
    """How the root's holders renew a partner."""
    text = f"Run `hive org extend {name}`, as must enough of any other root holders."
    if has_expired:
        text += " If it runs an earlier release, also send it `hive org export -o FILE` to admit."
    return text


def findings(node: Node) -> list[View]:
    """A warning for each expiring partner."""
    now_ms = clocks.read().wall_us // 1_000
    return [
        {
            "code": "partner_expiring",
            "step": 6,
            "severity": "warning",
            "cause": "An expired organisation cannot use shared namespaces."
            + renewals.why_not_automatic(node),
            "remedy": remedy(name, end_ms <= now_ms),
            "detail": f"{name}: "
            + ("expired" if end_ms <= now_ms else f"{(end_ms - now_ms) // DAY_MS} days left"),
        }
        for name, end_ms in sorted(expiring(node, now_ms).items())
    ]


def advice(node: Node) -> list[str]:
    """Names a sole root holder or voter, if there are other organisations to share the role."""
    if node.identity.departure.own or not _partners(node, clocks.read().wall_us // 1_000):
        return []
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
    return [f"{each} {WAY_OUT}" for each in found]


def _root_holders(node: Node) -> list[str]:
    root = node.trust.root
    return sorted({each.holder for each in root.record.keys}) if root else []


def _partners(node: Node, now_ms: int) -> dict[str, int]:
    """When the record of each other unrevoked organisation expires."""
    trust = node.trust
    verified = (each for each in orgs_of(trust) if trust.chain_of(each.id))
    chains = filter(None, (trust.chain_of(each.id) for each in newest(verified, now_ms)))
    return {
        each.org_name: each.not_after_ms
        for each in chains
        if each.org != node.own.org and not trust.is_revoked(each)
    }
