"""The settings of a scenario that the fleet level can model."""

from __future__ import annotations

from typing import Final

_TABLES: Final = ("world", "phases", "users", "protocol", "events")
_NEED_THE_DHT: Final = ("world.small_dht", "phases.idle_s", "users.questions")
FAULTS: Final = (
    "partition",
    "one-way partition",
    "partial partition",
    "isolated node",
    "region cut",
    "flapping link",
    "loss",
    "bursts",
    "reordering",
    "clog",
    "delay",
    "throttle",
    "crash",
    "rolling restart",
    "region outage",
    "mass leave",
    "churn",
)


def is_modelled(setting: str) -> bool:
    """Whether a fleet models a setting, such as `world.loss` or `faults.crash`."""
    table, _, key = setting.partition(".")
    if table == "faults":
        return key in FAULTS
    return table in _TABLES and setting not in _NEED_THE_DHT
