"""After a subject erasure, no read shows the id of the erased scope."""

import json

import pytest

from hive.errors import ConfigError
from tests.api.erasure.erasure_world import scenario

ANN = "ann.weller@example.org"
USERS = "commons/users"


async def reads_with_her_name(world, name, id):
    reads = [
        *((operation, {}) for operation in ("taxonomy", "log", "list", "status", "doctor")),
        *((operation, {}) for operation in ("capabilities", "subject_requests", "audit_log")),
        ("changes", {"from_start": True}),
        *(
            (operation, {"text": "coffee"})
            for operation in ("recall", "search", "dashboard_search")
        ),
        *((operation, {}) for operation in ("context", "kg_links", "metrics", "key_prefixes")),
        *(
            (operation, {})
            for operation in ("dashboard_replication", "dashboard_scan", "cut_off_list")
        ),
        ("audit_access", {"namespace": USERS}),
        ("list", {"prefix": "monday"}),
        ("subject_find", {"term": "weller"}),
        *((operation, {"id": id}) for operation in ("show", "lineage", "forget_status")),
    ]
    results = [(x, await world.call(name, x, **arguments)) for x, arguments in reads]
    return [operation for operation, result in results if "weller" in json.dumps(result)]


@pytest.mark.parametrize("was_emptied", [False, True])
def test_no_node_shows_the_id_until_the_user_returns(was_emptied):
    @scenario
    async def _(world, one, two):
        id = await one.write("Drinks coffee", USERS, scope_id=[ANN, "monday"])
        await two.write("Drinks water", USERS, scope_id=ANN)
        await one.write("Drinks tea", USERS, scope_id="bo@example.org")
        await world.settle()
        await world.advance(60)  # until the nodes have announced what they provide
        if was_emptied:
            await one.forget_matching(namespace=USERS, scope_id=ANN)
        assert ANN in json.dumps(await one.taxonomy())
        assert "weller" in json.dumps(await one.recall(text="coffee"))
        await one.subject_erase(term=ANN)
        await world.settle()
        for name in world.names:
            assert await reads_with_her_name(world, name, id) == []
        assert (await two.show(id=id))["namespace"] == f"{USERS}/hive.erased"
        forgets = [x for x in (await two.changes(from_start=True))["changes"] if x["targets"]]
        assert any(id in each["targets"] for each in forgets)  # a cache must still hear of it
        assert "bo@example.org" in json.dumps(await two.taxonomy())
        assert (await two.bundle(namespace=USERS, children=True))["count"] == 1

        await two.write("Is back", USERS, scope_id=ANN)
        assert ANN in json.dumps(await two.taxonomy())


def test_a_request_to_a_partner_does_not_keep_the_id_and_the_certificate_names_headers():
    @scenario
    async def _(world, one, two):
        place = {"namespace": USERS, "scope_id": ANN}
        id = (await world.call("bell-1", "remember", text="Drinks coffee", **place))["id"]
        await world.settle()
        erased = await one.subject_erase(term=ANN)
        await world.settle()
        await world.call("bell-1", "subject_erase", request=erased["requests"][0]["id"])
        await world.settle()
        assert await reads_with_her_name(world, "acme-1", id) == []
        certificate = (await one.subject_certificate(case=erased["case"]))["certificate"]
        assert "weller" not in json.dumps(certificate)
        assert {"scope id" in x["headers_keep"] for x in certificate["nodes"].values()} == {True}


def test_the_names_of_hives_own_namespaces_are_no_scope_ids():
    @scenario
    async def _(world, one, two):
        captured = "acme/conversations/shop"
        await one.write("My review is on Friday", captured, kind="message")
        for id in ("conversations", ["conversations", "shop"], ["ann", "subject-requests"]):
            for operation in (one.list, one.forget_matching):
                with pytest.raises(ConfigError, match="hive's own namespaces"):
                    await operation(namespace="acme", scope_id=id)
        assert (await one.subject_erase(term="conversations"))["entries"] == []
        assert await one.texts(captured) == ["My review is on Friday"]
        await one.write("A session's name is free", "acme", scope_id=["ann", "conversations"])
