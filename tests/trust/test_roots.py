from __future__ import annotations

from hive.trust.envelope import sign_record
from hive.trust.verdicts import Reason
from tests.support.trust.trust_changes import FED, second_root
from tests.support.trust.trust_federation import (
    NOW_MS,
    admitted,
    make_test_org,
    refused,
    root_signers,
)


def test_a_replaced_root_cannot_add_an_org_in_either_order_of_arrival() -> None:
    late = sign_record(
        make_test_org(FED.root, name="late", not_before_ms=NOW_MS + 500), *root_signers()
    )
    before, after = FED.state(), FED.state()
    admitted(before, late, NOW_MS + 500)
    assert before.chain_of(late.id) is not None
    admitted(before, second_root(), NOW_MS + 500)
    admitted(after, second_root(), NOW_MS + 500)
    assert refused(after, late, NOW_MS + 500).reason is Reason.SIGNER_SUPERSEDED
    assert before.chain_of(late.id) is None
    assert before.chain_of(FED.agent.id) == after.chain_of(FED.agent.id) is not None


def test_the_smaller_id_wins_between_rival_roots_in_either_order_of_arrival() -> None:
    rivals = (second_root(), second_root(name="rival"))
    states = []
    for order in (rivals, rivals[::-1]):
        state = FED.state()
        for root in order:
            admitted(state, root, NOW_MS + 100)
        states.append(state)
    newest = {state.root.id for state in states if state.root}
    assert newest == {min(root.id for root in rivals)}
