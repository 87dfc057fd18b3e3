from __future__ import annotations

import pytest

from hive.errors import ConfigError
from hive.protocol.settings.membership import SwimConfig


@pytest.mark.parametrize("preset", ["for_lan", "for_internet", "for_simulation"])
def test_presets_leave_time_for_a_nack_within_the_probe_interval(preset: str) -> None:
    config: SwimConfig = getattr(SwimConfig, preset)()
    assert config.ping_timeout_us + config.nack_timeout_us < config.probe_interval_us


@pytest.mark.parametrize(
    "wrong", [{"probe_interval_us": 800_000}, {"ping_attempts": 5}, {"queue_max": 0}]
)
def test_inconsistent_settings_are_refused(wrong: dict[str, int]) -> None:
    with pytest.raises(ConfigError):
        SwimConfig(**wrong)
