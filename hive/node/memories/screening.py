"""Decides whether a write that contains a credential gets a warning or is refused."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from hive.errors import NotPermitted
from hive.memory.credentials import PASSWORD
from hive.trust.capability import covers_namespace

if TYPE_CHECKING:
    from hive.node.config import NodeConfig
    from hive.policy.table import PolicyTable

NAMED_COUNT_MAX: Final = 20


def refuses_credentials(
    settings: NodeConfig, policies: PolicyTable, namespace: str, *, is_shared: bool
) -> bool:
    """Whether this node's setting or a policy says so. A shared namespace does by default."""
    if any(x == "*" or covers_namespace(x, namespace) for x in settings.refuse_credentials):
        return True
    in_force = policies.of(namespace).in_force
    if is_shared:
        return not all(policy.allows_credentials for policy in in_force)
    return any(policy.values("refuse_credentials") for policy in in_force)


def credential_warning(namespace: str, findings: Sequence[str], *, refuses: bool) -> str:
    """The warning, or raises `NotPermitted`. A finding names a kind and place, never the secret."""
    listed = ", ".join(findings[:NAMED_COUNT_MAX])
    if len(findings) > NAMED_COUNT_MAX:
        listed += f" and {len(findings) - NAMED_COUNT_MAX:,} more"
    if refuses and not all(finding.startswith(PASSWORD) for finding in findings):
        raise NotPermitted(
            f"{namespace} refuses credentials: found what looks like {listed}",
            hint="remove the credential, or use a private namespace. A shared one accepts it only "
            "if its policy has `refuse_credentials = false`; that setting of a policy or a node "
            "can also refuse it in a private one",
        )
    return (
        f"found what looks like {listed}. Every reader of {namespace} can see it: if it is real, "
        "revoke the credential and forget the memory"
    )
