"""The `coordination` scenario passes, and its checks catch planted defects."""

from dataclasses import replace

import pytest

from hive.protocol.coordination.messages import Step
from hive.protocol.coordination.orderer import Orderer
from hive.protocol.coordination.replica import Replica
from simulations.nodes.reference.histories import Access, Hold, overlapping, unlinearizable
from simulations.nodes.script import NODES, parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, parse_case, run


def done(at_s, expected, value, outcome="done"):
    return Access("node", at_s, expected, value, outcome, at_s + 1.5)


@pytest.mark.parametrize(
    ("history", "is_linearizable"),
    [
        ([done(0, "", "a"), done(0, "", "b", "conflict")], True),
        ([done(0, "", "a"), done(0, "", "b")], False),
        ([done(0, "", "a", "conflict")], False),
        ([done(0, "", "a"), done(1, "", None)], True),
        ([done(0, "", "a"), done(2, "", None)], False),
        ([Access("node", 0, "", "a"), done(2, "", None), done(4, "a", None)], True),
        ([Access("node", 0, "", "a"), done(2, "a", None), done(4, "", None)], False),
    ],
)
def test_the_checker_judges_small_histories(history, is_linearizable):
    assert (unlinearizable(history) is None) == is_linearizable


def test_holds_must_follow_each_other_with_growing_fences():
    assert not overlapping([Hold("a", 1, 0, 5), Hold("b", 2, 5, 9)])
    assert overlapping([Hold("a", 1, 0, 6), Hold("b", 2, 5, 9)])
    assert overlapping([Hold("a", 2, 0, 5), Hold("b", 1, 5, 9)])


@pytest.mark.integration
@pytest.mark.release
def test_a_seed_passes_and_replays():
    case = case_of(load("coordination"), 0)
    outcome = run(case)
    assert outcome.violations == ()
    assert outcome.checked["C1"] > 10
    assert run(parse_case(case.to_json())).digest == outcome.digest


def backups_confirm_without_storing(monkeypatch):
    receive = Replica._receive
    monkeypatch.setattr(
        Replica,
        "_receive",
        lambda self, peer, x, now: (
            self._confirm(peer, x) if x.step == Step.UPDATE else receive(self, peer, x, now)
        ),
    )


def the_orderer_ignores_conditions(monkeypatch):
    monkeypatch.setattr(Orderer, "matches", lambda *_: True)


@pytest.mark.slow
@pytest.mark.parametrize("plant", [backups_confirm_without_storing, the_orderer_ignores_conditions])
def test_a_mutant_is_caught(plant, monkeypatch):
    """Each node is cut off in turn, so the orderer is too."""
    verbs = ("wait seconds=2", "partition", "wait seconds=7", "settle")
    steps = [f"{node} {verb}" for node in NODES for verb in verbs]
    script = parse_script([f"{at} {step}" for at, step in enumerate(steps, 1)])
    plant(monkeypatch)
    (violation,) = run(replace(case_of(load("coordination"), 1), script=script)).violations
    assert violation.promise == "C1"
    assert violation.text.startswith(("linearizability", "claims"))
