"""The write rate with root, organisation, issuer and agent keys in SoftHSM, beside key files.

One process opens three homes: one with key files, and two whose keys are in SoftHSM (Ed25519 and
P-256). They take turns at 300 single durable writes, for 30 rounds. The figure is the median ratio
to files within a round, and the goal is 0.9.
"""

from __future__ import annotations

import tempfile
import time
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median
from typing import Final

from hive.client.client import Client, connect
from hive.node.home import initialise

from ..fixtures.softhsm import temporary_token

GOAL: Final = 0.9


@dataclass(frozen=True, slots=True)
class CustodyReport:
    """The result of `hive bench custody`. Rates and ratios are medians over the rounds."""

    writes_per_s: dict[str, float]
    ratios: dict[str, float]
    token_writes: int
    token_requests: int

    @property
    def goal_met(self) -> bool:
        """Whether both algorithms reach the goal."""
        return min(self.ratios.values()) >= GOAL

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal": GOAL, "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside the goal."""
        rows = "".join(
            f"{name:10}{rate:8,.0f} writes/s  {self.ratios.get(name, 1):.2f} x files\n"
            for name, rate in self.writes_per_s.items()
        )
        used = f"{self.token_requests} requests to the token during {self.token_writes:,} writes"
        return f"{rows}{used}; goal: {GOAL} x files"


def measure(write_count: int = 300, round_count: int = 30) -> CustodyReport:
    """Three homes take turns at single durable writes, in rotating order."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        uri = stack.enter_context(temporary_token(folder))
        names, clients = ["file", "ed25519", "p256"], {}
        for name in names:
            custody = "" if name == "file" else f"{uri}&algorithm={name}"
            initialise(folder / name, custody=custody)
            clients[name] = stack.enter_context(connect(folder / name))
            clients[name].remember("warm-up")
        rates: dict[str, list[float]] = {name: [] for name in names}
        before = _request_count(clients["p256"])
        for turn in range(round_count):
            for name in names[turn % 3 :] + names[: turn % 3]:
                began = time.perf_counter()
                for number in range(write_count):
                    clients[name].remember(f"Observation {number} of round {turn}")
                rates[name].append(write_count / (time.perf_counter() - began))
        ratios = {
            name: median(own / file for own, file in zip(rates[name], rates["file"], strict=True))
            for name in names[1:]
        }
        requests = _request_count(clients["p256"]) - before
        medians = {name: median(each) for name, each in rates.items()}
        return CustodyReport(medians, ratios, 2 * write_count * round_count, requests)


def _request_count(client: Client) -> int:
    """The number of requests to the token, from all homes, which share one connection."""
    return int(client.call("keys")["devices"][0]["requests"])
