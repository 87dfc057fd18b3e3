from __future__ import annotations

import pytest

from hive.errors import ConfigError
from hive.protocol.settings.discovery import DiscoveryConfig
from tests.protocol.discovery.helpers import CONFIG


@pytest.mark.parametrize(
    "wrong",
    [
        {"beta": 0},
        {"alpha": 21},
        {"fails_max": 1},
        {"record_paths": 0},
        {"siblings_max": 5},
        {"exchanges_max": 10},
        {"rto_min_us": 0},
        {"candidates_max": 20},
        {"republish_interval_us": 10**12},
    ],
)
def test_inconsistent_settings_are_refused(wrong: dict[str, int]) -> None:
    with pytest.raises(ConfigError):
        DiscoveryConfig(**wrong)


def test_presets_are_valid() -> None:
    for preset in (DiscoveryConfig.for_lan, DiscoveryConfig.for_internet):
        assert preset().k == 20
    assert DiscoveryConfig.for_simulation().passers_max < CONFIG.passers_max
