"""Imports into a namespace whose writes need approval."""

import pytest

from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes")


def test_rows_that_wait_for_approval_are_not_proposed_again(space):
    approval = '[approval]\napprovers = ["home"]\nactions = ["write"]'
    write("policy.toml", f'namespace = "{space.name}"\n{approval}\n')
    run(space.home, "policy", "propose", "policy.toml", "--approve")

    def import_and_get_action(rows):
        write("a.csv", f"id,text\n{rows}")
        refusal = space.fail("import", "a.csv", *SYNC)
        (action,) = space.client.call("policy_pending")["actions"]
        assert f"pending action {action['id'][:16]}" in refusal
        return action["id"]

    first = import_and_get_action("1,Fan\n")
    assert import_and_get_action("1,Fan\n2,Pump\n") == first
    run(space.home, "policy", "approve", first)
    assert space.texts() == ["Fan"]
    run(space.home, "policy", "approve", import_and_get_action("1,Fan\n2,Pump\n"))
    assert space.load("a.csv", None, *SYNC)["known"] == 2
    assert space.texts() == ["Fan", "Pump"]
