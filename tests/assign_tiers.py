"""Moves costly tests from the default tier to `integration`, by the times that a run has recorded.

Usage: python -m tests.assign_tiers .ci/cpu-times/*.tsv

A listed test stays listed while it exists. The first test that uses a shared fixture pays for it,
so a test that is cheap in `integration` could be costly again in the default tier. To measure a
test afresh, delete it from the list.
"""

import json
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

from tests.tiers import COSTLY_FILE, is_costly

COST_S_MAX = 0.15
LAST_COST_S_MAX = 1.0
"""The limit for the last test of a file, so that the file's feature stays in the default tier."""
MAIN_SCENARIOS = (
    "test_page_runs[README]",
    "test_page_runs[two-organisations]",
    "test_example_runs_and_cleans_up[knowledge_graph]",
    "test_home_opens_whole_and_keeps_its_identity[40568a65-acme]",
    "test_recall_merges_filters_and_stores_nothing",
    "test_what_was_acknowledged_is_there_after_kill_9",
)
"""These stay in the default tier at any cost."""


def read_costs(paths):
    """CPU seconds by test id, from files that `--cpu-times` wrote."""
    lines = [line for path in paths for line in Path(path).read_text("utf-8").splitlines()]
    return {test: float(seconds) for seconds, test in (line.split("\t", 1) for line in lines)}


def collect(marks):
    """The names of the tests that match a mark expression, by file."""
    command = [sys.executable, "-m", "pytest", "--collect-only", "--quiet", "-m", marks]
    names = defaultdict(list)
    for line in subprocess.check_output(command, text=True).splitlines():
        path, separator, name = line.partition("::")
        if separator:
            names[path].append(name)
    return names


def too_costly(costs):
    """The tests to move, given the cost of each default test of one file."""
    moved = {name for name, cost_s in costs.items() if cost_s > COST_S_MAX} - {*MAIN_SCENARIOS}
    if moved and moved == costs.keys() and min(costs.values()) <= LAST_COST_S_MAX:
        moved.remove(min(costs, key=costs.get))
    return moved


def entries(costly, names):
    """The list for one file. A function's name stands for all its cases."""
    with_cheap_case = {name.partition("[")[0] for name in names if name not in costly}
    functions = {name: name.partition("[")[0] for name in costly}
    return sorted(
        {name if function in with_cheap_case else function for name, function in functions.items()}
    )


def main(paths):
    costs = read_costs(paths)
    default = collect("not slow and not release and not integration")
    listed = {}
    for path, names in collect("not slow and not release").items():
        costly = {name for name in names if is_costly(f"{path}::{name}")} - {*MAIN_SCENARIOS}
        costly |= too_costly({name: costs.get(f"{path}::{name}", 0) for name in default[path]})
        if costly:
            listed[path] = entries(costly, names)
    COSTLY_FILE.write_text(json.dumps(listed, indent=1, sort_keys=True) + "\n", "utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
