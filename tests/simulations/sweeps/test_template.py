"""The scenario list and the commented template."""

from __future__ import annotations

import json
import re
import tomllib
from dataclasses import replace
from pathlib import Path

import pytest

from hive.errors import ConfigError
from simulations.peers.faults.swarm import DRAWS
from simulations.sweeps.scenario import SCENARIOS, load, names, parse
from simulations.sweeps.template import COMMENTS, template
from tests.support.simulations.tiny_world import simulate


def accepted_keys(table: str) -> set[str]:
    """The keys that the parser offers when it meets an unknown one."""
    table = "[events]" if table == "events" else table
    with pytest.raises(ConfigError, match="unknown key") as refused:
        parse(f"[{table}]\nunknown = 1" if table else "unknown = 1", "test")
    return set(refused.value.hint.removeprefix("valid keys: ").split(", "))


def test_scenarios_lists_every_built_in_scenario() -> None:
    files = sorted(path.stem for path in SCENARIOS.glob("*.toml"))
    listed = json.loads(simulate("scenarios", "--json").stdout)["scenarios"]
    assert [each["name"] for each in listed] == files
    lines = simulate("scenarios").stdout.splitlines()[1:]
    assert [line.split(maxsplit=2) for line in lines] == [
        [each.name, str(each.shape.nodes_max or each.world.nodes), each.about]
        for each in map(load, files)
    ]


def test_the_template_has_every_key_that_the_parser_accepts() -> None:
    uncommented = re.sub(r'(?m)^# (?=("[^"]+"|\w+) = (0\.5|\[.*\])$)', "", template())
    events = uncommented[uncommented.index("# [[events]]") :]
    uncommented = uncommented.replace(events, re.sub("(?m)^# ", "", events))
    assert parse(uncommented, "test").residency
    data = tomllib.loads(uncommented)
    (data["events"],) = data["events"]
    assert set(data) == accepted_keys("")
    open_ended = ("residency", "region_link_mbit_s")
    tables = [name for name in data if isinstance(data[name], dict) and name not in open_ended]
    for table in tables:
        # [users] accepts `writes` for the field `write_count`, and so on.
        spelled = {re.sub(r"(?<=\w)_count$", "s", key) for key in accepted_keys(table)}
        assert set(data[table]) == spelled
    keys = {f"{table}.{key}" for table in tables for key in data[table]}
    assert set(COMMENTS) == {*data, *keys} - {f"faults.{name}" for name in DRAWS}


def test_the_template_of_a_built_in_scenario_is_that_scenario() -> None:
    for name in names():
        original, copy = load(name), parse(simulate("template", name).stdout, name)
        assert dict(copy.faults) == dict(original.faults)
        assert replace(copy, faults=original.faults) == original
    assert "not a built-in scenario" in simulate("template", "no-such").stderr


def test_the_template_runs_as_written_and_overwrites_nothing(tmp_path: Path) -> None:
    path = tmp_path / "mine.toml"
    assert simulate("template", "-o", path).exit_code == 0
    assert path.read_text() == simulate("template").stdout
    done = simulate("run", path, "--require-coverage")
    assert done.exit_code == 0, done.output
    assert "never overwritten" in simulate("template", "laptop", "-o", path).stderr
    assert path.read_text() == json.loads(simulate("template", "--json").stdout)["template"]
