"""A report lists only what its run exercised, and explains what a planner would ask about."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

from cli.main import main
from hive.errors import ConfigError
from simulations.engine.measurement_text import text_rows
from simulations.engine.runs.figures import figures_in
from simulations.sweeps import estimates
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of, parse_case, run

WORLD = """
[world]
nodes = 4
orgs = ["acme", "bell"]
org_sizes = [3, 1]
regions = ["eu", "us", "ap"]
[phases]
warm_s = 5
inject_s = 12
[users]
writes = 16
forgets = 0
shared_percent = 100
"""
REVOCATION = {"fault": "revocation", "org": "bell", "at_s": 5}


@pytest.fixture
def scenario_with(tmp_path):
    def scenario_with(*events):
        tables = ("\n".join(f"{key} = {value!r}" for key, value in x.items()) for x in events)
        (path := tmp_path / "plan.toml").write_text("\n[[events]]\n".join([WORLD, *tables]))
        return load(str(path))

    return scenario_with


def measured(case):
    outcome = run(case)
    assert outcome.is_good, outcome.violations
    return outcome.checked, outcome.to_plain()["measurements"]


def test_a_guarantee_that_nothing_put_at_risk_is_not_checked(scenario_with):
    checked, figures = measured(case_of(scenario_with(), 0))
    assert checked["P8"]
    assert [name for name in ("P4", "P5", "P7", "P11", "P17") if checked[name]] == []
    assert "revocations" not in figures
    alone = with_settings(load("laptop"), {"inject_s": "2", "faults.all": "0"})
    assert not measured(replace(case_of(alone, 0), faults=()))[0]["P15"]


@pytest.mark.parametrize("level", ["peers", "fleet"])
def test_a_scheduled_revocation_is_timed_and_keeps_earlier_writes(scenario_with, level):
    case = case_of(with_settings(scenario_with(REVOCATION), {"level": level}), 0)
    checked, figures = measured(parse_case(case.to_json()))
    spread = figures["revocations"]
    assert checked["P4"]
    assert (spread["issued"], spread["timed"], spread["never_reached"]) == (1, 3, 0)
    assert 0 < spread["max_ms"] < 1_000
    assert figures["writes"]["refused_by_reason"]["revoked"]
    assert figures["delivery"]["never_delivered"] == 0
    assert "revocation_max_ms" in [figure.key for figure in figures_in([figures])]


def test_a_partition_delays_a_revocation_and_a_stopped_node_is_counted_apart(scenario_with):
    events = (
        {"fault": "revocation", "org": "acme", "region": "ap", "at_s": 2},
        {"fault": "outage", "org": "bell", "at_s": 1},
        {"fault": "partition", "region": "ap"},
    )
    _, figures = measured(case_of(scenario_with(*events), 0))
    assert figures["revocations"]["max_ms"] > 5_000
    assert figures["revocations"]["after_restart"] == 1
    causes = [write["cause"] for write in figures["undelivered"]]
    assert causes == ["revoked"] * figures["delivery"]["never_delivered"] != []
    assert "cut it off" in dict(text_rows(figures))["  revoked"]
    assert "undelivered_revoked" in [figure.key for figure in figures_in([figures])]


def test_a_revocation_that_could_not_be_issued_checks_nothing(scenario_with):
    outage = {"fault": "outage", "org": "bell", "at_s": 1}
    checked, figures = measured(case_of(scenario_with(REVOCATION, outage), 0))
    assert not checked["P4"]
    assert dict(text_rows(figures))["revocations"].startswith("0 of 1 issued; the issuer")


def test_a_write_that_was_lost_with_its_node_says_so(scenario_with):
    events = {"fault": "partition", "org": "bell"}, {"fault": "replacement", "org": "bell"}
    _, figures = measured(case_of(scenario_with(events[0], events[1] | {"at_s": 11}), 0))
    lost_count = figures["delivery"]["never_delivered"]
    assert figures["delivery"]["never_delivered_by_cause"] == {"copies_lost": lost_count}


@pytest.mark.parametrize("event", [{"fault": "revocation"}, REVOCATION | {"for_s": 3}])
def test_a_revocation_needs_a_selection_and_has_no_duration(scenario_with, event):
    with pytest.raises(ConfigError, match="revocation"):
        scenario_with(event)


def test_an_estimate_grows_with_the_run_and_workers_trade_memory_for_time():
    small = load("fanout")
    larger = [with_settings(small, {key: "200"}) for key in ("nodes", "inject_s", "write_rate")]
    one = estimates.estimate_of([small])
    for estimate in (estimates.estimate_of([scenario]) for scenario in larger):
        assert estimate.cpu_s > one.cpu_s
        assert estimate.memory_bytes > one.memory_bytes
    assert estimates.estimate_of([small] * 4, 2) == (4 * one.cpu_s, 2 * one.memory_bytes, 2)
    assert estimates.estimate_of([load("laptop")]).elapsed_s() is None


@pytest.mark.parametrize(
    ("words", "runner"),
    [
        ("run consortium --set nodes=200", "sweeps.trial.run"),
        ("sweep shapes --seeds 0:600 --workers 1", "sweeps.sweep.engine_of"),
        ("fleet --peers 2000 --seconds 600", "sweeps.trial.run"),
    ],
)
def test_a_long_simulation_is_estimated_before_it_starts(monkeypatch, words, runner):
    def stop(*arguments, **options):
        raise ConfigError("it would start now")

    monkeypatch.setattr(f"simulations.{runner}", stop)
    said = CliRunner().invoke(main, ["simulate", *words.split()]).stderr
    assert said.index("Estimate: about") < said.index("GB of memory") < said.index("would start")
