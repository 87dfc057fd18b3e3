"""Has release 0.14 store forgets with marks, and a source with reading options.

`ann` and `desk` are two nodes of one organisation. `ann` has forgotten a memory that `desk` has
updated meanwhile, and they have not met since. `ann` has also erased the scope ERASED_SCOPE, and
imported TABLE with OPTIONS. `ann.backup` was made last.
"""

from pathlib import Path

from hive.client.client import connect
from hive.testbed.loopback import free_addresses
from tests.compatibility.project_states import texts
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive

FORGOTTEN = "The gate code is 4711"
LATE_UPDATE = "The gate code is 4712"
ERASED_SCOPE = "dora-vogel"
KEPT_SCOPE = "emil-roth"
TABLE = '7:"The pump" is blue, mostly:01.02.2026\n8:The valve is 12" wide, or so:03.04.2026\n'
OPTIONS = "--delimiter : --no-quotes --columns id,note,created_at --text note --date-order dmy"


def _forget_during_an_update():
    first, second = free_addresses(2)
    hive(f"init --home ann --listen {first}")
    id = hive(f"remember '{FORGOTTEN}' --home ann")["id"]
    with Federation(Path.cwd(), {}) as nodes:
        nodes.start("ann")
        hive("invite desk --writer -o desk.invite --home ann")
        hive(f"join desk.invite --home desk --listen {second}")
        nodes.start("desk")
        eventually(lambda: texts("desk") == texts("ann"))
        eventually(lambda: hive("status --home desk")["freshness"]["is_fresh"])
        nodes.stop("ann")
        hive(f"forget {id} --yes --home ann")
        with connect("desk") as desk:
            desk.update(id, text=LATE_UPDATE)


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    _forget_during_an_update()
    for scope in (ERASED_SCOPE, KEPT_SCOPE):
        hive(f"remember 'Drinks tea' --scope-id {scope} --home ann")
    hive(f"subject erase {ERASED_SCOPE} --yes --home ann")
    Path("parts.csv").write_text(TABLE)
    hive(f"import parts.csv -n home/parts {OPTIONS} --home ann")
    hive("backup ann.backup --home ann")
    hive("keys backup ann.keys --home ann --backup-passphrase-fd")
    return {
        "parts": hive("list --namespace home/parts --home ann")["memories"],
        "log": hive("log --count 1000 --home ann"),
    }
