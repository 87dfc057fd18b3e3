"""What `hive doctor` reports about the policies in force."""

from __future__ import annotations

from hive.node.views import View
from hive.policy import dead_rules
from hive.protocol.core import Core


def findings(core: Core) -> list[View]:
    """A warning for each faulty rule that an earlier release accepted."""
    newest = {each.policy.namespace: each.policy for each in core.policies.versions}
    return [
        {
            "code": "dead_rule",
            "step": 12,
            "severity": "warning",
            "cause": f"A rule of the policy for {name} does not do what it says.",
            "remedy": f"Its owner should propose a corrected policy: {error.hint}.",
            "detail": str(error),
        }
        for name, policy in sorted(newest.items())
        for error in dead_rules.mistakes(policy)
    ]
