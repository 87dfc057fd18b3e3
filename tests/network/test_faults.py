"""Checks that faults of hosts and links lose no write and leave no false death.

Six real nodes in three regions use `network = "internet"`, over links that lose, duplicate, delay
and reorder packets. Each test injects a fault and then heals it.
"""

from __future__ import annotations

import re
from itertools import groupby

from click.testing import CliRunner

from cli.main import main
from hive.protocol.settings.membership import SwimConfig
from hive.wire.clock import SECOND_US
from tests.network.network_federation import Federation, Host
from tests.support.network.network_hosts import Place
from tests.support.node.node_world import seconds

SWIM = SwimConfig.for_internet()
SLOWEST_DEATH_US = (SWIM.health_max + 1) * SWIM.probe_interval_us + (
    SWIM.suspicion_maximum_factor * SWIM.suspicion_floor_us
)
"""The slowest detection among six nodes: a probe at the worst health, and an unconfirmed
suspicion."""
TREE = """\
region ap-south
  cluster cell-1: 2 live
    cell (unnamed)
      ** bell-2 of bell: alive
      ** corp-1 of corp: alive
region eu-west
  cluster cell-1
    cell (unnamed): 2 live, ours
      ** acme-1: this node
      ** corp-2 of corp: alive
region us-east
  cluster cell-1: 2 live
    cell (unnamed)
      ** acme-2 of acme: alive
      ** bell-1 of bell: alive
"""


def region(made: Federation, name: str) -> list[Host]:
    return [host for host in made.running if host.place.region == name]


def places(hosts: list[Host]) -> list[Place]:
    return [host.place for host in hosts]


def others(made: Federation, hosts: list[Host]) -> list[Host]:
    return [host for host in made.running if host not in hosts]


def test_six_hosts_in_three_regions_converge(six_hosts: Federation) -> None:
    writers = [six_hosts[name] for name in ("acme-1", "bell-1", "corp-1")]
    six_hosts.everywhere(lambda h: h.call("status")["freshness"]["is_fresh"], "fresh", writers)
    six_hosts.write(*writers, count=5)
    six_hosts.healed()
    counts = six_hosts.network.counts()
    assert min(counts[name] for name in ("lost", "doubled", "reordered", "delivered")) > 0


def test_the_tree_draws_every_cell_with_its_count_and_its_super_peers(
    six_hosts: Federation,
) -> None:
    def is_drawn(host: Host) -> bool:
        """Removes what varies between runs: streams, health and the order within a cell."""
        text = CliRunner().invoke(main, ["peers", "--tree", "--home", str(host.home.path)]).stdout
        lines = re.sub(r", (connected|healthy|health score \d)", "", text).splitlines()
        groups = groupby(lines, key=lambda line: line.split()[0])
        return [line for _, group in groups for line in sorted(group)] == TREE.splitlines()

    six_hosts.everywhere(is_drawn, "the tree is whole", [six_hosts["acme-1"]])


def test_both_sides_of_a_symmetric_partition_agree_after_it(six_hosts: Federation) -> None:
    alone = region(six_hosts, "eu-west")
    rest = others(six_hosts, alone)
    six_hosts.healed()
    six_hosts.network.part(places(alone), places(rest))
    six_hosts.write(six_hosts["acme-1"], six_hosts["bell-1"], six_hosts["corp-1"], count=3)
    inside = six_hosts.acknowledged[-9:-6]
    six_hosts.everywhere(
        lambda host: all(six_hosts.thinks(host, of, "dead") for of in alone), "lost sight of", rest
    )
    assert not any(six_hosts.holds(host, delta) for host in rest for delta in inside)
    six_hosts.network.heal()
    six_hosts.healed()


def test_a_one_way_partition_loses_nothing(six_hosts: Federation) -> None:
    mute = region(six_hosts, "us-east")
    six_hosts.network.cut(places(mute), places(others(six_hosts, mute)))
    six_hosts.write(six_hosts["acme-1"], six_hosts["bell-1"], six_hosts["corp-1"], count=3)
    watcher = six_hosts["acme-1"]
    six_hosts.everywhere(
        lambda host: all(six_hosts.thinks(host, of, "dead", "suspect") for of in mute),
        "who is not heard is missed",
        [watcher],
    )
    six_hosts.network.heal()
    six_hosts.healed()


def test_a_half_connected_host_causes_no_false_death_of_another(six_hosts: Federation) -> None:
    """Whether the host itself is declared dead depends on which helpers are drawn to probe it."""
    six_hosts.healed()
    half, near = six_hosts["corp-1"], region(six_hosts, "ap-south")
    well = others(six_hosts, [half])
    cut_before = six_hosts.network.counts().get("cut", 0)
    six_hosts.network.cut([half.place], places(others(six_hosts, near)))
    ends_at = seconds() + SLOWEST_DEATH_US / SECOND_US
    six_hosts.write(six_hosts["acme-1"], six_hosts["bell-1"], count=8)

    def outlasted(_: Host) -> bool:
        for host in well:
            dead = {name for name, state in host.states().items() if state == "dead"}
            assert dead <= {half.name}, six_hosts.standing()
        cut_count = six_hosts.network.counts().get("cut", 0) - cut_before
        return seconds() >= ends_at and cut_count >= SLOWEST_DEATH_US // SWIM.probe_interval_us

    six_hosts.everywhere(outlasted, "its packets are lost for as long as a death takes", [half])
    six_hosts.network.heal()
    six_hosts.healed()


def test_a_killed_node_comes_back_with_all_it_acknowledged(six_hosts: Federation) -> None:
    victim = six_hosts["bell-1"]
    own = six_hosts.write(victim, count=5)
    six_hosts.kill(victim)
    six_hosts.write(six_hosts["acme-1"], six_hosts["corp-1"], count=2)
    six_hosts.everywhere(lambda host: six_hosts.thinks(host, victim, "dead"), "missed")
    six_hosts.start(victim)
    assert all(six_hosts.holds(victim, delta) for delta in own)
    six_hosts.healed()


def test_a_paused_node_is_detected_and_resumes_without_loss(
    six_hosts: Federation,
) -> None:
    six_hosts.healed()
    victim = six_hosts["acme-2"]
    rest = others(six_hosts, [victim])
    with six_hosts.paused(victim):
        six_hosts.write(six_hosts["acme-1"], six_hosts["bell-1"], count=2)
        six_hosts.everywhere(lambda host: six_hosts.thinks(host, victim, "dead"), "missed", rest)
    six_hosts.healed()


def test_no_datagram_exceeds_1200_bytes_and_nothing_is_fragmented(six_hosts: Federation) -> None:
    six_hosts.healed()
    counts = six_hosts.network.counts()
    assert counts["udp"] > 0
    assert counts["udp_bytes_max"] == 1_200
    assert counts.get("fragments", 0) == 0
