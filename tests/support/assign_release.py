"""Moves the costliest tests of `.ci/run` to the tier `release`, by the times that a run recorded.

Usage: python -m tests.support.assign_release .ci/cpu-times/{slow,virtual}.tsv

It only adds to the list. To run a test in CI again, delete it from `release.json`.
"""

import json
import sys
from collections import defaultdict
from itertools import accumulate
from pathlib import Path

from tests.compatibility.release import LAST_RELEASE
from tests.support.assign_tiers import read_costs
from tests.support.tiers import RELEASE, RELEASE_FILE

CASES_S_MAX = 2
"""A test with parameters keeps its cheapest cases up to this total, and at least one."""
COST_S_MAX = 3
"""A costlier test leaves, unless it is the cheapest of its file."""
ALWAYS_IN_CI = (
    "tests/api/test_stored_text.py",
    "tests/architecture/test_collaborators.py",
    "tests/architecture/test_ingress_bypass.py",
    "tests/architecture/test_wiring.py",
    "tests/compatibility/",
    "tests/deploy/test_install.py",
    "tests/docs/",
    "tests/server/dashboard/",
    "tests/simulations/nodes/life_cycle/test_operations.py",
)
"""They check rules for all code, the data of every release, or what a new user does first."""


def too_costly(costs):
    """The tests to move, given the cost of each test of one file."""
    by_cost = sorted(costs, key=costs.get)
    moved = {name for name in by_cost[1:] if costs[name] > COST_S_MAX}
    cases = defaultdict(list)
    for name in by_cost:
        cases[name.partition("[")[0]].append(name)
    for names in cases.values():
        totals = zip(names, accumulate(map(costs.get, names)), strict=True)
        moved.update(name for name, total_s in list(totals)[1:] if total_s > CASES_S_MAX)
    return {name for name in moved if LAST_RELEASE not in name}


def main(paths):
    files = defaultdict(dict)
    for test, cost_s in read_costs(paths).items():
        path, _, name = test.partition("::")
        if not path.startswith(ALWAYS_IN_CI):
            files[path][name] = cost_s
    listed = dict(RELEASE)
    for path, costs in files.items():
        # One test is charged for a fixture that the file shares, so moving it would save nothing.
        has_shared_fixture = 'scope="module"' in Path(path).read_text("utf-8")
        if not has_shared_fixture and (moved := too_costly(costs)):
            listed[path] = sorted({*listed.get(path, ()), *moved})
    RELEASE_FILE.write_text(json.dumps(listed, indent=1, sort_keys=True) + "\n", "utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
