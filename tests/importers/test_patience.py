"""An import waits out a temporary refusal, on a simulated clock."""

from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from cli.main import main
from hive.client.client import Client
from hive.errors import NotYetDurable, Refused
from hive.importers import patience
from tests.support.importers.spaces import write

TEXTS = ["a", "b", "c"]


@pytest.fixture
def clock(monkeypatch):
    now = SimpleNamespace(monotonic_us=0)

    def sleep(seconds):
        now.monotonic_us += int(seconds * 1e6)

    monkeypatch.setattr(patience, "time", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(patience, "read_system", lambda: now)
    return now


@pytest.fixture
def import_during(space, clock, monkeypatch):
    """Imports while the node refuses. It stores `stored_count` items of the first batch."""
    real_call = Client.call

    def run(reason, outage_s, stored_count=0):
        def call(self, verb, **arguments):
            if (
                verb not in ("remember_many", "wait_durable")
                or clock.monotonic_us >= outage_s * 1e6
            ):
                return real_call(self, verb, **arguments)
            error = NotYetDurable(reason) if stored_count == len(TEXTS) else Refused(reason, 7)
            if stored_count and not clock.monotonic_us:
                arguments["items"] = arguments["items"][:stored_count]
                error.ids = real_call(self, verb, **arguments)["ids"]
            raise error

        monkeypatch.setattr(Client, "call", call)
        monkeypatch.setattr(Client, "is_embedded", False)
        write("a.json", TEXTS)
        return CliRunner().invoke(
            main, ["import", "a.json", "-n", space.name, "--home", str(space.home)]
        )

    return run


@pytest.mark.parametrize("stored_count", [0, 1, 3])
def test_an_import_waits_and_writes_each_memory_once(import_during, space, clock, stored_count):
    done = import_during("no_lease", 15, stored_count)
    assert (done.exit_code, done.stderr.count("Waiting up to 60 s")) == (0, 1)
    assert done.stdout.startswith("Imported 3 memories")
    assert (space.texts(), clock.monotonic_us) == (TEXTS, 15e6)


@pytest.mark.parametrize(("reason", "waited_s"), [("no_lease", 60), ("revoked", 0)])
def test_a_lasting_refusal_ends_the_import(import_during, clock, reason, waited_s):
    done = import_during(reason, 3_600)
    assert (done.exit_code, "the write was refused" in done.stderr) == (3, True)
    assert clock.monotonic_us / 1e6 == pytest.approx(waited_s, abs=1)
