"""A revoked peer is sent its revocation, however long the commit takes."""

import pytest

from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords
from tests.support.protocol.peer_world import three


@pytest.mark.parametrize("store_fails", [False, True])
def test_a_revoked_contact_is_kept_until_the_commit_ends(store_fails):
    world, federation, (node, revoked, _), _ = three()
    own = revoked.peer.core.own
    org = next(each for each in federation.orgs.values() if each.record.record.inception == own.org)
    revocation = org.revocation(revoked.peer.core.trust.signed(own.record), 0)
    effects = node.peer.handle(ev.Asked(10**6, AdmitRecords((revocation,))), world.now(node))

    world.run(5)  # the disk is slow, and upkeep runs meanwhile
    assert own.peer in node.peer.handshakes.known

    node.store_fails = store_fails
    world._perform(node, effects)
    world.run(5)
    assert own.peer not in node.peer.handshakes.known
    assert store_fails or revoked.peer.core.is_known_revoked(own.record)
