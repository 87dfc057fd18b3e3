"""The lean MCP profile: the size and shape of its results, also between organisations."""

import json
import re
from functools import partial

import anyio
import pytest

from hive.server.mcp.lean import lean_tools
from simulations.benchmarks.single_node.mcp import LEAN_GOALS, PARTS
from tests.server.mcp.test_arguments import Host
from tests.server.mcp.test_mcp import over_stdio
from tests.support.node.node_world import eventually, found
from tests.support.node.server_world import serving


@pytest.fixture
def lean(served, request):
    """A connection with a namespace of its own."""
    name = re.sub("[^a-z]+", "-", request.node.name)[5:45].strip("-")
    return Host(served, "lean", namespace=f"home/{name}")


def test_the_definitions_are_short_and_list_only_real_arguments(lean):
    listed = lean.request("tools/list")["tools"]
    assert len(listed) == 12
    assert len(json.dumps(listed)) <= LEAN_GOALS["definitions"]
    in_project = [each.listing for each in lean_tools(in_project=True).values()]
    assert len(json.dumps(in_project)) <= LEAN_GOALS["definitions"]
    for tool in lean_tools().values():
        names = tool.input_schema["properties"]
        tool.arguments({name: {} if name in ("metadata", "where") else "x" for name in names})


def test_plausible_calls_work_or_say_what_they_missed(lean):
    kept = lean.use("store", content="Keep the blue ledger", ttl_s=0)
    assert "expires" not in lean.use("get", id=kept["id"])
    assert "excludes 2020-02-02" in lean.use("list", until="2020-02-02")["note"]
    lean.use("store", content="The winch rope frays in salt water", namespace="commons/winches")
    assert "commons" in lean.use("recall", query="winch rope frays")["note"]
    lean.served.operator.remember("The user wants answers in British English")
    assert "namespace home." in lean.use("recall", query="British English answers")["note"]
    assert "note" not in lean.use("recall", query="who won the football cup")
    link = lean.use("link", subject="Winch 2", relation="stands_on", object="Pier 4")
    assert lean.use("kg_query", entity="Winch 2")["links"]
    assert lean.use("update", id=link["id"], valid_until="2020-01-01")["ended"] == link["id"]
    assert not lean.use("kg_query", entity="Winch 2")["links"]


def test_ten_hits_are_short(lean):
    for number, part in enumerate(PARTS):
        lean.use("store", content=f"The {part} of pump {number} is checked weekly by the day shift")
    text = lean.text("recall", query="pump")
    assert len(text) <= LEAN_GOALS["ten_hits"]
    hits = json.loads(text)["hits"]
    assert len(hits) == 10
    assert set(hits[0]) == {"id", "text", "author", "org", "date"}
    assert not re.search(r"[0-9a-f]{13}", text)
    assert lean.use("recall", query="who won the football cup", limit=1).get("match") != "strong"


def test_a_memory_can_be_stored_updated_and_deleted_over_stdio(served):
    async def main():
        options = "--home", served.home, "--profile", "lean", "--namespace", "cache"
        async with over_stdio(*options) as client:

            async def use(tool, **arguments):
                result = await client.call_tool(f"memory_{tool}", arguments)
                assert (result.is_error, result.structured_content) == (False, None)
                return json.loads(result.content[0].text)

            fields = {"metadata": {"owner": "ops"}, "tags": ["a"], "valid_until": "2099-01-02"}
            id = (await use("store", content="Cache lasts 30 s", **fields))["id"]
            await use("update", id=id, content="Cache lasts 60 s", **dict.fromkeys(fields))
            memory = await use("get", id=id)
            assert memory.items() >= {**fields, "namespace": "home/cache"}.items()
            assert (await use("recall", query="cache", where='{"owner": "ops"}'))["hits"]
            assert not (await use("list", where={"owner": "dev"}))["memories"]
            assert (await use("update", id=id, content="Cache lasts 60 s"))["unchanged"]
            await use("update", id=id, metadata={})
            assert "metadata" not in await use("get", id=id)
            assert len((await use("delete", id=id))["erased"]) == 3
            assert await use("list") == {"memories": []}

    anyio.run(main)


def test_storing_under_the_same_key_replaces_a_memory_unless_the_key_is_empty(lean):
    first = lean.use("store", content="dark", key="theme", ttl_s="3600")
    assert "expires" in lean.use("get", key="theme")
    assert lean.use("store", content="light", key="theme")["replaces"] == first["id"]
    assert lean.use("get", key="theme", id=None)["text"] == "light"
    for text in ("one", "two"):
        lean.use("store", content=text, key="", namespace="", valid_until="")
    assert len(lean.use("list")["memories"]) == 3


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("The user prefers dark mode in the editor", "The user prefers dark mode in the editor"),
        ("The user prefers dark mode in the editor", "User now prefers light mode in the editor"),
        ("The cache lasts 30 seconds", "The cache lasts 60 seconds"),
        ("Deploys happen on Fridays", "We deploy on Mondays now"),
        ("Ann lives in Berlin", "Ann lives in Lisbon"),
    ],
)
def test_store_reports_close_matches(lean, old, new):
    for other in ("The boiler is serviced in May", "The user has a cat", "Invoices go to finance"):
        assert "similar" not in (made := lean.use("store", content=other, key=other))
    id = lean.use("store", content=old)["id"]
    made = lean.use("store", content=new)
    assert [(each["id"], each["text"]) for each in made["similar"]] == [(id, old)]
    for each in (id, made["id"]):
        lean.use("delete", id=each)


def test_an_agent_that_may_not_read_can_store(served):
    grants = [{"prefix": "home/drop", "actions": ["remember"]}]
    served.operator.agent_issue(name="sensor", capabilities=grants)
    host = Host(served, "lean", served.operator.token_create(agent="sensor")["token"])
    for _ in range(2):
        assert set(host.use("store", content="21 degrees")) == {"id", "namespace"}


def test_graph_queries_follow_links_in_both_directions(lean):
    memory = lean.use("store", content="Signed in May")["id"]
    lean.use("link", subject="Alice", relation="works_at", object="Acme", valid_from="2020-05-01")
    lean.use("link", subject=memory, relation="about", object="Acme")
    works, about = lean.use("kg_query", entity="Acme")["links"]
    assert (works["subject"], works["valid_from"], about["subject"]) == (
        "Alice",
        "2020-05-01",
        memory,
    )
    assert lean.use("kg_query", entity="alice") == {"links": [], "suggestions": [{"name": "Alice"}]}


def test_an_agent_finds_its_way_in_the_graph(lean):
    def link(subject, relation, object, **more):
        return lean.use("link", subject=subject, relation=relation, object=object, **more)["id"]

    disputed = link("Inés Roldán", "works_at", "Kestrel")
    link("Bo", "works_at", "Kestrel")
    former = link("Odile", "works_at", "Kestrel", valid_from="2019-01-01")
    lean.use("update", id=former, valid_until="2024-01-01")
    query = partial(lean.use, "kg_query")
    assert query()["main_entities"][0] == {"name": "Kestrel", "links": 2}
    counted = [{"relation": "works_at", "direction": "in", "links": 2}]
    assert query(entity="Kestrel", limit=1)["relations"] == counted
    for name in ("Roldán", "Ines Roldan"):
        assert query(entity=name)["suggestions"] == [{"name": "Inés Roldán"}]
    (lead,) = query(entity="Kestrel", relation="WORKS_AT")["other_relations"]
    assert lead["relation"] == "works_at"
    assert "valid_at" in query(entity="Odile")["note"]
    for more in ({"valid_at": 2021}, {"include_invalidated": True}):
        assert query(entity="Odile", **more)["links"][0]["id"] == former
    assert "use valid_at" in query(entity="Odile", as_of="2021-01-01")["note"]
    link("Heron", "moored_at", "Pier 9", namespace="commons/boats")
    assert "namespace commons" in query(entity="Heron")["note"]

    lean.use("dispute", id=disputed, because="She left")
    for answer in (query(disagreements=True), lean.use("recall", query="Inés Roldán")):
        assert answer["links"][0]["disputed_by"][0]["reason"] == "She left"


def test_the_graph_tool_lists_both_times_and_follow():
    listed = lean_tools()["memory_kg_query"].input_schema["properties"]
    assert listed.keys() >= {"as_of", "valid_at", "follow"}


def test_no_result_exceeds_the_cap(lean, served):
    noise, place = "\x01" * 120, {"namespace": lean.query["namespace"]}
    worst = {
        "text": "pump " + '"' * 60_000,
        "title": noise * 8,
        "source": noise * 8,
        "tags": [f"{n}{noise}" for n in range(32)],
        "metadata": {"table": '"' * 15_000},
    }
    ids = served.operator.remember_many(
        [worst | {"key": f"{n}{noise * 100}"} for n in range(3)], **place
    )
    links = [{"subject": "hub", "relation": "r" * 900, "object": f"{n}" * 300} for n in range(60)]
    served.operator.call("link_many", links=links, **place)
    texts = [
        lean.text("recall", query="pump", limit=1_000, fold=False),
        lean.text("list", limit=1_000),
        lean.text("kg_query", entity="hub", limit=1_000),
        lean.text("kg_query"),
        lean.text("store", content=worst["text"]),
        lean.error("recall", query="pump", **{"x" * 50_000: 1}),
    ]
    offset, parts = 0, []
    while offset is not None:
        texts.append(lean.text("get", id=ids[0], offset=offset))
        parts.append(json.loads(texts[-1]))
        offset = (note := parts[-1].get("note")) and int(re.search(r"=(\d+)", note)[1])
    assert max(len(each.encode()) for each in texts) <= LEAN_GOALS["largest"]
    assert "".join(each["text"] for each in parts) == worst["text"]
    assert json.loads("".join(each.get("metadata_json", "") for each in parts)) == worst["metadata"]


def test_results_show_disputes_copies_and_invalidations_between_organisations(tmp_path):
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    with (
        serving(realm.member("acme").path) as first,
        serving(realm.member("bell").path, interest=("bell", "commons/pumps")) as second,
    ):
        eventually(lambda: second.living.node.peer.core.connected, "a stream")
        acme, bell = (Host(each, "lean", namespace="commons/pumps") for each in (first, second))

        def hit_of(host, query, having):
            def first_hit():
                hits = host.use("recall", query=query)["hits"]
                return next((each for each in hits if having in each), None)

            return eventually(first_hit, having)

        id = acme.use("store", content="Valve 7 is safe at 90 bar")["id"]
        acme.use("store", content="Run the northern line at full pressure", parents=[id])
        assert hit_of(bell, "valve", "untrusted").items() >= {"id": id, "org": "acme"}.items()
        assert next(iter(bell.use("get", id=id))) == "warning"
        assert bell.use("store", content="Valve 7 is safe at 90 bar")["similar"][0]["untrusted"]
        assert hit_of(acme, "valve 7", "also_stated_by")["corroboration"] == 2
        bell.use("dispute", id=id, because="It leaked at 80 bar")
        (dispute,) = hit_of(acme, "valve 7", "disputed_by")["disputed_by"]
        assert dispute.items() >= {"reason": "It leaked at 80 bar", "untrusted": True}.items()
        assert "warning" in acme.use("get", id=id)
        first.operator.call("kg_invalidate", id=id, reason="retested")
        assert acme.use("get", id=id).items() >= {"state": "invalidated"}.items()
        assert hit_of(acme, "northern line", "rests_on")["rests_on"][0]["id"] == id

        far = acme.use("store", content="An otter. " * 90, namespace="commons/far")["id"]
        where = {"namespace": "commons/far", "reach": "federation", "timeout_s": 25}
        (remote,) = bell.use("recall", query="otter", **where)["hits"]
        assert (remote["id"][:10], "is_cut" in remote) == (far, True)
        assert bell.use("get", id=remote["id"], timeout_s=25)["text"] == "An otter. " * 90
        bell.use("confirm", id=remote["id"], namespace="commons/pumps", timeout_s=25)


def test_recall_can_leave_out_weak_and_disputed_hits(lean):
    wrong = lean.use("store", content="The boiler valve leaks")["id"]
    right = lean.use("store", content="The boiler valve leaks only when cold")["id"]
    lean.use("store", content="The tent leaks in heavy rain")
    lean.use("dispute", id=wrong, because="it is dry")
    asked = {"query": "Does the boiler valve leak?", "strong_only": True, "exclude_disputed": True}
    assert [hit["id"] for hit in lean.use("recall", **asked)["hits"]] == [right]
