"""Has release 0.9 share a project in place: its private namespace became the shared one.

The homes, clones and recording are those of `project_states.py`, but only `shop` is shared.
"""

from pathlib import Path

from tests.compatibility.project_states import (
    Colleagues,
    have_converged,
    make_clones,
    run_steps,
    texts,
)
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    colleagues = Colleagues()
    with Federation(Path.cwd(), {}) as nodes:
        for person, address in colleagues.addresses.items():
            make_clones(person)
            hive(f"init --home {person} --listen {address} --upgraded --outbox")
            nodes.start(person)
        made = {"shop": run_steps(colleagues, "shop")}
        ann = made["shop"]["ann"]
        assert ann["before"]["share"]["namespace"] == ann["now"]["namespace"]
        eventually(have_converged)
        for person, address in colleagues.addresses.items():
            made[person] = {"address": address, "memories": texts(person)}
    return made
