from __future__ import annotations

import pytest

from hive.errors import ConfigError
from hive.transport.stream_config import StreamConfig


@pytest.mark.parametrize(
    "choice",
    [
        {"chunk_bytes": 0},
        {"frame_bytes_max": 2**32},
        {"anonymous_frame_bytes_max": 2**30},
        {"stream_per_subnet_count_max": 10**6},
    ],
)
def test_a_contradictory_stream_config_is_refused(choice: dict[str, int]) -> None:
    with pytest.raises(ConfigError):
        StreamConfig(**choice)
