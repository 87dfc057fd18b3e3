"""Has release 0.5 leave popped keys, damaged tables, a sent outbox and a moved home.

`a` and `b` are nodes of acme, and `bell` is a partner. `cora` has moved to a federation of its own.
`test_released_tables.py` opens them.
"""

from contextlib import suppress
from pathlib import Path

from hive.client.client import connect
from hive.errors import NotFound
from hive.protocol.ports import PutMeta
from hive.protocol.state.table_storage import table_name
from hive.store.lmdb.store import LmdbStore
from hive.testbed.loopback import free_addresses
from tests.compatibility.key_states import SHARED, _coordinate
from tests.compatibility.outbox_states import admit, succeeds
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive

DAMAGED = {"namespace": "acme/damaged"}
JOB_COUNT = 12


def store():
    """Makes the homes in the current folder."""
    addresses = iter(free_addresses(5))
    hive(f"init --home a --org acme --name a --listen {next(addresses)} --upgraded")
    with Federation(Path.cwd(), {}) as nodes:
        nodes.start("a")
        admit("bell", next(addresses))
        hive("invite b --writer -o b.invite --home a")
        hive(f"join b.invite --home b --listen {next(addresses)}")
        with connect("b") as offline:
            queued = offline.remember("1", key="k", queue=True)
        assert queued["queued"]
        for name in ("b", "bell"):
            nodes.start(name)
        with connect("a") as a, connect("bell") as bell:
            succeeds(a.get, queued["id"])
            _coordinate(a, DAMAGED)
            succeeds(a.remember, "kept", key="k", **DAMAGED)
            eventually(lambda: a.governance_status()["orderers"][DAMAGED["namespace"]][1:])
            _popped_jobs(a, bell)
        _damaged_tables(nodes)
        admit("cora", next(addresses))
    with connect("cora") as cora:
        source = cora.remember("a wrong figure", namespace="cora")["id"]
        decision = cora.remember("Pay Anna Schmidt", parents=[source], namespace="cora")["id"]
        cora.forget([source])
    hive(f"init --move --yes --home cora --listen {next(addresses)}")
    return {"provisional": queued["id"], "decision": decision}


def _popped_jobs(a, bell):
    _coordinate(a, SHARED, partner=bell)
    succeeds(a.remember, "open job", key="open", **SHARED)
    a.remember_many([{"text": f"job {n}", "key": f"j{n}"} for n in range(JOB_COUNT)], **SHARED)
    succeeds(bell.remember, "taken", key="j0", **SHARED)
    for number in range(1, JOB_COUNT):
        succeeds(bell.forget, key=f"j{number}", **SHARED)
    assert len(list(a.memories(prefix=SHARED["namespace"]))) > JOB_COUNT


def _damaged_tables(nodes):
    for home in "ab":  # the voter first, so that no replica can take over
        nodes.stop(home)
        with LmdbStore(Path(home, "store")) as stored:
            head = stored.meta(name := table_name(DAMAGED["namespace"]) + "head")
            stored.apply([PutMeta(name, head[:-1] + bytes([head[-1] ^ 1]))])
    for home in "ab":
        nodes.start(home)

    def value(home):
        with connect(home) as client, suppress(NotFound):
            return client.get(key="k", **DAMAGED)["text"]
        return "absent"

    assert [succeeds(value, home) for home in "ab"] == ["absent"] * 2
