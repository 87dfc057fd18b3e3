"""The `standbys` scenario catches state that is not shared, and shared items without a check."""

from dataclasses import replace

import pytest

from hive.node.inventory.declarations import INVENTORY, INVITES
from hive.node.standbys.kinds.invites import Invites
from simulations.nodes.script import CHOICES, parse_script
from simulations.nodes.standbys import steps
from simulations.nodes.standbys.topics import TOPICS
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run


def test_every_shared_item_needs_a_topic(monkeypatch):
    assert (steps.unchecked_items(), tuple(TOPICS)) == ([], CHOICES["topic"])
    for kinds in ((), ("invites", "new")):
        monkeypatch.setattr(steps, "INVENTORY", (*INVENTORY, INVITES._replace(kinds=kinds)))
        assert steps.unchecked_items() == [INVITES.contents]


@pytest.mark.integration
def test_an_invite_that_is_not_shared_violates_s1(monkeypatch):
    script = parse_script(["1 acme-1 state-add topic=invite", "2 acme-1 destroy"])
    case = replace(case_of(load("standbys"), 0), script=script)
    assert run(case).violations == ()
    monkeypatch.setattr(Invites, "_compute_rows", lambda self: ())
    (violation,) = run(case).violations
    assert (violation.promise, violation.text.partition(":")[0]) == ("S1", "listing of invite")
