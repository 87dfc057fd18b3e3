"""Which agents of `hive bench fleet` make calls, and how far a kept run has come.

Agents are numbered in the order of issuing, and are assigned to the nodes in turn. The draw depends
only on the sizes, so a resumed run draws the same agents.
"""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

from hive.errors import ConfigError
from hive.files import replace_file
from hive.wire.randomness import Stream

from ..fixtures.agent_load import Restart
from .fleet_report import Phase

PROGRESS_FILE: Final = "progress.json"
BASELINE_CALLER_COUNT_MAX: Final = 5_000


@dataclass(frozen=True, slots=True)
class Sizes:
    """The settings that a resumed run must repeat."""

    agent_count: int
    active_count: int
    baseline_count: int
    org_count: int

    @property
    def node_count(self) -> int:
        return 2 * self.org_count


@dataclass(frozen=True, slots=True)
class Callers:
    """The numbers of the agents that make calls. No agent is in two lists."""

    active: list[int]
    warm_up: list[int]
    """One on each node. Their calls load the model and open connections before the baseline."""
    baseline: list[int]
    """They call while only `baseline_count` agents are enrolled. Empty if too few are idle."""


def draw_callers(sizes: Sizes) -> Callers:
    """Draws an equal share of the active agents on each node. They call in random order."""
    stream = Stream(b"bench", "fleet")
    active: list[int] = []
    for node in range(sizes.node_count):
        share = len(range(node, sizes.active_count, sizes.node_count))
        active += stream.sample(range(node, sizes.agent_count, sizes.node_count), share)
    stream.shuffle(active)
    if sizes.baseline_count >= sizes.agent_count:
        return Callers(active, [], [])
    idle = sorted(set(range(sizes.baseline_count)).difference(active))
    warm_up = list({number % sizes.node_count: number for number in idle}.values())
    others = [number for number in idle if number not in warm_up]
    if len(warm_up) < sizes.node_count or not others:
        return Callers(active, [], [])
    return Callers(active, warm_up, others[: min(sizes.active_count, BASELINE_CALLER_COUNT_MAX)])


@dataclass(slots=True)
class Progress:
    """The state after the finished stages, which is saved in `progress.json`."""

    sizes: Sizes
    tokens: dict[str, str] = field(default_factory=dict)
    """By name, for the issued agents that make calls."""
    stages: list[str] = field(default_factory=list)
    phases: dict[str, Phase] = field(default_factory=dict)
    retries: Counter[str] = field(default_factory=Counter)
    restart: Restart | None = None
    first_answer_s: float = 0
    peak_heap_mb: int = 0
    peak_resident_mb: int = 0

    @classmethod
    def load(cls, folder: Path, sizes: Sizes) -> Progress:
        """Raises `ConfigError` unless the folder is empty or holds a run of these sizes."""
        if not any(folder.iterdir()):
            return cls(sizes)
        try:
            kept = json.loads((folder / PROGRESS_FILE).read_bytes())
            kept["sizes"] = Sizes(**kept["sizes"])
            kept["phases"] = {name: Phase(**phase) for name, phase in kept["phases"].items()}
            kept["retries"] = Counter(kept["retries"])
            kept["restart"] = kept["restart"] and Restart(**kept["restart"])
            found = cls(**kept)
        except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
            message = f"{folder} is not empty, and holds no fleet that this release can resume"
            raise ConfigError(message, hint="keep an empty directory") from error
        if found.sizes != sizes:
            settings = (f"--set {name}={count}" for name, count in asdict(found.sizes).items())
            raise ConfigError(
                f"{folder} holds a fleet of {found.sizes.agent_count:,} agents of "
                f"{found.sizes.org_count} organisations, with {found.sizes.active_count:,} active",
                hint=f"resume it with {' '.join(settings)}",
            )
        return found

    def save(self, folder: Path) -> None:
        kept = {name: getattr(self, name) for name in self.__slots__}
        replace_file(folder / PROGRESS_FILE, json.dumps(kept, default=asdict).encode(), mode=0o600)
