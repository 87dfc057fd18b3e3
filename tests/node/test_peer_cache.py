"""A node finds its federation by address, by DNS name and through the peers of its last run."""

from __future__ import annotations

import io
import json
import socket
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import trio
import trio.testing

from hive.addresses import parse_seed
from hive.errors import ConfigError
from hive.node import listener, peer_cache
from hive.node.home import Home
from hive.node.peer_cache import ADDRESSES_PER_NAME_MAX, PEERS_MAX, PeerCache, parsed
from hive.node.reporting.logs import Log
from hive.protocol.connections.handshake import KnownPeer
from hive.protocol.discovery.records import open_untrusted
from hive.protocol.events import Endpoint
from hive.protocol.peer_records import PeerRecord
from hive.wire.ids import Inception, PeerId
from tests.support.node.node_world import Living, Skew, living, run, settled, until
from tests.support.node.node_world import found as founded


class Names(trio.abc.HostnameResolver):
    """A mock resolver."""

    def __init__(self) -> None:
        self.known: dict[str, list[str]] = {}
        self.asked: list[str] = []

    async def getaddrinfo(self, host: Any, port: Any, *_: Any, **__: Any) -> list[Any]:
        name = host.decode() if isinstance(host, bytes) else str(host)
        self.asked.append(name)
        if name == "hangs.example":
            await trio.sleep_forever()
        if name not in self.known:
            raise socket.gaierror(socket.EAI_NONAME, "no such name")
        return [(socket.AF_INET, socket.SOCK_DGRAM, 17, "", (a, port)) for a in self.known[name]]

    async def getnameinfo(self, sockaddr: Any, flags: int) -> Any:
        raise AssertionError("nobody asks for names of addresses")


@pytest.fixture
def names() -> Names:
    return Names()


def made(folder: Path, *bootstrap: str) -> tuple[PeerCache, io.StringIO]:
    written = io.StringIO()
    return PeerCache(Home(folder), bootstrap, Log(written)), written


def gathered(names: Names, acquaintances: PeerCache, clock: Any = None) -> tuple[Any, ...]:
    async def main() -> tuple[Any, ...]:
        trio.socket.set_custom_hostname_resolver(names)
        return await acquaintances.gather()

    return trio.run(main, clock=clock)


def test_addresses_names_and_cached_peers_are_all_contacted(tmp_path: Path, names: Names) -> None:
    names.known["seed.example"] = ["192.0.2.1", "2001:db8::1"]
    found, _ = made(tmp_path, "198.51.100.1:7440", "seed.example:7441", "198.51.100.2:1")
    found.remember([("203.0.113.5", 9), ("2001:db8::9", 10)])
    assert gathered(names, found) == (
        ("198.51.100.1", 7440),
        ("192.0.2.1", 7441),
        ("2001:db8::1", 7441),
        ("198.51.100.2", 1),
        ("203.0.113.5", 9),
        ("2001:db8::9", 10),
    )


def test_a_name_is_resolved_again_and_its_last_answer_is_kept(tmp_path: Path, names: Names) -> None:
    found, written = made(tmp_path, "seed.example:1")
    assert gathered(names, found) == ()
    assert json.loads(written.getvalue())["event"] == "name_unresolved"
    names.known["seed.example"] = ["192.0.2.1"]
    assert gathered(names, found) == (("192.0.2.1", 1),)
    names.known["seed.example"] = ["192.0.2.2"]
    assert gathered(names, found) == (("192.0.2.2", 1),)
    del names.known["seed.example"]
    assert gathered(names, found) == (("192.0.2.2", 1),)


def test_the_list_of_contacted_addresses_marks_unresolved_names(
    tmp_path: Path, names: Names
) -> None:
    found, _ = made(tmp_path, "192.0.2.1:1", "gone.example:1", "seed.example:1")
    found.remember([("2001:db8::9", 10)])
    names.known["seed.example"] = ["192.0.2.2"]
    gathered(names, found)
    seeds = ("192.0.2.1:1", "gone.example:1 (unresolved)", "seed.example:1")
    assert found.greeted == (*seeds, "[2001:db8::9]:10")


def test_a_hanging_lookup_does_not_delay_the_others_for_long(tmp_path: Path, names: Names) -> None:
    names.known["seed.example"] = ["192.0.2.1"]
    found, _ = made(tmp_path, "hangs.example:1", "seed.example:1")
    clock = trio.testing.MockClock(autojump_threshold=0)
    assert gathered(names, found, clock) == (("192.0.2.1", 1),)


def test_dns_results_are_bounded_and_only_numeric_addresses_are_used(
    tmp_path: Path, names: Names
) -> None:
    names.known["seed.example"] = ["evil.example", *(f"192.0.2.{n}" for n in range(99))]
    found, _ = made(tmp_path, "seed.example:1")
    assert len(gathered(names, found)) == ADDRESSES_PER_NAME_MAX
    assert names.asked == ["seed.example"]


def test_the_peers_file_is_bounded_and_damage_in_it_is_ignored(tmp_path: Path) -> None:
    found, _ = made(tmp_path)
    assert found.remembered() == []
    found.remember([(f"192.0.2.{n}", 1) for n in range(99)])
    assert len(found.remembered()) == PEERS_MAX
    found.remember([])
    assert len(found.remembered()) == PEERS_MAX
    (tmp_path / "peers").write_bytes(b"\xff\x00junk\n192.0.2.1:7\nseed.example:1\n" + b"x" * 99_999)
    assert found.remembered() == [("192.0.2.1", 7)]


def test_names_in_the_peers_file_are_never_resolved() -> None:
    assert parsed(["seed.example:1", "192.0.2.1:1"]) == [("192.0.2.1", 1)]


@pytest.mark.parametrize(
    "text",
    [
        "seed.example",
        "seed.example:0",
        "seed.example:99999",
        "-x.example:1",
        "1.2.3:4",
        "a..b:1",
        "a" * 64 + ".example:1",
        "seed example:1",
        ":1",
        "",
    ],
)
def test_an_invalid_seed_is_refused_with_a_hint(text: str) -> None:
    with pytest.raises(ConfigError) as caught:
        parse_seed(text)
    assert caught.value.hint


def test_seeds_are_addresses_or_names() -> None:
    assert parse_seed("Seed.Example.org:7440") == ("seed.example.org", 7440)
    assert parse_seed("localhost:1") == ("localhost", 1)
    assert parse_seed("[::1]:7440") == ("::1", 7440)


def test_a_wildcard_listener_announces_the_interface_that_reaches_its_named_seed(
    tmp_path: Path, names: Names
) -> None:
    home = founded(tmp_path, ("acme",), 1).member("acme")
    settings = {"listen": "0.0.0.0", "bootstrap": ("seed.example:7440",)}

    async def main() -> None:
        trio.socket.set_custom_hostname_resolver(names)
        async with living(home, is_online=False, **settings) as one:
            addresses = one.node.networking.addresses
            addresses.serve([("0.0.0.0", 7440)], [7440])
            await addresses.announce_changes(one.node.driver.ask)
            assert len(addresses.announced) == 1, "before the name is resolved, the usual way out"
            names.known["seed.example"] = ["127.0.0.9"]
            await one.node.networking.peer_cache.gather()
            await addresses.announce_changes(one.node.driver.ask)
            assert addresses.udp == ("127.0.0.1", 7440)

    run(main)


def test_a_seed_that_moved_is_found_by_name_although_it_knows_no_peers(
    tmp_path: Path, names: Names, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A dynamic address has changed, and neither side can reach the other's old one."""
    monkeypatch.setattr(listener, "CHECK_INTERVAL_S", 0.5)
    realm = founded(tmp_path, ("acme", "bell"), 1)
    seed, laptop = realm.member("acme"), realm.member("bell")
    at = f"seed.example:{seed.settings().udp_port}"

    async def main() -> None:
        trio.socket.set_custom_hostname_resolver(names)
        names.known["seed.example"] = ["127.0.0.1"]
        async with living(laptop, bootstrap=(at,)) as one:
            async with living(seed) as other:
                await settled([one, other])
            seed.peers.unlink(missing_ok=True)
            names.known["seed.example"] = ["127.0.0.5"]
            async with living(seed, listen="127.0.0.5") as other:
                await settled([one, other])

    run(main)


def test_a_node_killed_soon_after_its_first_contact_finds_its_peers_again(tmp_path: Path) -> None:
    """The first node has no seeds, and the others do not know its new address."""
    realm = founded(tmp_path, ("acme", "bell"), 1)
    first, second = realm.member("acme"), realm.member("bell")

    async def main() -> None:
        async with living(first) as one, living(second) as other:
            await settled([one, other])
            await until(first.peers.exists, "the first node keeps whom it met")
            assert one.node.networking.peer_cache.remembered() == [other.node.address]

    run(main)


def test_doctor_reports_a_node_that_reaches_none_of_its_peers(tmp_path: Path, skew: Skew) -> None:
    realm = founded(tmp_path, ("acme", "bell"), 1)

    async def codes(of: Living) -> list[str]:
        return [each["code"] for each in (await of.call("doctor"))["findings"]]

    async def main() -> None:
        async with living(realm.member("acme")) as one:
            assert "alone" not in await codes(one), "it has no others"
            async with living(realm.member("bell")) as other:
                await settled([one, other])
                assert "alone" not in await codes(one)
            await until(lambda: one.node.peer.handshakes.is_alone, "the other has left")
            assert "alone" in await codes(one)
            skew.ms = -7_200_000
            assert await codes(one) == ["clock_behind"], "the rest only follows from it"

    run(main)


def test_one_forged_dns_answer_does_not_isolate_a_node_for_ever(
    tmp_path: Path, names: Names, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The forged answer points to an attested peer that introduces no others.

    Threat (network attacker): Spoofed DNS or relayed handshake.
    Defence: Names are resolved again; a peer's own advertised addresses are tried too.
    """
    monkeypatch.setattr(listener, "CHECK_INTERVAL_S", 0.5)
    monkeypatch.setattr(peer_cache, "NAMES_INTERVAL_S", 1)
    realm = founded(tmp_path, ("acme", "bell"), 1)
    seed, newcomer, captor = (realm.member(*of) for of in (("acme",), ("bell",), ("bell", "other")))
    at = f"seed.example:{seed.settings().udp_port}"

    async def main() -> None:
        trio.socket.set_custom_hostname_resolver(names)
        names.known["seed.example"] = ["127.0.0.5"]
        port = seed.settings().udp_port
        async with (
            living(captor, listen="127.0.0.5", udp_port=port, tls_port=port, bootstrap=()) as one,
            living(seed) as other,
            living(newcomer, bootstrap=(at,)) as third,
        ):
            await until(lambda: len(third.node.peer.core.connected) == 1, "it met one of them")
            assert one.node.peer.core.own.peer in third.node.peer.core.connected
            names.known["seed.example"] = ["127.0.0.1"]
            await settled([one, other, third])
            assert third.node.networking.peer_cache.seeds == (("127.0.0.5", port),)

    run(main)


@pytest.mark.parametrize("are_old_ones_dead", [True, False])
def test_the_peer_cache_prefers_live_peers_and_covers_every_organisation(
    tmp_path: Path, are_old_ones_dead: bool
) -> None:
    """Otherwise a restarted node might try only early, numerous or dead peers."""
    home = founded(tmp_path, ("acme",), 1).member("acme")
    late = ("203.0.113.5", 7440)

    async def main() -> None:
        async with living(home, is_online=False) as one:
            peer = one.node.peer
            own = peer.core.trust.node_chain(peer.core.own.inception)
            record = open_untrusted(peer.handshakes.own_record).record
            assert own is not None
            assert isinstance(record, PeerRecord)
            other = own if are_old_ones_dead else replace(own, org=Inception(b"o" * 32))
            chains = {f"192.0.2.{number}": own for number in range(PEERS_MAX)} | {late[0]: other}
            for host, chain in chains.items():
                known = KnownPeer(PeerId(host.encode()), chain, Endpoint(host, 7440), b"", True)
                known.record, known.is_dead = record, are_old_ones_dead and host != late[0]
                peer.handshakes.known.put(chain.org, known.peer, known)
            one.node.networking.org_peers.remembered(None)
            assert late in one.node.networking.peer_cache.remembered()

    run(main)


def test_a_seed_that_answers_from_another_of_its_addresses_is_accepted(tmp_path: Path) -> None:
    """The kernel chooses the source address on hosts with aliases, and on most with IPv6."""
    realm = founded(tmp_path, ("acme", "bell"), 1)
    seed, other = realm.member("acme"), realm.member("bell")
    alias = f"127.0.0.9:{seed.settings().udp_port}"

    async def main() -> None:
        async with (
            living(seed, listen="0.0.0.0") as one,
            living(other, bootstrap=(alias,)) as two,
        ):
            await settled([one, two])

    run(main)


def test_a_node_finds_a_seed_whose_name_has_moved(tmp_path, names, monkeypatch):
    monkeypatch.setattr(listener, "CHECK_INTERVAL_S", 3_600)
    realm = founded(tmp_path, ("acme", "bell"), 1)
    seed, other = realm.member("acme"), realm.member("bell")
    at = f"seed.example:{seed.settings().udp_port}"

    async def main():
        trio.socket.set_custom_hostname_resolver(names)
        names.known["seed.example"] = ["127.0.0.5"]
        async with living(seed) as one, living(other, bootstrap=(at,)) as two:
            await until(lambda: len(names.asked) >= 2, "the lookups of the start are over")
            names.known["seed.example"] = ["127.0.0.1"]
            await settled([one, two])

    run(main)


def test_an_unreached_seed_is_looked_up_with_backoff_and_a_reached_one_is_not(tmp_path, names):
    cache, _ = made(tmp_path, "seed.example:7440")
    reached, greeted = [], []

    async def greet(addresses):
        greeted.append(addresses[0])

    async def main():
        trio.socket.set_custom_hostname_resolver(names)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(cache.follow_names, lambda: reached, greet)
            await trio.sleep(300)
            assert 10 <= len(names.asked) <= 15
            for host in ("192.0.2.1", "192.0.2.2", "192.0.2.1"):
                names.known["seed.example"] = [host]
                await trio.sleep(31)
                assert greeted.pop() == (host, 7440)
            reached.append(("192.0.2.1", 7440))
            names.asked.clear()
            await trio.sleep(300)
            assert (names.asked, greeted) == ([], [])
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))
