"""Has release 7acadb5 store the states in which it gives wrong answers about a memory's versions.

The homes `a` and `b` are two nodes of acme, and each state has a namespace of its own. The
assertions confirm that the release is wrong; `test_released_life_cycle.py` has the right answers.
"""

import re
from contextlib import suppress
from importlib import import_module
from pathlib import Path

from hive.client.client import connect
from hive.errors import HiveError
from hive.testbed.loopback import free_addresses
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive


def texts(client, prefix, **filters):
    return sorted(each["text"] for each in client.memories(prefix=prefix, **filters))


def store():
    """Makes the homes in the current folder, and returns the ids that the tests need."""
    first, second = free_addresses(2)
    hive(f"init --home a --org acme --name a --listen {first}")
    with Federation(Path.cwd(), {}) as nodes:
        nodes.start("a")
        with connect("a") as a:
            ids = _approvals(a) | _edits(a)
            _partial_erasures(a)
            _expiry_under_a_later_policy(a)
            _set_policy(a, "acme/split")
            hive("invite b --writer -o b.invite --home a")
            hive(f"join b.invite --home b --listen {second}")
            nodes.start("b")
            with connect("b") as b:
                ids |= _writes_while_apart(nodes, a, b)
                for client in (a, b):  # the homes keep the release's indexes
                    client.recall("valve")
                    client.kg_links()
    return {"ids": ids}


def _set_policy(client, namespace, *needing_approval):
    source = f'namespace = "{namespace}"\n'
    if needing_approval:
        source += f'[approval]\napprovers = ["acme"]\nactions = {list(needing_approval)}\n'
    action = client.policy_propose(source=source, approve=True)["id"]
    eventually(lambda: client.policy_action(id=action)["state"] == "active", 300)


def _wait_until_erased(client, term):
    eventually(lambda: not client.subject_find(term=term)["entries"])


def _write_when_able(client, text, **fields):
    def attempt():
        with suppress(HiveError):
            return client.remember(text, **fields)["id"]

    return eventually(attempt)


def _approvals(a):
    """An edit during an erasure's approval, and a forget during an edit's: decided, and waiting."""
    ids = {}
    _set_policy(a, "acme/erasure", "forget")
    _set_policy(a, "acme/edit", "supersede")
    for state, person in (("approved", "Mara Example"), ("waiting", "Nils Sample")):
        id = a.remember(f"{person} has asthma", namespace=f"acme/erasure/{state}")["id"]
        case = a.subject_erase(term=person)
        a.update(id, tags=["erasure-requested"])
        ids |= {f"case {state}": case["case"], f"erasure {state}": case["pending_actions"][0]}

        id = a.remember(f"The password is zq{state}", namespace=f"acme/edit/{state}")["id"]
        try:
            a.update(id, tags=["reviewed"])
        except HiveError as error:
            ids[f"edit {state}"] = re.search(r"pending action (\w+)", str(error))[1]
        a.forget([id])
        ids[f"password {state}"] = id
    for kind in ("erasure", "edit"):
        a.policy_approve(id=ids[f"{kind} approved"], wait_s=60)
        assert texts(a, f"acme/{kind}/approved")
    a.compact()
    return ids


def _edits(a):
    ids = {
        name: a.remember(f"Valve {name} holds at 12 bar", namespace=f"acme/{name}")["id"]
        for name in ("edited-first", "invalidated-first", "disputed")
    }
    a.kg_invalidate(id=ids["invalidated-first"], reason="the gauge was faulty")
    a.dispute(ids["disputed"], "it leaked")
    for id in ids.values():
        a.update(id, tags=["valves"])
    a.kg_invalidate(id=ids["edited-first"], reason="the gauge was faulty")
    assert {a.get(id)["state"] for id in ids.values()} == {"current"}
    return ids


def _partial_erasures(a):
    a.remember("Bo is allergic to nuts", scope_id="bo")
    a.link("Bo", "allergic_to", "nuts", scope_id="bo")
    a.forget_matching(scope_id="bo")
    assert a.recall("what is Bo allergic to?", scope_id="bo")["links"]

    a.update(a.remember("zqremoved", key="k", namespace="acme/removed")["id"], text="[removed]")
    a.forget_matching(prefix="acme/removed", contains="zqremoved")
    assert "zqremoved" in texts(a, "acme/removed", include_superseded=True)

    a.remember("Drinks tea", scope_id="ann@example.org")

    collection = import_module("hive.client.adapters.collection").Collection
    filler = "diagnosis " * 7_000
    for name, text in (
        ("headless", f"Pat Doe {filler}"),
        ("tailless", f"{filler} Pat Doe"),
        ("whole", f"{filler} Kim Roe"),
    ):
        items = collection(a, "anthropic.files", f"acme/{name}", None)
        items.put([{"key": "/memories/small", "text": "hello"}])
        items.put([{"key": "/memories/large", "text": text}])
    a.subject_erase(term="Pat Doe")
    assert len(texts(a, "acme/headless")) == len(texts(a, "acme/tailless")) == 5


def _expiry_under_a_later_policy(a):
    a.remember("door code 1111", key="code", namespace="acme/expiry")
    a.remember("door code 2222", key="code", namespace="acme/expiry", ttl_s=15)
    _set_policy(a, "acme/expiry", "forget")
    _wait_until_erased(a, "door code 2222")
    eventually(lambda: texts(a, "acme/expiry") == ["door code 1111"])


def _writes_while_apart(nodes, a, b):
    split, raced, reused = (
        {"key": "k", "namespace": f"acme/{x}"} for x in ("split", "raced", "reused")
    )
    a.remember("gate code 1111", **split)
    ids = {"reused": a.remember("first", **reused)["id"]}
    eventually(lambda: texts(b, "acme/split") and texts(b, "acme/reused"))
    _write_when_able(b, "b can write", namespace="acme/other")
    nodes.stop("a")
    ids["raced"] = b.remember("earlier", **raced)["id"]
    b.remember("second", **reused)
    nodes.stop("b")

    nodes.start("a")
    _write_when_able(a, "later", **raced)
    _write_when_able(a, "gate code 2222", ttl_s=2, **split)
    a.remember("third", ttl_s=2, **reused)
    _wait_until_erased(a, "gate code")
    _wait_until_erased(a, "third")
    a.remember("fourth", **reused)
    _set_policy(a, "acme/split", "forget")
    nodes.start("b")
    eventually(lambda: a.status()["replica_digest"] == b.status()["replica_digest"])
    assert (texts(a, "acme/split"), texts(b, "acme/split")) == ([], ["gate code 1111"])
    return ids
