import re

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
        ({"nodes": "10000", "level": "fleet", "cells": "27"}, 1, ": --set whole_cells=1"),
        ({"nodes": "900000"}, 1, "use fewer nodes, or a fleet with world.whole_cells = 1"),
        ({"writes": "1000000000"}, 1, "fewer or smaller writes"),
        ({}, 100, "--workers"),
    ],
)
def test_a_scenario_that_does_not_fit_is_refused(monkeypatch, settings, run_count, hint):
    monkeypatch.setattr(capacity, "memory_bytes", lambda: 2_000_000_000)
    scenario = with_settings(parse("", "test"), settings)
    with pytest.raises(ConfigError) as refused:
        capacity.require_room(case_of(scenario, 0).scenario, run_count)
    assert hint in refused.value.hint


def test_the_settings_that_a_refusal_for_size_suggests_are_accepted(monkeypatch):
    monkeypatch.setattr(capacity, "memory_bytes", lambda: 2_000_000_000)
    scenario = with_settings(parse("", "test"), {"nodes": "10000"})
    with pytest.raises(ConfigError) as refused:
        case_of(scenario, 0)
    suggested = dict(re.findall(r"--set (\w+)=(\w+)", refused.value.hint))
    assert case_of(with_settings(scenario, suggested), 0).scenario.world.whole_cells == 1
