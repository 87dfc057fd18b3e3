"""P19 on real processes, set up as the README says, under a shifted wall clock."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.compatibility.release import PROTOCOL_7

CASES = Path(__file__).parents[3] / "shared/cases/operations"
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not CASES.is_dir(), reason="../shared/cases/operations is absent"),
    pytest.mark.skipif(not shutil.which("cc"), reason="shifting the clock needs a C compiler"),
]
SET_UP = """
source "$CASES/lib.sh"; source "$CASES/more.sh"
founder a; partner b bell a; writer b2 b
must within 90 hive remember "first note" --home b2
must within 90 has b "first note"
"""


def run(script, **variables):
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    env = os.environ | {"CASES": str(CASES), "PATH": path, **variables}
    done = subprocess.run(
        ["bash", "-c", SET_UP + script], env=env, capture_output=True, text=True, timeout=900
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_partner_keeps_its_private_memory_without_the_founder():
    run("""
    down a; sleep 45
    must hive remember "on the second node" --durability quorum:2 --home b2
    hive remember shared -n commons --home b && fail "a stale node wrote shared data"
    down b b2
    for n in 9 89; do
        day $n
        hive recall "first note" --home b2 | grep -q "first note" || fail "no recall on day $n"
    done
    day 91; up b b2
    hive recall "first note" --home b | grep -q "first note" || fail "no recall on day 91"
    must within 120 hive remember "day 91" --home b2
    must within 90 has b "day 91"
    must hive export --namespace bell -o bundle --home b
    must hive org export -o federation.root --home b
    must hive verify bundle --federation federation.root
    """)


@pytest.mark.parametrize("release", [PROTOCOL_7], indirect=True)
def test_an_older_node_gets_lapsed_writes_once_it_is_upgraded(release):
    script = """
    down a b b2; day 91
    must hive remember "while lapsed" --home b
    up a b
    must hive org extend bell --home a
    must hive org export -o records --home a
    must hive org admit records --home b
    must within 120 hive remember "renewed" -n commons --home b
    must hive remember "elsewhere" -n bell/other --home b
    PYTHONPATH=$RELEASE up b2
    must within 120 has b2 elsewhere
    hive doctor --json --home b | grep -q lapsed_writes_withheld || fail "doctor is silent"
    grep leaf_not_valid b2/node.log && fail "the older node was sent a lapsed write"
    down b2; up b2
    must within 120 has b2 "while lapsed"
    """
    run(script, RELEASE=str(release.path))
