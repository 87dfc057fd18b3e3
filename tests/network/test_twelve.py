"""Checks that a federation under constant faults keeps every acknowledged write and converges.

Twelve real nodes write continuously during a seeded sequence of faults.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from hive.wire.randomness import Stream
from tests.network.network_federation import Federation, Host
from tests.support.node.node_world import ORGS

ROUND_COUNT = 7
FAULTS = ("kill", "stop", "pause", "part", "mute")


@pytest.fixture
def twelve_hosts(six_hosts: Federation) -> Iterator[Federation]:
    """Adds six nodes, enrolled by invitation over the network. They leave at the end."""
    more = [six_hosts.invited(org, f"{org}-{number}") for number in (3, 4) for org in ORGS]
    six_hosts.start(*more)
    yield six_hosts
    six_hosts.network.heal()
    for host in more:
        six_hosts.kill(host)


def suffer(made: Federation, host: Host, fault: str) -> None:
    """Injects a fault, writes on other nodes while it lasts, and ends it."""
    well = [made[f"{org}-1"] for org in ORGS if made[f"{org}-1"] is not host]
    rest = [each.place for each in made.running if each is not host]
    match fault:
        case "kill":
            made.kill(host)
            made.try_to_write(*well, count=2)
            made.start(host)
        case "stop":
            made.stop(host)
            made.try_to_write(*well, count=2)
            made.start(host)
        case "pause":
            with made.paused(host):
                miss(made, well, host)
        case "part":
            made.network.part([host.place], rest)
            miss(made, well, host)
            made.network.heal()
        case "mute":
            made.network.cut([host.place], rest)
            miss(made, well, host)
            made.network.heal()


def miss(made: Federation, well: list[Host], host: Host) -> None:
    """Writes on other nodes until a member of the host's cell suspects it."""
    made.try_to_write(*well, count=2)
    doubted = ("suspect", "dead")
    mates = [each for each in made.running if each is not host and each.is_cellmate(host)]
    made.everywhere(
        lambda _: any(made.thinks(each, host, *doubted) for each in mates), "missed", mates[:1]
    )
    made.try_to_write(*well, count=2)


@pytest.mark.release
def test_twelve_hosts_under_churn_lose_nothing_and_converge(
    twelve_hosts: Federation,
) -> None:
    made, drawn = twelve_hosts, Stream(b"churn", "faults")
    made.healed()
    for number in range(ROUND_COUNT):
        suffer(made, drawn.sample(made.running, 1)[0], FAULTS[number % len(FAULTS)])
    writers = [made[f"{org}-1"] for org in ORGS]
    made.everywhere(lambda host: host.call("status")["freshness"]["is_fresh"], "fresh", writers)
    made.write(*writers)
    made.healed()
    assert len(made.running) == 12
