from __future__ import annotations

import json
import re
from typing import Any

import pytest

from hive.errors import ConfigError
from simulations.engine.scheduler import Item
from simulations.peers.faults.catalogue import parse as parse_fault
from simulations.peers.faults.catalogue import plain
from simulations.peers.faults.swarm import DRAWS
from simulations.peers.invariants.guarantees import NOT_BUILT, PROMISES
from simulations.sweeps.scenario import UNDRAWN, parse
from simulations.sweeps.trial import Outcome, Trial, case_of, parse_case, run, standing
from tests.simulations.peers.world.helpers import SMALL, small


def test_a_case_gives_the_same_history_when_loaded_from_its_file() -> None:
    case = small(5)
    again = parse_case(case.to_json())
    assert (again.faults, again.deeds, again.seed) == (case.faults, case.deeds, case.seed)
    seen: list[list[Item]] = [[], []]
    one, two = (
        Trial(each, journal=items.append).run()
        for each, items in zip((case, again), seen, strict=True)
    )
    assert [item[:5] for item in seen[0]] == [item[:5] for item in seen[1]]
    assert one.digest == two.digest
    assert one.digest != run(small(6)).digest


def test_every_fault_round_trips_through_a_case_file() -> None:
    undrawn = "".join(f'\n"{name}" = 1' for name in UNDRAWN)
    scenario = parse(SMALL.replace("0.2", f"1{undrawn}"), "small")
    faults = case_of(scenario, 5).faults
    again = [parse_fault(json.loads(json.dumps(plain(fault)))) for fault in faults]
    assert again == list(faults)
    assert {fault.name for fault in faults} == set(DRAWS)


def test_a_promise_that_is_not_built_never_counts_as_kept() -> None:
    outcome = run(small(0))
    for promise in PROMISES:
        said = standing(promise, outcome.checked[promise])
        assert (said == "not built yet") == (promise in NOT_BUILT)
    assert standing("P5", 0) == "never exercised"


def test_a_machine_that_raises_is_a_finding() -> None:
    trial = Trial(small(0))
    node = trial.world.nodes[0]
    trial.world.start(node)

    def fail(*_: object) -> object:
        raise KeyError("bug")

    node.peer.handle = fail  # type: ignore[method-assign, union-attr, assignment]
    trial.world.run(1_000)
    assert [(v.promise, "KeyError" in v.text) for v in trial.promises.violations] == [("P13", True)]
    assert not node.is_up


def test_a_case_of_another_version_is_refused_with_its_line() -> None:
    text = small(1).to_json().replace('"version": 1', '"version": 9')
    with pytest.raises(ConfigError, match="line 2: the case has version 9"):
        parse_case(text)
    with pytest.raises(ConfigError, match="not a valid case"):
        parse_case("{")
    with pytest.raises(ConfigError, match="missing or invalid field"):
        parse_case('{"version": 1}')


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ('"nodes": 4', '"knots": 4', "small, line {}: unknown key knots"),
        ('"nodes": 4', '"nodes": 1', "small, line {}: nodes must be between"),
        ('"kind": "Remember"', '"kind": "Dream"', "line {}: deeds: unknown action Dream"),
        ('"kind": "Crash"', '"kind": "Comet"', "line {}: faults: unknown fault Comet"),
    ],
)
def test_a_damaged_case_is_refused_with_its_line(old: str, new: str, said: str) -> None:
    text = small(4).to_json()
    assert old in text
    damaged = text.replace(old, new, 1)
    named = {"Dream": ' "deeds": [', "Comet": ' "faults": ['}.get(new.split('"')[-2], new)
    lines = enumerate(damaged.splitlines(), 1)
    line = next(n for n, held in lines if held == named or (named == new and named in held))
    with pytest.raises(ConfigError, match=said.format(line)) as refused:
        parse_case(damaged)
    assert refused.value.hint


@pytest.mark.parametrize(
    ("section", "changed", "said"),
    [
        ("faults", {"node": 9}, "4 nodes, numbered from 0"),
        ("faults", {"node": "x"}, "node of Crash cannot be 'x'"),
        ("faults", {"survivors": "x"}, "survivors of Crash cannot be 'x'"),
        ("faults", {"survivors": -1}, "survivors of Crash must not be negative"),
        ("faults", {"survivors": True}, "survivors of Crash cannot be True"),
        ("faults", {"mood": 1}, "Crash has no mood"),
        ("faults", {}, "Crash is incomplete"),
        ("faults", {"node": 1, "at_us": 10**15}, "faults and actions must occur within"),
        ("faults", {"node": 1, "for_us": 10**15}, "faults and actions must occur within"),
        (
            "faults",
            {"kind": "ClockFault", "node": 1, "drift_ppm": -(10**6)},
            "clock drift must not",
        ),
        ("faults", {"kind": "OtherBuild", "node": 1, "floor": 3, "newest": 2}, "floor <= newest"),
        ("faults", {"kind": "Weather", "disturbance": {"kind": "Loss"}}, "Loss is incomplete"),
        ("faults", {"kind": "Weather", "disturbance": 3}, "disturbance of Weather cannot be 3"),
        (
            "faults",
            {"kind": "Weather", "disturbance": {"kind": "Cut", "sources": [4]}},
            "4 nodes, numbered",
        ),
        (
            "faults",
            {"kind": "Weather", "disturbance": {"kind": "Throttle", "bytes_per_second": 0}},
            "bytes_per_second must be at least 1",
        ),
        ("deeds", {"kind": "RecallText", "node": 4, "number": 1}, "4 nodes, numbered"),
        ("deeds", {"kind": "RecallText", "node": 1, "number": "x"}, "number of RecallText cannot"),
        ("seed", -1, "-1 is not a valid seed"),
        ("seed", 1 << 64, "is not a valid seed"),
        ("matrix", "0 x", "not a round-trip time in milliseconds"),
    ],
)
def test_a_case_that_cannot_be_run_is_refused_with_its_line(
    section: str, changed: Any, said: str
) -> None:
    data = json.loads(small(4).to_json())
    if section == "faults":
        changed = [{"kind": "Crash", "name": "it", "at_us": 1, **changed}]
    elif section == "deeds":
        changed = [{"at_us": 1, **changed}]
    text = json.dumps({**data, section: changed}, indent=1)
    line = next(n for n, held in enumerate(text.splitlines(), 1) if held.startswith(f' "{section}'))
    with pytest.raises(ConfigError, match=re.escape(said)) as refused:
        parse_case(text)
    assert str(refused.value).startswith(f"line {line}: ")
    assert refused.value.hint


def rows(outcome: Outcome) -> str:
    return json.dumps(outcome.to_plain())


def test_an_outcome_is_one_row_of_json() -> None:
    assert json.loads(rows(run(small(2))))["violations"] == []
