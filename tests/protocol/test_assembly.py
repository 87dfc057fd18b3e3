"""The components of a peer, as attributes."""

from functools import cached_property

from hive.protocol.assembly import Assembly
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World


def test_a_component_that_is_built_on_first_use_can_be_assigned():
    peer = World(found("acme")).add("acme", "acme-1").peer
    names = [name for name, member in vars(Assembly).items() if isinstance(member, cached_property)]
    assert "governance" in names
    for name in (*names, "tolls", "neighbours", "recollection"):
        replacement = object()
        setattr(peer, name, replacement)
        assert getattr(peer, name) is replacement, name
