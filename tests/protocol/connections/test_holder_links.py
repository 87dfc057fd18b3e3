"""An organisation's nodes converge across cells and regions whose super-peers are all foreign."""

from __future__ import annotations

from itertools import combinations

from hive.protocol.config import PeerConfig
from hive.protocol.membership.election import rank
from hive.protocol.settings.dissemination import DisseminationConfig, ViewConfig
from hive.protocol.state.place import Place
from hive.trust.identity.issuing import NodePlace
from simulations.peers.world.federation import own_node
from tests.protocol.state.test_holders import BOARD, id_of, write
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World

NO_MESH = DisseminationConfig(cell=ViewConfig(mesh_max=0))
FOREIGN = ("bell", "corp", "dora")
CELLS = (("eu", "rhine/a"), ("eu", "rhine/b"), ("us", "ohio/a"))


def unelected_names(org, region, cell):
    """Node names, those that rank worst in the cell's election first."""
    scope, place = Place.of(region, cell).cell_scope, NodePlace(region, "zone-a", cell)
    names = [f"acme-{region}-{cell[-1]}{number}" for number in range(40)]
    return sorted(names, key=lambda name: rank(scope, own_node(org.node(name, place), 1).peer))[
        ::-1
    ]


def test_private_data_converges_although_every_super_peer_is_foreign():
    federation = found("acme", *FOREIGN, threshold=1)
    world, org = World(federation), federation.orgs["acme"]
    ann = org.agent("ann")
    foreign = [
        world.add(name, f"{name}-{at}", region, cell=cell, is_issuer=not at)
        for at, (region, cell) in enumerate(CELLS)
        for name in FOREIGN
    ]

    def add_acme(at, choice=0, **options):
        region, cell = CELLS[at]
        name = unelected_names(org, region, cell)[choice]
        return world.add("acme", name, region, agents=(ann,), cell=cell, **options)

    acme = [add_acme(at) for at in range(3)]
    narrow = add_acme(1, 1, config=PeerConfig(interest=("acme/payroll",)))
    # They must not meet by chance while they join: only the DHT introduces them later.
    for one, other in combinations(acme, 2):
        world.partition([one], [other])
    world.partition([narrow], acme[::2])
    world.join_all(*foreign, *acme, narrow)
    world.run(40)
    assert not any(node.peer.hierarchy.is_super_peer for node in (*acme, narrow))
    assert id_of(acme[2]) not in acme[0].peer.handshakes.known
    apart = [write(world, node, ann, BOARD, node.name) for node in acme]
    world.heal()
    world.run_until(lambda: all(node.store.has(id) for node in acme for id in apart), 120)

    world.run(15)
    pushed = write(world, acme[2], ann, "acme/payroll")
    world.run_until(lambda: all(node.store.has(pushed) for node in (*acme, narrow)), 3)

    world.stop(acme[1])
    later = write(world, narrow, ann, "acme/payroll", "after the crash")
    world.run_until(lambda: all(node.store.has(later) for node in acme[::2]), 60)
    assert narrow.store.namespaces() == ("acme/payroll",)
    assert not any(node.store.namespaces() for node in foreign)


def test_holders_that_started_on_two_sides_of_a_long_partition_meet_soon_after_it():
    federation = found("acme", *FOREIGN, threshold=1)
    world, org = World(federation), federation.orgs["acme"]
    ann, config = org.agent("ann"), PeerConfig(dissemination=NO_MESH)
    sides, holders = [], []
    for region, cell in CELLS[1:]:
        options = {"cell": cell, "config": config}
        side = [
            world.add(x, f"{x}-{region}", region, is_issuer=not sides, **options) for x in FOREIGN
        ]
        sides.append(side)
    world.join_all(*sides[0], *sides[1])
    world.run(10)
    for region, cell in CELLS[1:]:
        name = unelected_names(org, region, cell)[0]
        holders.append(world.add("acme", name, region, agents=(ann,), cell=cell, config=config))
    world.partition([*sides[0], holders[0]], [*sides[1], holders[1]])
    for side, holder in zip(sides, holders, strict=True):
        world.join_all(side[0], holder)
    world.run(165)
    written = write(world, holders[0], ann, BOARD)
    assert id_of(holders[1]) not in holders[0].peer.handshakes.known
    world.heal()
    world.run_until(lambda: holders[1].store.has(written), 90)


def test_a_node_looks_for_holders_again_when_a_silent_issuer_is_heard():
    world = World(found("acme", "bell", threshold=1))
    issuer = world.add("bell", "bell-1", is_issuer=True)
    relay = world.add("bell", "bell-2")
    holder = world.add("acme", "acme-1", config=PeerConfig(dissemination=NO_MESH))
    world.join_all(issuer, relay, holder)
    world.run(5)
    world.partition([issuer], [relay, holder])
    world.run(180)  # the lookups have backed off, and the next is over two minutes away
    counts = holder.peer.directories.main.providers.counts
    reads = counts.reads
    world.heal()
    world.run_until(lambda: counts.reads > reads, 60)
