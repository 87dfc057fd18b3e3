"""The components of a peer, as attributes."""

from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World


def test_a_released_component_can_be_assigned():
    peer = World(found("acme")).add("acme", "acme-1").peer
    for name in ("governance", "replication", "tolls", "neighbours", "recollection"):
        replacement = object()
        setattr(peer, name, replacement)
        assert getattr(peer, name) is replacement, name
