from __future__ import annotations

import pytest

from hive.node import config
from hive.node.config import NodeConfig
from hive.node.peer_settings import peer_config


@pytest.mark.parametrize("network", config.PRESETS)
def test_the_interest_setting_reaches_the_peer(network: str) -> None:
    assert peer_config(NodeConfig(network=network)).interest == ("",)
    narrow = NodeConfig(network=network, interest=("acme/research", "commons"))
    assert peer_config(narrow).interest == ("acme/research", "commons")


def test_the_internet_preset_replaces_every_lan_setting() -> None:
    made = peer_config(NodeConfig(network="internet"))
    parts = [getattr(made, name) for name in made.__slots__]
    for part in (*parts, made.hierarchy.cluster, made.hierarchy.region):
        assert not hasattr(part, "for_lan") or part == part.for_internet()
