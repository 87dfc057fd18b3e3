"""The README's federation on real processes, after nobody has renewed anything."""

import pytest

from tests.support.cli.machines import Machines


@pytest.mark.slow
@pytest.mark.release
def test_partners_work_together_after_their_records_and_then_the_root_expired(tmp_path):
    shared = ("--namespace", "commons", "--durability", "quorum:2")
    with Machines(tmp_path) as machines:
        machines.found("acme-1", "acme")
        machines.add_org("bell-1", "bell", "acme-1")
        machines.until("bell-1", "remember", "shared on day 0", *shared)
        note = machines.ask("bell-1", "remember", "a private note")["id"]
        for day in (91, 500):
            for home in ("acme-1", "bell-1"):
                machines.ask(home, "down")
            machines.set_day(day)
            machines.ask("bell-1", "up", "--detach")
            assert machines.ask("bell-1", "recall", "private note")["hits"][0]["id"] == note
            machines.ask("bell-1", "remember", f"alone on day {day}")
            assert machines.run("bell-1", "doctor").returncode == 0
            machines.ask("acme-1", "up", "--detach")
            machines.until("bell-1", "remember", f"shared on day {day}", *shared)
            assert f"shared on day {day}" in str(machines.ask("acme-1", "recall", "shared"))
