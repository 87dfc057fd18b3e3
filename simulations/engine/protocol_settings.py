"""The `[protocol]` table of a scenario: changes to the peers' presets."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from hive.errors import ConfigError
from hive.protocol.config import PeerConfig
from hive.protocol.settings.dissemination import TreeConfig, ViewConfig
from hive.protocol.settings.membership import SwimConfig
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US

_RANGES: Final = {
    "fanout": (2, 32),
    "graft_wait_ms": (1, 5_000),
    "probe_interval_ms": (100, 60_000),
    "reconcile_interval_s": (1, 3_600),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class ProtocolSettings:
    """The main settings of the protocol. 0 keeps the preset's value."""

    fanout: int = 0
    """The size of the active views, in cells and among super-peers."""
    graft_wait_ms: int = 0
    probe_interval_ms: int = 0
    reconcile_interval_s: int = 0

    def __post_init__(self) -> None:
        for key, (low, high) in _RANGES.items():
            if (value := getattr(self, key)) and not low <= value <= high:
                raise ConfigError(
                    f"{key} must be between {low} and {high}", hint="0 keeps the preset's value"
                )

    def applied_to(self, config: PeerConfig) -> PeerConfig:
        """The preset with these settings."""
        gossip, rings = config.dissemination, config.hierarchy
        return replace(
            config,
            dissemination=replace(
                gossip,
                cell=self._view(gossip.cell),
                ring=self._view(gossip.ring),
                tree=self._tree(gossip.tree),
            ),
            membership=self._swim(config.membership),
            hierarchy=replace(
                rings, cluster=self._swim(rings.cluster), region=self._swim(rings.region)
            ),
            reconciliation=self._reconciliation(config.reconciliation),
        )

    def _view(self, view: ViewConfig) -> ViewConfig:
        if not self.fanout:
            return view
        own_choice_min = min(view.own_choice_min, self.fanout - 1)
        return replace(view, active_max=self.fanout, own_choice_min=own_choice_min)

    def _tree(self, tree: TreeConfig) -> TreeConfig:
        if not self.graft_wait_ms:
            return tree
        return replace(tree, graft_first_us=self.graft_wait_ms * MILLISECOND_US)

    def _swim(self, swim: SwimConfig) -> SwimConfig:
        """A shorter interval also shortens the timeouts, which must fit into it."""
        if not self.probe_interval_ms:
            return swim
        interval_us, preset_us = self.probe_interval_ms * MILLISECOND_US, swim.probe_interval_us
        room_us = min(interval_us, preset_us)
        return replace(
            swim,
            probe_interval_us=interval_us,
            ping_timeout_us=swim.ping_timeout_us * room_us // preset_us,
            ping_retry_us=swim.ping_retry_us * room_us // preset_us,
            nack_timeout_us=swim.nack_timeout_us * room_us // preset_us,
        )

    def _reconciliation(self, rounds: ReconciliationConfig) -> ReconciliationConfig:
        """The jitter and an idle node's longer interval keep their proportion."""
        if not self.reconcile_interval_s:
            return rounds
        interval_us, preset_us = self.reconcile_interval_s * SECOND_US, rounds.round_interval_us
        return replace(
            rounds,
            round_interval_us=interval_us,
            round_rest_us=rounds.round_rest_us * interval_us // preset_us,
            round_jitter_us=rounds.round_jitter_us * interval_us // preset_us,
        )
