"""Has release 0.13 make homes with a plain `hive init`, which left them on the old formats.

`lone` has no governance log. `logged` has one. `pair` has a log with an active policy and a write
under it, and a second node, `desk`. That node had not started yet when the policy was proposed;
otherwise the first policy would have switched the formats.
"""

from pathlib import Path

from hive.testbed.loopback import free_addresses
from tests.compatibility.project_states import texts
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive

HOMES = ("lone", "logged", "pair", "desk")
NEW_FORMATS = 7
FORGOTTEN = "The gate code is 4711"
POLICY = 'namespace = "home/records"\nretention_days = 3650\n'
READS = (
    "list --count 100",
    "history --key drink",
    "kg query Alice",
    "policy history",
)


def _fill(home):
    hive(f"remember 'Ann drinks tea' --key drink --home {home}")
    hive(f"remember 'Ann drinks coffee' --key drink --home {home}")
    hive(f"remember 'Audit of pump two' --namespace home/records --home {home}")
    hive(f"kg link Alice works_at Acme --home {home}")
    forgotten = hive(f"remember '{FORGOTTEN}' --home {home}")["id"]
    hive(f"forget {forgotten} --home {home}")
    hive(f"agent issue leaver --allow home/notes=remember --home {home}")
    hive(f"remember 'A note of the leaver' --agent leaver -n home/notes --home {home}")
    hive(f"revoke leaver --reason retired --yes --home {home}")


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    addresses = dict(zip(HOMES, free_addresses(len(HOMES)), strict=True))
    Path("records.toml").write_text(POLICY)
    for home in ("lone", "logged", "pair"):
        hive(f"init --home {home} --listen {addresses[home]}")
    _fill("lone")
    with Federation(Path.cwd(), {}) as nodes:
        for home in ("logged", "pair"):
            nodes.start(home)
            hive(f"governance enable --home {home}")
        _fill("logged")
        hive("invite desk --writer -o desk.invite --home pair")
        hive(f"join desk.invite --home desk --listen {addresses['desk']}")
        hive("policy propose records.toml --approve --wait 0 --home pair")
        nodes.start("desk")
        eventually(lambda: not hive("policy pending --home pair")["actions"])
        _fill("pair")
        hive("remember 'The desk is by the window' --home desk")
        eventually(lambda: texts("pair") == texts("desk"))
        eventually(lambda: hive("policy history --home desk") == hive("policy history --home pair"))
        for home in nodes.running:
            assert hive(f"governance status --home {home}")["protocol"] < NEW_FORMATS
    return {
        home: {
            "address": addresses[home],
            "reads": {line: hive(f"{line} --home {home}") for line in READS},
        }
        for home in HOMES
    }
