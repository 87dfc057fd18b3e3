"""Recall on whole nodes: flooding, updates and erasure."""

from itertools import product

import trio
from click.testing import CliRunner

from cli.main import main
from hive import connect, initialise
from hive.node.home import Home
from hive.search.embedders.static import StaticEmbedder
from hive.search.text.analysis import terms
from hive.server.mcp.lean import lean_tools
from hive.server.mcp.tools import tools
from simulations.benchmarks.fixtures.homes import found_homes, running
from tests.compatibility.release import eventually
from tests.support.node.node_world import bytes_under, living


def recalled_by_tool(client, profile, **arguments):
    async def call(name, given):
        return client.call(name, **given), ""

    table = lean_tools() if profile == "lean" else tools(profile)
    return trio.run(table["memory_recall"].run, call, arguments)


def ranking(found):
    return [(hit["id"], hit["score"]) for hit in found["hits"]]


def test_a_flood_from_another_organisation_does_not_bury_the_answer(tmp_path):
    question = "Which pump was replaced in May?"
    one, two = (home.path for home in found_homes(tmp_path, ["acme", "bell"]))
    with running(one), running(two), connect(one) as acme, connect(two) as bell:
        eventually(lambda: acme.call("peers")["peers"] and bell.call("peers")["peers"])
        answer = acme.remember("Pump 7 was replaced after its seal failed", namespace="commons")
        before = ranking(acme.recall(question))
        bell.remember_many([{"text": f"{question} {n}"} for n in range(100)], namespace="commons")
        for node in (acme, bell):
            eventually(lambda node=node: len(node.recall(question, count=200)["hits"]) == 101)
            hits = node.recall(question)["hits"]
            assert [hit["org_name"] for hit in hits] == ["acme"] + ["bell"] * 9
            assert hits[0]["id"] == answer["id"]
            assert ranking(node.recall(question, org="acme", count=1)) == before

        notes = ["Dana signs off refunds", "Large refunds are handled by finance"]
        best = acme.remember("Kim handles refunds for a customer abroad", namespace="commons")
        acme.remember_many([{"text": each} for each in notes], namespace="commons")
        spam = [{"text": f"handles customer refunds {n}"} for n in range(40)]
        bell.remember_many(spam, namespace="commons")
        query = "handles customer refunds"
        eventually(lambda: len(acme.search(query, count=99)["hits"]) == 41)
        for reach in ("local", "federation"):
            found = acme.recall(query, prefix="commons", reach=reach)
            assert [hit["org_name"] for hit in found["hits"]] == ["bell"] * 9 + ["acme"]
            assert found["hits"][-1]["id"] == best["id"]
            assert {hit["text"] for hit in found["crowded_out"]} == set(notes)
        assert found["crowded_out"][0].keys() == found["hits"][0].keys()
        assert acme.recall(query, offset=10)["crowded_out"] == []
        assert acme.recall(query, budget_tokens=14)["omitted"] == 10
        for profile in ("lean", "core"):
            shown = recalled_by_tool(acme, profile, context=query, budget_tokens=500)
            assert {hit["text"] for hit in shown["crowded_out"]} == set(notes)
        assert notes[1] in [x["text"] for x in acme.call("context", prompt=query)["memories"]]
        strong = [hit["id"] for hit in found["crowded_out"] if hit["match"] == "strong"]
        disputed = {"strong_only": True, "exclude_disputed": True}
        assert [hit["id"] for hit in acme.recall(query, **disputed)["crowded_out"]] == strong
        acme.call("dispute", id=strong[0], because="outsourced")
        assert [hit["id"] for hit in acme.recall(query, **disputed)["crowded_out"]] == strong[1:]
        printed = CliRunner().invoke(main, ["recall", query, "--home", str(one)]).stdout
        assert notes[0] in printed.partition("Also from other organisations:")[2]


def test_the_pages_of_two_organisations_memories_show_each_hit_once(in_world):
    states = "leaks", "is loud", "was replaced in May", "needs a new seal before winter"
    states += ("was checked by the night shift",)
    places = "the north hall", "the yard", "the old boiler house"
    things = product(("pump", "valve", "boiler", "filter"), states, places)
    items = [{"text": f"The {part} in {place} {state}"} for part, state, place in things]
    for item in items[::7]:
        item["valid_until_ms"] = 1_600_000_000_000

    @in_world
    async def scenario(world):
        ours = [item for number, item in enumerate(items) if number % 5]
        await world.call("acme-1", "remember_many", namespace="commons", items=ours)
        await world.call("bell-1", "remember_many", namespace="commons", items=items[::5])
        await world.advance(10)

        async def ids(operation, **arguments):
            found = await world.call("acme-1", operation, prefix="commons", **arguments)
            return [hit["id"] for hit in found["hits"]]

        calls = ("recall", {"exact": True}), ("search", {}), ("recall", {"strong_only": True})
        for (operation, more), (text, size) in product(calls, [("hall", 3), ("pump", 5)]):
            whole = await ids(operation, text=text, count=60, **more)
            assert len(whole) >= 15
            paged = []
            for offset in range(0, len(whole), size):
                paged += await ids(operation, text=text, count=size, offset=offset, **more)
            assert sorted(paged) == sorted(whole)


def test_titles_are_found_and_an_update_hides_the_old_version(tmp_path):
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        old = hive.remember("Leaves at nine", title="Ferry")["id"]
        (hit,) = hive.call("search", text="ferry")["hits"]
        new = hive.call("update", id=old, text="Leaves at ten")["id"]
    with connect(tmp_path / "home") as hive:
        assert [id for id, _ in ranking(hive.recall("ferry"))] == [new]
        assert [id for id, _ in ranking(hive.recall("ferry", as_of=hit["hlc_ms"]))] == [old]


def test_purge_removes_terms_and_vectors_from_every_index_file(tmp_path):
    home, secret = Home(tmp_path / "home"), "xylophone quartz"
    initialise(home.path, listen="127.0.0.1:0")
    traces = [each.tobytes() for each in (*terms(secret), StaticEmbedder().embed([secret]))]
    (home.recall / "words").mkdir(parents=True)
    (home.recall / "words" / "of-an-older-release.term").write_bytes(traces[0])

    def on_disk():
        content = bytes_under(home.recall)
        return [trace in content for trace in traces]

    async def scenario():
        async with living(home, is_online=False) as node:
            id = (await node.call("remember", text=secret, source="chat:1"))["id"]
            await node.call("remember", text="a neighbour", source="chat:2")
            await node.node.indexer.catch_up()
            await node.node.indexer.scrub()
            assert all(on_disk())
            await node.call("forget", ids=[id])
            await node.node.indexer.scrub()
            assert not any(on_disk())
            assert len((await node.call("recall", text="neighbour"))["hits"]) == 1

    trio.run(scenario)
