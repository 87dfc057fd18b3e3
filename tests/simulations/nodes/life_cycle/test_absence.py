"""Absent organisations and exits on whole nodes: the scripts, and mutants that must be caught."""

from dataclasses import replace

import pytest

from hive.errors import ConfigError
from simulations.nodes.script import DAY_S, parse_script
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of, run

ACCESS = "hive.protocol.state.access_policy.AccessPolicy"
RENEWAL = "hive.node.orgs.renewal.MembershipRenewal"
DEPARTURE = "hive.protocol.persistence.departure"


@pytest.mark.parametrize("seed", range(4))
def test_in_five_years_each_organisation_is_away_for_a_minute_to_a_year(seed):
    script = case_of(load("five-years"), seed).script
    assert {step.verb for step in script} == {"away", "jump"}
    away = {(x.org, int(x.options["seconds"])) for x in script if x.verb == "away"}
    assert away > {(org, s) for org in ("acme", "bell", "cora") for s in (60, 365 * DAY_S)}
    together_days = sum(int(step.options.get("days", 0)) for step in script)
    assert together_days + sum(seconds for _, seconds in away) / DAY_S >= 5 * 365.25


@pytest.mark.parametrize(
    "setting", [{"unattended_days": "4000"}, {"guests": "13"}, {"without": '["ttl"]'}]
)
def test_an_impossible_setting_is_refused(setting):
    with pytest.raises(ConfigError):
        with_settings(load("five-years"), setting)


@pytest.mark.parametrize(
    ("scenario", "step", "mutated", "result", "promise"),
    [
        ("life-cycle", "away seconds=60", f"{ACCESS}.is_private", False, "P19"),
        ("life-cycle", "away seconds=8640000", f"{ACCESS}.had_own_authority", False, "P19"),
        ("life-cycle", "away seconds=8640000 cut=network", f"{RENEWAL}._due", {}, "P9"),
        ("departures", "expel days=100", f"{DEPARTURE}.logs_held_for_others", [], "P11"),
    ],
)
def test_a_mutant_is_caught(monkeypatch, scenario, step, mutated, result, promise):
    monkeypatch.setattr("simulations.nodes.world.SETTLE_S_MAX", 150)
    script = parse_script([f"1 acme-1 {step}"], is_unattended=scenario == "departures")
    case = replace(case_of(load(scenario), 0), script=script)
    assert run(case).violations == ()
    monkeypatch.setattr(mutated, lambda *_: result)
    assert [each.promise for each in run(case).violations] == [promise]
