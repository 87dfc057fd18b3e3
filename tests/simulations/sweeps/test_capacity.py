import pytest

from hive.errors import ConfigError
from simulations.sweeps import capacity
from simulations.sweeps.scenario import parse, with_settings
from simulations.sweeps.trial import case_of


@pytest.mark.parametrize(
    ("settings", "run_count", "hint"),
    [
        ({"nodes": "1200", "cells": "10"}, 1, "--set level=fleet"),
        ({"nodes": "900", "cells": "10"}, 1, "--set level=fleet"),
        ({"nodes": "90000"}, 1, "hive simulate kernel"),
        ({"nodes": "90000", "level": "fleet"}, 1, "use fewer nodes"),
        ({"writes": "1000000000"}, 1, "fewer writes"),
        ({}, 100, "--workers"),
    ],
)
def test_a_scenario_that_does_not_fit_is_refused(monkeypatch, settings, run_count, hint):
    monkeypatch.setattr(capacity, "memory_bytes", lambda: 2_000_000_000)
    scenario = with_settings(parse("", "test"), settings)
    with pytest.raises(ConfigError) as refused:
        capacity.require_room(case_of(scenario, 0).scenario, run_count)
    assert hint in refused.value.hint
