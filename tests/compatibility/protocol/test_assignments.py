"""An assignment to a released attribute that is now computed takes effect."""

import pytest

from hive.policy.rules import CapabilityRules
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World


@pytest.fixture
def peer():
    return World(found("acme")).add("acme", "acme-1").peer


def test_an_assigned_law_replaces_the_rules_that_the_node_applies(peer):
    released = peer.core.law
    assert not peer.core.access.rules.of("acme/hr").retention_ms
    peer.core.law = CapabilityRules({}, {"acme/hr": 1_000})
    assert peer.core.access.rules.of("acme/hr").retention_ms == 1_000
    peer.core.law = released
    assert not peer.core.access.rules.of("acme/hr").retention_ms


def test_an_assigned_frontier_is_saved_in_the_snapshot(peer):
    anchoring = peer.governance.anchoring
    anchoring.frontier_ms = 5_000
    anchoring.restore(anchoring.snapshot())
    assert anchoring.frontier_ms == 5_000


def test_a_directory_keeps_an_assigned_name(peer):
    directory = peer.directories.main
    assert directory.name == "discovery"
    directory.name = "main"
    assert directory.name == "main"
