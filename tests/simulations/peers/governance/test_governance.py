"""The governance scenario and its linearizability check."""

from itertools import permutations

import pytest

from hive.errors import ConfigError
from hive.wire.randomness import Stream
from simulations.peers.governance.counter import Operation, is_linearizable
from simulations.peers.governance.policies import RACES
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of, parse_case, run


def is_legal(order):
    value = now_us = 0
    for each in order:
        value, now_us = value + each.is_increment, max(now_us, each.began_us)
        if each.ended_us is not None and (each.value != value or now_us > each.ended_us):
            return False
    return True


def test_the_linearizability_check_agrees_with_exhaustive_search():
    below, verdicts = Stream(b"", "histories").below, []
    for _ in range(1_500):
        history = [
            Operation(bool(below(2)), began, began + below(6) if below(3) else None, below(3))
            for began in [below(8) for _ in range(4)]
        ]
        verdicts.append(is_linearizable(history))
        assert verdicts[-1] == any(map(is_legal, permutations(history))), history
    assert 100 < sum(verdicts) < 1_400


@pytest.mark.integration
@pytest.mark.release
def test_a_seed_keeps_the_guarantees_and_replays_from_its_file():
    case = case_of(load("governance"), 2)
    outcome = run(case)
    assert not outcome.violations
    assert all(outcome.checked[each] for each in ("G1", "P6"))
    assert run(parse_case(case.to_json())).digest == outcome.digest


@pytest.mark.slow
@pytest.mark.parametrize("race", RACES)
@pytest.mark.release
def test_the_shipped_peer_wins_each_race_that_catches_a_mutant(race):
    settings = {"faults.all": "0", "governance.liars": "0", "governance.races": f'["{race}"]'}
    outcome = run(case_of(with_settings(load("governance"), settings), 1))
    assert not outcome.violations
    assert outcome.sometimes["policy replaced"]
    assert outcome.checked["P10"]


@pytest.mark.parametrize(
    "setting",
    ["governance.voters=3", "governance.voters=9", 'governance.races=["x"]', "phases.inject_s=5"],
)
def test_impossible_settings_are_refused(setting):
    with pytest.raises(ConfigError):
        with_settings(load("governance"), dict([setting.split("=")]))
