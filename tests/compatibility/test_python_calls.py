"""No everyday operation or command makes many more Python calls than in the last release.

Unlike times, these counts are the same on a busy machine. To find what has grown, compare profiles
of the operation in both versions.
"""

import pytest

from simulations.benchmarks.fixtures.python_calls import call_lines, count_calls
from tests.compatibility.release import LAST_RELEASE, ROOT
from tests.simulations.benchmarks.helpers import program_in

pytestmark = [pytest.mark.slow, pytest.mark.release]
GROWTH_MAX = 1.05


def laid_out_as_installed(folder):
    """The working tree. An editable installation finds its modules with more calls."""
    (folder / "hive").mkdir(parents=True)
    for source in (*(ROOT / "hive").iterdir(), ROOT / "cli", ROOT / "simulations"):
        (folder / "hive" / source.name).symlink_to(source)
    return folder


def test_nothing_makes_over_five_per_cent_more_calls_than_in_the_last_release(build_of, tmp_path):
    builds = {
        "hive": laid_out_as_installed(tmp_path / "current"),
        "baseline": build_of(LAST_RELEASE).path,
    }
    programs = {name: [str(program_in(path, tmp_path / name))] for name, path in builds.items()}
    counts = count_calls(programs)
    print("\n".join(call_lines(counts)))
    assert all(count > 100 for found in counts.values() for count in found.values())
    grown = [
        name for name, found in counts.items() if found["hive"] > GROWTH_MAX * found["baseline"]
    ]
    assert not grown
