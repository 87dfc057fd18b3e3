"""The parts of `hive status` and `hive doctor` that describe the peer's internal state."""

from __future__ import annotations

from hive.node import clocks
from hive.node.facades.diagnostics import holders, policy
from hive.node.presentation.views import View
from hive.node.reporting.findings import Finding
from hive.protocol.peer import Peer


class Diagnostics:
    def __init__(self, peer: Peer) -> None:
        self._peer = peer

    def holder_findings(self) -> list[Finding]:
        return holders.findings(self._peer)

    def fork_findings(self) -> list[Finding]:
        return holders.fork_findings(self._peer)

    def policy_status(self) -> View:
        return policy.policy_status(self._peer, clocks.read())

    def implementations(self) -> View:
        """Names what performs each ingress step that has more than one implementation."""
        view, core = self._peer.view, self._peer.core
        has_policies = bool(core.policies.versions)
        epochs = "policy epochs and leases" if has_policies else view.epochs.name
        return {
            "step 7 (epochs and lease)": epochs,
            "step 8 (freshness)": ("statements from the issuers listed in the root"),
            "step 12 (law)": "policies" if has_policies else core.access.rules.settings.name,
            "step 13 (durability)": view.durability.name,
            "time": "attested by admitting node",
        }
