"""Has release 0.11 build a node that hides a memory, and has a revoked token and a cursor.

The homes are `ann`, the first node, and `desk`, a writer. `desk` stores HIDDEN and stops following
its namespace. `ann` then writes there again and forgets HIDDEN, so `desk` cannot store the forget.
"""

from pathlib import Path

from hive.client.client import connect
from hive.testbed.loopback import free_addresses
from tests.compatibility.project_states import texts
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive

HOMES = ("ann", "desk")
HIDDEN = "The spare key is under the mat"
KEPT = ("The pump is blue", "The valve is red")
NARROW_INTEREST = 'interest = ["home/work"]\n'


def _prepend_setting(home, line):
    settings = Path(home, "config.toml")
    settings.write_text(line + settings.read_text())


def _add_credentials(url):
    hive("agent issue bot --allow home=recall --home desk")
    token = hive("token create --agent bot --home desk")["token"]
    revoked = hive("token create --agent bot --home desk")["token"]
    hive(f"token revoke {revoked} --home desk")
    with connect(url, token=token) as client:
        cursor = client.list(prefix="home/work", count=1)["cursor"]
        second = client.list(prefix="home/work", count=1, cursor=cursor)["memories"][0]["id"]
    return {"token": token, "revoked": revoked, "list_cursor": cursor, "second_page": second}


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    ann, desk, http = free_addresses(3)
    with Federation(Path.cwd(), {}) as nodes:
        hive(f"init --home ann --listen {ann} --upgraded")
        nodes.start("ann")
        hive("invite desk --writer -o desk.invite --home ann")
        hive(f"join desk.invite --home desk --listen {desk}")
        _prepend_setting("desk", f'http = "{http}"\n')
        nodes.start("desk")
        hidden = hive(f"remember '{HIDDEN}' --namespace home/flat --home ann")["id"]
        for text in KEPT:
            hive(f"remember '{text}' --namespace home/work --home ann")
        eventually(lambda: texts("ann") == texts("desk"))

        nodes.stop("desk")
        _prepend_setting("desk", NARROW_INTEREST)
        hive("remember 'The rent is due' --namespace home/flat --home ann")
        hive(f"forget {hidden} --home ann")
        nodes.start("desk")
        eventually(lambda: HIDDEN not in texts("desk").values())
        made = {
            "hidden": hidden,
            "ann": {"address": ann},
            "desk": {"address": desk, "http": http} | _add_credentials(f"http://{http}"),
        }
    assert HIDDEN.encode() in Path("desk/store/data.mdb").read_bytes()
    return made
