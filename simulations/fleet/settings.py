"""The settings of a scenario that the fleet level can model."""

from __future__ import annotations

from typing import Final

from hive.protocol.settings.membership import SwimConfig

CELL_SIZE_MAX: Final = SwimConfig().members_max
_TABLES: Final = ("world", "region_link_mbit_s", "phases", "users", "protocol", "events")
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
_FAULTS_OF_WHOLE_CELLS: Final = ("region cut", "region outage", "loss", "bursts", "reordering")
"""The faults that treat all nodes of a cell alike."""
WHOLE_RUN_HINT: Final = (
    "select a whole region instead, or run every node, with fewer if necessary: change "
    "world.whole_cells to 0. If the file sets it, edit the file"
)


def selects_single_nodes(setting: str) -> bool:
    """Whether a setting, such as `faults.crash`, can hit a node that `whole_cells` leaves out."""
    table, _, key = setting.partition(".")
    if table == "faults":
        return key not in _FAULTS_OF_WHOLE_CELLS
    return setting in ("users.revokes", "events.replacement", "events.revocation")


def is_modelled(setting: str) -> bool:
    """Whether a fleet models a setting, such as `world.loss` or `faults.crash`."""
    table, _, key = setting.partition(".")
    if table == "faults":
        return key in FAULTS
    return table in _TABLES and setting not in _NEED_THE_DHT
