from __future__ import annotations

import pytest

from hive.errors import ConfigError
from hive.protocol.settings.reconciliation import HEAD_COUNT_MAX, ReconciliationConfig


def test_inconsistent_limits_are_refused() -> None:
    with pytest.raises(ConfigError):
        ReconciliationConfig(heads_page=HEAD_COUNT_MAX + 1)
    with pytest.raises(ConfigError):
        ReconciliationConfig(round_interval_us=0)
    for preset in (
        ReconciliationConfig.for_lan(),
        ReconciliationConfig.for_internet(),
        ReconciliationConfig.for_simulation(),
    ):
        assert preset.round_peers >= 1
