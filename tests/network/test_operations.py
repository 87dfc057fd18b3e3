"""Checks that a federation copes with moves, NAT, multiple addresses and IPv6.

Real nodes run in network namespaces, and each test changes only the network.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import replace
from pathlib import Path

import pytest

from hive.node import clocks, config
from hive.node.home import Home
from hive.node.identity.addresses import WATCH_INTERVAL_S
from hive.trust.identity.invite import read_invite
from tests.network.network_federation import PORT, Federation, Host, federation
from tests.support.network.network_hosts import Place, ip, place
from tests.support.node.node_processes import Launcher
from tests.support.node.node_world import ORGS, REGIONS

Found = Callable[..., AbstractContextManager[Federation]]
NAT_LIFE_US = 8_000_000
PUBLIC = "11.0.0.1"
SECOND = "10.121.1.1"


@pytest.fixture
def found_at(namespaces: None, launcher: Launcher, tmp_path: Path) -> Found:
    """Founds a federation with this layout. The test creates its hosts."""

    def found(*hosts: Place) -> AbstractContextManager[Federation]:
        return federation(tmp_path, hosts, "operations", launcher, nat_life_us=NAT_LIFE_US)

    return found


@pytest.fixture
def three(found_at: Found) -> Iterator[Federation]:
    with found_at(*(place(number, REGIONS[org]) for number, org in enumerate(ORGS))) as made:
        yield made


def setting(home: Home, **changed: object) -> None:
    config.write(home.config_file, home.settings(**changed))


def streams(made: Federation, name: str) -> int:
    return sum(peer["stream"] for peer in made[name].call("peers")["peers"])


def is_known_at(host: Host, address: str) -> bool:
    """Whether this host has reached a peer at the address."""
    return address in [peer["address"] for peer in host.call("peers")["peers"]]


def doors(host: Host) -> tuple[str, ...]:
    """The addresses that the host advertises."""
    text = host.call("invite", name="anybody")["invite"]
    return read_invite(text.encode(), clocks.read().wall_us // 1_000).addresses


def connected(made: Federation) -> None:
    count = len(made.running) - 1
    made.everywhere(lambda host: streams(made, host.name) == count, "streams to everybody")


def test_others_follow_a_running_node_to_its_new_address(three: Federation) -> None:
    hosts = [
        three.first("acme", listen=f"0.0.0.0:{PORT}"),
        three.first("bell"),
        three.first("corp"),
    ]
    three.start(*hosts)
    connected(three)
    mover = hosts[0]
    assert mover.call("status")["node"]["address"] == f"{mover.place.address}:{PORT}"
    three.network.move(mover.place, "10.120.1.1")
    three.everywhere(
        lambda host: is_known_at(host, f"10.120.1.1:{PORT}"), "the new address is known", hosts[1:]
    )
    three.everywhere(
        lambda host: host.call("status")["node"]["address"] == f"10.120.1.1:{PORT}",
        "it says where it is",
        [mover],
    )
    three.write(*hosts, count=2)
    three.healed()
    connected(three)


def test_two_that_move_at_once_find_each_other(three: Federation) -> None:
    """As when a site is renumbered: each node's announcement goes to the other's old address."""
    hosts = [three.first(org, listen=f"0.0.0.0:{PORT}") for org in ORGS]
    three.start(*hosts)
    connected(three)
    moved = ((hosts[1], "10.120.1.1"), (hosts[2], "10.122.1.1"))
    for host, address in moved:
        three.network.move(host.place, address)
    for host, address in moved:
        others = [each for each in hosts if each is not host]
        three.everywhere(
            lambda each, at=f"{address}:{PORT}": is_known_at(each, at), "it is found", others
        )
    three.write(*hosts, count=2)
    three.healed()
    connected(three)


def test_streams_that_a_firewall_forgot_are_given_up_soon(three: Federation) -> None:
    """Datagrams still pass, so no node is declared dead, but writes wait for new streams."""
    hosts = [three.first(org) for org in ORGS]
    three.start(*hosts)
    connected(three)
    three.healed()
    three.network.forget_streams()
    three.write(*hosts)
    three.everywhere(three.holds_everything, "everything is everywhere", within_s=150)


def test_an_interface_without_a_route_comes_last_in_an_invite(three: Federation) -> None:
    """The node listens on all IPv4 and IPv6 interfaces of a machine that routes only IPv4."""
    both = three.first("acme", listen=f"0.0.0.0:{PORT}")
    setting(both.home, also_listen=("::",))
    space, own = three.network.namespace(both.place), f"{both.place.address}:{PORT}"
    ip("-n", space, "-6", "route", "delete", "default")
    three.start(both)
    first, unrouted = doors(both)  # a VPN has no default route either
    assert first == own
    assert unrouted.startswith("[")
    ip("-n", space, "route", "delete", "default")  # as while a gateway restarts
    three.let_pass(2 * WATCH_INTERVAL_S)
    assert doors(both) == (own, unrouted)


def test_a_node_behind_a_nat_dials_out_and_replicates_both_ways(found_at: Found) -> None:
    inside = place(2, "ap-south", is_behind_nat=True)
    with found_at(place(0, "eu-west"), place(1, "us-east"), inside) as made:
        hosts = [made.first(org) for org in ORGS]
        made.start(*hosts)
        connected(made)
        hidden = hosts[2]
        made.write(*hosts, count=2)
        made.healed()
        seen = {p["name"]: p["address"] for p in hosts[0].call("peers")["peers"]}[hidden.name]
        assert seen.startswith(f"{inside.public}:")
        # Longer than the NAT's timeout: regular traffic must keep the mapping open.
        made.let_pass(1.5 * NAT_LIFE_US / 1e6)
        assert made.thinks(hosts[0], hidden, "alive")
        made.write(*hosts, count=2)
        made.healed(within_s=15)


def test_a_federation_over_ipv6_joins_and_converges(three: Federation) -> None:
    hosts = []
    for org in ORGS:
        here = three.network.places[len(three.hosts)]
        hosts.append(three.first(org, listen=f"[{here.address6}]:{PORT}"))
    for host in hosts[1:]:
        setting(host.home, bootstrap=(f"[{hosts[0].place.address6}]:{PORT}",))
    three.start(*hosts)
    connected(three)
    three.write(*hosts, count=2)
    three.healed()
    addresses = [p["address"] for p in hosts[0].call("peers")["peers"]]
    assert all(address.startswith("[fd00:") for address in addresses)
    assert three.network.counts()["udp_bytes_max"] == 1_200


def test_a_node_with_two_interfaces_joins_those_who_have_one_each(three: Federation) -> None:
    """One node has only IPv4 and one only IPv6. The third has both, and relays their writes."""
    both, four, six = (three.first(org) for org in ORGS)
    setting(both.home, also_listen=(both.place.address6,))
    setting(six.home, listen=six.place.address6)
    setting(six.home, bootstrap=(f"[{both.place.address6}]:{PORT}",))
    three.start(both, four, six)
    three.everywhere(lambda host: streams(three, host.name) >= 1, "each has a stream")
    three.everywhere(lambda host: streams(three, host.name) == 2, "both meet here", [both])
    three.everywhere(lambda host: host.call("status")["freshness"]["is_fresh"], "fresh")
    three.write(both, four, six, count=2)
    three.everywhere(three.holds_everything, "everything is everywhere")


@pytest.fixture
def two_addresses(three: Federation) -> Federation:
    """A running federation, whose last node joined through the first node's second IPv4 address."""
    both, one, other = (three.first(org) for org in ORGS)
    three.network.add(both.place, SECOND)
    setting(both.home, also_listen=(SECOND,))
    setting(other.home, bootstrap=(f"{SECOND}:{PORT}",))
    three.start(both, one, other)
    connected(three)
    return three


def test_a_node_with_two_ipv4_addresses_is_reached_at_either(two_addresses: Federation) -> None:
    two_addresses.write(*two_addresses.running, count=2)
    two_addresses.healed()


def test_a_node_that_loses_one_of_two_addresses_is_reached_at_the_other(
    two_addresses: Federation,
) -> None:
    two_addresses.healed()
    both, *others = two_addresses.running
    two_addresses.network.remove(both.place, both.place.address)
    two_addresses.everywhere(
        lambda host: is_known_at(host, f"{SECOND}:{PORT}"), "it is met at the other", others
    )
    two_addresses.write(both, *others, count=2)
    two_addresses.healed()


def test_the_doctor_warns_of_the_settings_of_one_site_towards_a_public_peer(
    found_at: Found,
) -> None:
    """No packet leaves the namespaces, whatever its address."""
    public, *private = (place(number, "eu-west") for number in range(3))
    with found_at(replace(public, address=PUBLIC), *private) as made:
        outside, careless, careful = (made.first(org) for org in ORGS)
        made.start(outside, careless)
        made.preset = "internet"
        made.start(careful)
        connected(made)
        ((name, finding),) = (
            (host.name, finding)
            for host in made.running
            for finding in host.call("doctor")["findings"]
            if finding["code"] == "lan_in_public"
        )
        assert (name, finding["severity"]) == (careless.name, "warning")
        assert PUBLIC in finding["detail"]
        assert 'network = "internet"' in finding["remedy"]
