"""Coordinated keys about which release a1652421 gave wrong answers open with the right ones.

`key_states.py` made the homes. Each test has a namespace of its own, so they share the nodes.
"""

import json
from contextlib import suppress

import pytest

from hive import Conflict, NotFound, connect
from hive.importers.exporting import export_lines
from simulations.benchmarks.fixtures.homes import found_homes
from tests.compatibility.key_states import (
    BATCH,
    BATCH_COUNT,
    NARROW,
    POPPED,
    RESTORED,
    SHARED,
    TTL_S,
    items_of,
)
from tests.compatibility.outbox_states import succeeds
from tests.compatibility.release import (
    PROTOCOL_8,
    RELEASES,
    Federation,
    eventually,
    keep_places,
    recorded,
    shift_clock,
    unpack,
)
from tests.compatibility.test_released_life_cycle import online
from tests.compatibility.walkthrough import hive

MADE = recorded(PROTOCOL_8, "keys")
integration = pytest.mark.integration


@pytest.fixture(scope="class")
def nodes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("keys")
    unpack(PROTOCOL_8, "keys", folder)
    with pytest.MonkeyPatch.context() as patch:
        shift_clock(patch.setattr, MADE["made_at"] + TTL_S)
        keep_places(patch.setattr, MADE)
        with online(folder / "a") as a:
            address = a.status()["node"]["address"]
            with online(folder / "b", address) as b, online(folder / "bell", address) as bell:
                yield a, b, bell


def value(client, key, place):
    def read():
        with suppress(NotFound):
            return [client.get(key=key, **place)["text"]]
        return [None]

    return succeeds(read)[0]


def states(client, place, **filters):
    found = client.memories(prefix=place["namespace"], **filters)
    return sorted((x["text"], x["state"]) for x in found if x["namespace"] == place["namespace"])


@integration
class TestStoredStates:
    def test_a_failed_batch_expires_without_the_committed_values(self, nodes):
        a, _, _ = nodes
        assert value(a, "k0", BATCH) == "old"
        eventually(lambda: not a.subject_find(term="new   ", prefix="acme/batch")["entries"], 180)
        assert states(a, BATCH) == [("old", "current")] * BATCH_COUNT

    def test_a_key_that_a_refused_forget_removed_is_absent_and_its_text_is_kept(self, nodes):
        a, _, _ = nodes
        assert (value(a, "k", POPPED), states(a, POPPED)) == (None, [])
        assert states(a, POPPED, include_superseded=True) == [("job", "superseded")]

    def test_an_export_has_only_the_values(self, nodes):
        a, _, bell = nodes
        assert value(bell, "inherited", SHARED) == "latest"
        lines = export_lines(a, namespace=SHARED["namespace"], children=False).lines
        assert [json.loads(each)["text"] for each in lines] == ["latest", "current"]
        bell.forget([bell.get(key="inherited", **SHARED)["id"]])
        eventually(lambda: value(a, "inherited", SHARED) != "latest")
        assert value(a, "inherited", SHARED) is None

    def test_each_organisation_gets_its_own_item_back(self, nodes):
        a, _, bell = nodes
        for client, text in ((a, "acme's"), (bell, "bell's")):
            assert succeeds(items_of(client).get, "ann")["text"] == text
            assert [each["text"] for each in items_of(client).list()] == [text]
        assert items_of(bell).forget("ann")
        assert items_of(a).get("ann")["text"] == "acme's"

    def test_restored_keys_are_found_and_displace_no_newer_value(self, nodes):
        for client in nodes[:2]:
            assert [value(client, key, RESTORED) for key in ("one", "two")] == ["restored", "new"]
            assert states(client, RESTORED) == [("new", "current"), ("restored", "current")]

    def test_a_replica_with_a_narrow_interest_is_replaced(self, nodes):
        a, _, _ = nodes
        assert (value(a, "k", NARROW), states(a, NARROW)) == (None, [])
        eventually(lambda: a.governance_status()["orderers"][NARROW["namespace"]] == ["a"])
        assert a.remember("works", key="k", if_absent=True, **NARROW)["changed"]
        with pytest.raises(Conflict):
            a.claim("held", **NARROW)


@pytest.mark.slow
@pytest.mark.parametrize("release", list(RELEASES)[-1:], indirect=True)
def test_a_released_node_shares_keys_and_claims_with_a_current_one(release, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    found_homes(tmp_path, ("acme", "bell"))
    with Federation(tmp_path, {}) as running:
        running.start("acme")
        running.start("bell", release)
        with connect("acme") as new, connect("bell") as old:
            eventually(lambda: new.status()["peers"]["connected"])
            hive("governance enable --voter acme --voter bell --dir acme-founder --home acme")
            eventually(lambda: old.governance_status()["nodes"] == 2)
            eventually(lambda: old.upgrade_status(wait_s=1)["upgraded"])
            succeeds(old.get, new.remember("older", key="k", **SHARED)["id"])
            last = old.remember("inherited", key="k", **SHARED)
            succeeds(new.get, last["id"])
            source = f'namespace = "{SHARED["namespace"]}"\ncoordinated = true'
            id = new.policy_propose(source=source, approve=True)["id"]
            succeeds(old.policy_approve, id=id)
            eventually(lambda: all(x.policy_action(id=id)["state"] == "active" for x in (new, old)))
            assert [value(each, "k", SHARED) for each in (new, old)] == ["inherited"] * 2
            for writer, reader in ((new, old), (old, new)):
                last = succeeds(writer.remember, "next", key="k", if_version=last["id"], **SHARED)
                assert reader.get(key="k", **SHARED)["id"] == last["id"]
                fence = writer.claim("task", **SHARED)["fence"]
                with pytest.raises(Conflict):
                    reader.claim("task", **SHARED)
                writer.claim_release("task", fence, **SHARED)
            new.forget(key="k", **SHARED)
            assert value(old, "k", SHARED) is None
            for client, text in ((old, "bell's"), (new, "acme's")):
                items_of(client).put([{"key": "ann", "text": text}])
            assert [items_of(x).get("ann")["text"] for x in (old, new)] == ["bell's", "acme's"]

            new.remember_many([{"text": x, "key": x} for x in ("kept", "popped")], **SHARED)
            succeeds(old.forget, key="popped", **SHARED)
            source = f'namespace = "{SHARED["namespace"]}"'
            id = new.policy_propose(source=source, approve=True)["id"]
            succeeds(old.policy_approve, id=id)
            eventually(lambda: all(x.policy_action(id=id)["state"] == "active" for x in (new, old)))
            eventually(lambda: states(new, SHARED) == [("kept", "current")])
            for writer, reader in ((new, old), (old, new)):
                succeeds(reader.get, succeeds(writer.remember, "free", key="k", **SHARED)["id"])
                assert value(writer, "k", SHARED) == "free"
