"""An embedded node stops with its program, and raises only hive's errors."""

from __future__ import annotations

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hive.client.client import Client, connect
from hive.errors import StateError, TransportError
from hive.node.home import Home, initialise
from hive.store.lock import LOCK_FILE

THREAD_COUNT = 4
FORGETFUL = """
import sys
from pathlib import Path
from hive.client.client import connect

hive = connect(Path(sys.argv[1]))
hive.remember("otters hold hands")
"""


@pytest.fixture
def home(tmp_path: Path) -> Home:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return Home(tmp_path / "home")


def test_a_program_that_forgets_to_close_still_exits_and_closes_its_store(home: Home) -> None:
    command = [sys.executable, "-W", "error", "-c", FORGETFUL, str(home.path)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    assert (home.store / LOCK_FILE).read_bytes() == b""
    with connect(home.path) as hive:
        assert hive.recall("otters")["hits"]


def remember_until_closed(hive: Client) -> Exception:
    """Writes until the client is closed, and returns the error."""
    try:
        while True:
            hive.remember("otters hold hands")
    except Exception as error:  # noqa: BLE001 (it is what the test looks at)
        return error


def test_writing_threads_get_a_hive_error_when_the_client_closes(home: Home) -> None:
    with ThreadPoolExecutor(THREAD_COUNT) as threads:
        with connect(home.path) as hive:
            writing = [threads.submit(remember_until_closed, hive) for _ in range(THREAD_COUNT)]
            while len(hive.call("log")["entries"]) < THREAD_COUNT:
                pass
        told = [each.result(60) for each in writing]
    assert {type(error) for error in told} <= {StateError, TransportError}
    with pytest.raises(StateError, match="closed"):
        hive.status()


def types_in(value: object) -> set[type]:
    items = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    return {type(value)}.union(*map(types_in, items))


@pytest.mark.integration
def test_results_have_only_built_in_types(home: Home) -> None:
    with connect(home.path) as hive:
        written = hive.remember("otters hold hands", key="a/b", tags=["sea"], metadata={"n": 1})
        hive.link(subject="otter", relation="holds", object="hands")
        results = [written, hive.recall("otters"), hive.show(id=written["id"]), hive.kg_links()]
    assert types_in(results) <= {dict, list, str, int, float, bool, type(None)}
