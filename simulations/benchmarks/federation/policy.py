"""The policy figures of `hive bench governance`: activation time, and the cost to a write."""

from __future__ import annotations

import time
from statistics import median
from typing import Final

from hive.client.client import Client
from hive.errors import StateError

ACTIVATION_GOAL_MS: Final = 2_000
WRITE_RATIO_GOAL: Final = 1.1
GOVERNED: Final = "commons/ruled"
FREE: Final = "commons/plain"
POLICY: Final = f"""
namespace = "{GOVERNED}"
regions = ["eu-*"]
retention_days = 365
rules = '''
@id("owners") forbid (principal, action in Hive::Action::"write", resource)
unless {{ principal.owner && context.region like "eu-*" }};
'''
"""


def activation_ms(owners: list[Client], count: int = 7) -> float:
    """The median time from the last owner's approval to `active`, with every node confirming."""
    times = []
    for version in range(count):
        owners = [*owners[1:], owners[0]]
        source = f"# version {version}{POLICY}"  # an equal policy would not be proposed again
        id = owners[0].call("policy_propose", source=source)["id"]
        for owner in owners[:-1]:
            owner.call("policy_approve", id=id)
        began = time.perf_counter()
        state = owners[-1].call("policy_approve", id=id)["state"]
        times.append((time.perf_counter() - began) * 1_000)
        if state != "active":
            raise StateError(f"the benchmark's policy is still {state}")
    return median(times)


def write_ratio(client: Client, count: int) -> float:
    """The median write under the active policy over that without one, measured alternately."""
    times: dict[str, list[float]] = {GOVERNED: [], FREE: []}
    for number in range(count):
        for namespace in sorted(times, reverse=bool(number % 2)):
            time.sleep(0.01)  # lets the replicas finish the previous write
            began = time.perf_counter()
            client.remember(f"reading number {number}", namespace=namespace)
            times[namespace].append(time.perf_counter() - began)
    return median(times[GOVERNED]) / median(times[FREE])
