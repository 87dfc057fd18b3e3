from __future__ import annotations

import pytest

from hive.errors import ConfigError
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.stream_config import StreamConfig
from hive.wire.clock import SECOND_US


@pytest.mark.parametrize(
    "choice",
    [
        {"hello_burst": 0},
        {"retry_first_us": 10 * SECOND_US},
        {"silence_us": 100 * SECOND_US},
        {"cookie_life_us": SECOND_US},
        {"records_bytes_max": 1 << 20},
    ],
)
def test_a_contradictory_datagram_config_is_refused(choice: dict[str, int]) -> None:
    with pytest.raises(ConfigError):
        DatagramConfig(**choice)


@pytest.mark.parametrize("config", [DatagramConfig, StreamConfig])
def test_every_preset_is_consistent(config: type[DatagramConfig] | type[StreamConfig]) -> None:
    presets = (config.for_lan(), config.for_internet(), config.for_simulation())
    assert all(type(preset) is config for preset in presets)
