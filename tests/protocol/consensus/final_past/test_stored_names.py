"""Finding a new namespace by its blinded path does not list all the others."""

from unittest import mock

from hive.protocol.certified_log.anchors.index import path_of
from hive.protocol.consensus.final_past.stored_names import NAMES_PER_ROW, StoredNames
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World


def test_a_few_writes_are_read_by_row_and_many_by_listing_all_names():
    federation = found("acme", threshold=1)
    world, ann = World(federation), federation.orgs["acme"].agent("ann")
    node = world.add("acme", "one", agents=(ann,), is_issuer=True)
    core, names = node.peer.core, StoredNames(node.peer.core)
    world.run(5)

    def write_and_find(*written):
        for name in written:
            world.remember(node, ann, "otter", namespace=name)
        world.run(1)
        with mock.patch.object(core.reader, "namespaces", wraps=core.reader.namespaces) as listed:
            assert names.find(path_of(core.federation, "acme/absent")) is None
            assert tuple(names.find(path_of(core.federation, each)) for each in written) == written
        return listed.call_count

    assert write_and_find(*(f"acme/a{n}" for n in range(2 * NAMES_PER_ROW))) == 1
    assert write_and_find("acme/b", "acme/c") == 0
    assert write_and_find("acme/d", "acme/e", "acme/f") == 1
