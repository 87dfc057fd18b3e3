from __future__ import annotations

import pytest

from hive.errors import ConfigError
from hive.protocol.settings.dissemination import TreeConfig, ViewConfig


def test_inconsistent_limits_are_refused() -> None:
    with pytest.raises(ConfigError):
        TreeConfig(link_burst_bytes=10)
    with pytest.raises(ConfigError):
        ViewConfig(own_choice_min=6)
    with pytest.raises(ConfigError):
        TreeConfig(graft_far_us=1)
