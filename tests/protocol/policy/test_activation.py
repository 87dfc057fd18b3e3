"""Which entries of the roster show that a namespace's only owner is present."""

from types import SimpleNamespace as Stub

import pytest

from hive.protocol.policy.activation import Activation
from hive.protocol.roster.nodes import Removal, RosterEntry

NOW_MS = 1_000
RETIREMENT = Removal(b"revocation", 0, "retired", is_final=True)


def entry(node, not_after_ms, *removals):
    member = Stub(org=b"bell", node=node, not_after_ms=not_after_ms, may_issue=node == b"issuer")
    return RosterEntry(member, removals)


ACTIVE, EXPIRED = entry(b"a", NOW_MS), entry(b"b", NOW_MS - 1)
RETIRED = entry(b"issuer", NOW_MS, RETIREMENT)


@pytest.mark.parametrize(
    ("roster", "confirmed", "is_away"),
    [
        ([EXPIRED, RETIRED], [], True),
        ([EXPIRED, RETIRED], [b"issuer"], False),
        ([ACTIVE, EXPIRED, RETIRED], [], False),
        ([RETIRED], [], False),
        ([], [], True),
    ],
)
def test_a_retired_node_neither_hides_an_absent_owner_nor_starts_a_wait(roster, confirmed, is_away):
    activation = Activation(None, Stub(roster=Stub(agreed=lambda: roster)), None, list)
    proposal = Stub(orgs=[Stub(party=Stub(org=b"bell"), is_owner=True)])
    action = Stub(proposal=proposal, confirmed=confirmed)
    check = Stub(at_ms=NOW_MS, trust=Stub(revocation_index={}))
    assert activation._is_sole_owner_away(action, check) == is_away
