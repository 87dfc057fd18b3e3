"""Grants of aggregates and their privacy budgets, as the governance log records them."""

from __future__ import annotations

from hive.policy.grants import Grant, Loss
from hive.protocol.aggregates.messages import Voucher
from hive.protocol.peer import Peer
from hive.wire.ids import Inception


class PrivacyBudgets:
    def __init__(self, peer: Peer) -> None:
        self._peer = peer
        self._budgets = peer.aggregates.budgets

    def grants(self) -> list[tuple[Inception, str, Grant]]:
        """Each active grant, with the organisation that may query and the namespace."""
        return self._budgets.grants()

    def spent(self, org: Inception, namespace: str) -> Loss:
        return self._budgets.spent(org, namespace)

    def is_charged(self, voucher: Voucher) -> bool:
        """True once the governance log has charged this voucher's query to the privacy budget."""
        return self._budgets.is_used(voucher)

    def is_held_here(self, prefix: str) -> bool:
        """True if this node stores the namespaces that an aggregate over this prefix reads."""
        return self._peer.aggregates.keeps(prefix)
