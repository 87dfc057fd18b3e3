"""A node finds the holders of a restricted namespace, and no other region learns its name (P7).

Full peers run in three regions. Holder and reader are in different cells, and no node between them
stores anything. All traffic into each region is recorded and searched.
"""

from __future__ import annotations

from collections import defaultdict

import pytest

from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol.connections.providers import Providers, name_digest
from hive.protocol.discovery.messages import Read, encode_message
from hive.protocol.discovery.records import provider_key
from hive.protocol.discovery.scoped import Scope
from hive.protocol.settings.connections import ProviderConfig
from tests.protocol.connections.test_providers import (
    FULL,
    count_held,
    names_told,
    peer_of,
    provider,
    read_of,
    wanting,
)
from tests.protocol.limits.test_backoff import Busy
from tests.protocol.test_peer_residency import alone, said_in
from tests.support.protocol.builders import make_providers
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

WIDE, NARROW = "commons/patients", "commons/patients/wards"
LAW = CapabilityRules({WIDE: ("eu", "us"), NARROW: ("eu",)})


class Regions(World):
    """A holder of both namespaces in eu, and in each region a cell that stores neither."""

    def __init__(self) -> None:
        super().__init__(found("acme", "bell", threshold=1))
        self.heard: defaultdict[str, list[bytes]] = defaultdict(list)
        self.agent = self.federation.orgs["acme"].agent("ann")
        self.holder = self.add(
            "acme", "keeper", agents=(self.agent,), is_issuer=True, config=wanting(WIDE), law=LAW
        )
        self.others = [
            self.add("acme", f"{region} {number}", region, config=FULL, law=LAW)
            for region in ("eu", "us", "ap")
            for number in range(5)
        ]
        self.join_all(self.holder, *self.others)
        self.run(15)
        assert not self.holder.peer.hierarchy.is_super_peer, "no ring leads to it"
        self.write("bed seven has a fever")
        self.run(25)

    def write(self, text: str) -> None:
        for namespace in (WIDE, NARROW):
            self.remember(self.holder, self.agent, text, namespace=namespace)

    def reader(self, region: str, prefix: str) -> Node:
        """A new node that knows one address, which lies outside both region sets."""
        node = self.add("bell", "reader", region, config=wanting(prefix), law=LAW, cell="far")
        self.join_all(self.others[-1], node)
        self.run(40)
        return node

    def _deliver(self, node: Node, event: ev.Event) -> None:
        if isinstance(event, ev.DatagramOpened | ev.FrameReceived):
            self.heard[node.peer.core.own.region].append(event.untrusted_payload)
        super()._deliver(node, event)


def held(node: Node) -> tuple[int, int]:
    return count_held(node, WIDE), count_held(node, NARROW)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("region", "prefix", "wanted"),
    [("eu", NARROW, (0, 1)), ("eu", "commons", (1, 1)), ("us", WIDE, (1, 0)), ("ap", WIDE, (0, 0))],
)
def test_a_restricted_namespace_is_found_within_its_set_and_named_nowhere_else(
    region: str, prefix: str, wanted: tuple[int, int]
) -> None:
    world = Regions()
    reader = world.reader(region, prefix)
    assert held(reader) == wanted
    world.write("and so has bed eight")
    world.run(5)
    assert held(reader) == (2 * wanted[0], 2 * wanted[1]), "new memories follow"
    for name, regions in ((WIDE, ["eu", "us"]), (NARROW, ["eu"])):
        assert [at for at in sorted(world.heard) if names_told(world.heard[at], name)] == regions


@pytest.mark.slow
@pytest.mark.release
def test_without_its_regional_dht_a_reader_finds_no_holder(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(CapabilityRules, "admissible_sets", lambda self, prefix: ((),))
    assert held(Regions().reader("eu", NARROW)) == (0, 0)


@pytest.mark.slow
def test_a_regional_dht_ignores_outsiders_and_blames_a_member_for_junk() -> None:
    world = Regions()
    peer, now = world.holder.peer, world.now(world.holder)
    tag = Scope(("eu",), lambda peer: None).tag
    read = encode_message(Read(8, provider_key(name_digest(NARROW)), 0, 0))

    def answer(asker: Node, kind: int, payload: bytes) -> list[bytes]:
        effects = peer.handle(ev.DatagramOpened(peer_of(asker), kind, payload), now)
        return [each.payload for each in effects if isinstance(each, ev.SendDatagram)]

    member, outsider = world.others[0], world.others[5]
    assert names_told(answer(member, ev.SCOPED_DISCOVERY, read + tag), NARROW)
    assert not answer(outsider, ev.SCOPED_DISCOVERY, read + tag)
    assert not answer(member, ev.SCOPED_DISCOVERY, read + bytes(len(tag)))
    assert not names_told(answer(outsider, ev.DISCOVERY, read), NARROW)
    for _ in range(500):
        answer(member, ev.SCOPED_DISCOVERY, b"junk" + tag)
    assert peer.metering.is_shunned(peer_of(member), now)


@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_formerly_restricted_prefix_is_not_looked_up_in_the_global_dht(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(Providers, "_may_seek", Providers._may_reveal)
    world, one, agent = alone(LAW)
    world.remember(one, agent, "bed seven has a fever", namespace=NARROW)
    world.run(1)
    world.stop(one)
    one = world.add("acme", "one", agents=(agent,), is_issuer=True, store=one.store, boot=2)
    said = said_in(world, monkeypatch)
    world.join_all(one, world.add("bell", "two", region="ap"))
    world.recall(one, agent, "fever", prefix=WIDE)
    world.run(30)
    assert names_told(said, WIDE) == is_twin


@pytest.mark.slow
def test_provider_records_are_not_signed_repeatedly_while_no_peer_runs_the_regional_dht() -> None:
    world = Busy(found("acme", "bell", threshold=1))
    agent = world.federation.orgs["acme"].agent("ann")
    new = world.add("acme", "new", agents=(agent,), is_issuer=True, law=LAW)
    old = world.add("bell", "old", "us", law=LAW)
    world.unheard, world.kinds = old, (ev.SCOPED_DISCOVERY,)
    world.join_all(new, old)
    world.run(5)
    world.remember(new, agent, "bed seven has a fever", namespace=WIDE)
    world.run(300)
    providers = new.peer.directories.providers[-1]
    assert count_held(old, WIDE) == 1
    assert providers.counts.records_signed <= 20, "two in each of thirty looks would be 60"
    world.unheard = None
    world.run(400)
    assert providers.provided[WIDE] == 1


@pytest.mark.parametrize(("region", "is_dialled"), [("eu", True), (None, True), ("us", False)])
def test_a_provider_that_is_known_to_have_left_the_set_is_not_dialled(
    region: str | None, is_dialled: bool
) -> None:
    """Its provider record outlives its move, and a greeting would tell it who is looking."""
    _, node, _ = alone(CapabilityRules({"commons/seals": ("eu",)}))
    scope = Scope(("eu",), lambda peer: region)
    providers = make_providers(
        node.peer.core, ProviderConfig(), node.peer.handshakes, scope, node.peer.directories.main
    )
    assert bool(read_of(providers, 0, provider(1, b"h"))) == is_dialled


def test_the_settings_list_the_region_sets_under_a_prefix() -> None:
    assert LAW.admissible_sets("") == ((), ("eu",), ("eu", "us"))
    assert LAW.admissible_sets(WIDE) == (("eu",), ("eu", "us"))
    assert LAW.admissible_sets(f"{NARROW}/seven") == (("eu",),)
    assert LAW.admissible_sets("commons/patient") == ((),)
