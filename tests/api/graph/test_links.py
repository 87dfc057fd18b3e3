"""The knowledge graph on real nodes: replication, authority, read rights and erasure."""

import base64
import threading
from functools import partial

import pytest
import trio

from hive.api.calls.call import Caller, find_agent
from hive.api.service import Api
from hive.errors import NotFound, NotPermitted
from hive.graph.model import Scope
from hive.graph.query import results
from hive.graph.query.paging import Query
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import InvalidateBody, LinkBody
from hive.memory.deltas.delta import Kind
from hive.memory.proofs.lineage import verify_lineage
from hive.node import clocks
from hive.protocol.commands import Author
from hive.protocol.state.rule_table import RuleTable
from tests.support.node.node_world import bytes_under, federation, found, living, run, until


async def link(node, subject, object, namespace="commons", **more):
    names = {"subject": subject, "relation": "r", "object": object}
    return (await node.call("link", namespace=namespace, **names, **more))["id"]


def objects(answer):
    return [each["object"] for each in answer["links"]]


def test_two_organisations_see_the_same_graph_and_cannot_change_each_others_links(tmp_path):
    realm = found(tmp_path, ("acme", "bell"))

    async def main():
        async with federation(realm.member("acme"), realm.member("bell")) as (acme, bell):
            entered, release = threading.Event(), threading.Event()
            async with trio.open_nursery() as nursery:
                nursery.start_soon(
                    bell.node.graph.read, lambda _: entered.set() or release.wait(60)
                )
                await until(entered.is_set, "a slow query runs")
                fact = await link(acme, "alice", "secret-patent")
                await until(lambda: bell.holds(fact), "gossip continues during the query")
                release.set()

            with pytest.raises(NotPermitted):
                await bell.call("kg_invalidate", id=fact)
            unchecked = (
                Draft(Kind.INVALIDATE, InvalidateBody(bytes(32), bytes.fromhex(fact), 0, "")),
                Draft(Kind.LINK, LinkBody(bytes(32), "alice", "r", "reversed", "", 9, 3)),
            )
            agent = find_agent(bell.node, None)
            assert (await bell.node.driver.ask(Author(agent, "commons", unchecked))).ids
            await bell.call("entity_merge", name="alice", into="mallory", namespace="commons")
            last = await link(bell, "secret-patent", "licence")
            await until(lambda: acme.holds(last), "acme has bell's deltas")
            answer = await acme.call("kg_query", entity="alice", depth=2)
            assert answer == await bell.call("kg_query", entity="alice", depth=2)
            assert [each["org_name"] for each in answer["links"]] == ["acme", "bell"]
            assert not objects(await bell.call("kg_query", entity="mallory"))

            then = answer["links"][1]["known_at"]
            await acme.call("forget", ids=[fact])
            assert not objects(await acme.call("kg_query", entity="alice", as_of=then))
            (forget,) = (await bell.call("forget", ids=[last]))["forgets"]
            await until(lambda: acme.holds(forget["id"]), "acme has bell's forget")
            await acme.node.driver.wait_for_writes()
            await acme.node.graph.scrub()
            content = bytes_under(acme.node.home.graph)
            assert (b"mallory" in content, b"secret-patent" in content) == (True, False)

    run(main)


def test_graph_traversal_never_passes_through_links_that_the_agent_may_not_read(tmp_path):
    home = found(tmp_path, ("acme",)).member("acme")
    residency = ("acme/board=eu-west",)

    async def main():
        async with living(home, is_online=False, residency=residency) as node:
            rights = [{"prefix": "commons", "actions": ["recall"]}]
            await node.call("agent_issue", name="guest", capabilities=rights)

            async def guest(operation, **arguments):
                caller = Caller(find_agent(node.node, "guest"))
                return await Api(node.node).call(operation, arguments, caller)

            first = await link(node, "a", "b")
            hidden = await link(node, "b", "c", "acme/board", parents=[first])
            last = await link(node, "c", "d", parents=[hidden])
            assert objects(await node.call("kg_query", entity="a", depth=5)) == ["b", "c", "d"]
            await node.call("entity_merge", name="b", into="c", namespace="acme/board")
            assert objects(await guest("kg_query", entity="a", depth=5)) == ["b"]
            assert not (await guest("find_paths", source="a", target="d"))["paths"]
            assert not (await guest("entity_get_by_alias", alias="b"))["entities"]
            assert not (await guest("lineage", id=first))["descendants"]
            (parent,) = (await guest("lineage", id=last))["ancestors"]
            assert (parent["state"], parent["id"] == hidden) == ("unavailable", False)
            assert (await guest("lineage_bundle", id=last))["unavailable"] == [parent["id"]]
            with pytest.raises(NotFound):
                await guest("lineage", id=hidden)
            with pytest.raises(NotPermitted):
                await link(node, hidden, "leak")

            # A reader of both namespaces follows the blinded parent in both directions.
            down = (await node.call("lineage", id=first))["descendants"]
            assert [(x["id"], x["parents"]) for x in down] == [(hidden, [first]), (last, [hidden])]
            bundle = base64.b64decode((await node.call("lineage_bundle", id=last))["bundle"])
            _, report = verify_lineage(bundle, None, clocks.read().wall_us // 1_000, known=())
            assert (report.count, report.first_broken) == (3, None)

    run(main)


def test_an_expired_link_is_gone_before_the_sweep_removes_it(tmp_path, monkeypatch):
    home = found(tmp_path, ("acme",)).member("acme")

    async def main():
        async with living(home, is_online=False) as node:
            await link(node, "a", "b")
            (written,) = (await node.call("kg_query", entity="a"))["links"]
            await trio.sleep(0.002)
            await link(node, "c", "d")  # advances the peer's clock
            monkeypatch.setattr(RuleTable, "retention_ms", lambda rules, name: 1)
            assert not objects(await node.call("kg_query", entity="a", as_of=written["known_at"]))
            assert (await node.call("lineage", id=written["id"]))["item"]["text"] == ""

    run(main)


def test_an_invalidated_memory_is_recalled_only_for_earlier_times(tmp_path):
    home = found(tmp_path, ("acme",)).member("acme")

    async def main():
        async with living(home, is_online=False) as node:
            memory = await node.call("remember", text="the ferry runs")
            await link(node, "ferry", "harbour")
            await node.call("kg_invalidate", id=memory["id"], valid_until="2024-01-01")
            for valid_at, ids in (("2023-12-31", [memory["id"]]), ("2024-01-01", [])):
                hits = (await node.call("recall", text="ferry", valid_at=valid_at))["hits"]
                assert [hit["id"] for hit in hits] == ids

    run(main)


def test_reads_and_writes_run_during_a_long_query_and_an_erasure_restarts_it(tmp_path):
    home = found(tmp_path, ("acme",)).member("acme")
    finish = threading.Event()
    starts = []
    pages = []

    def long_query(graph):
        for number, item in enumerate(results.neighbourhood(graph, "ferry", 1, "out")):
            if number == 0:
                starts.append(item.hops[0].far)
            while not finish.wait(0.001):  # with its SQLite statement unfinished
                graph.view.note_work(1_000)
            yield item

    async def main():
        async with living(home, is_online=False) as node, trio.open_nursery() as nursery:
            ids = [await link(node, "ferry", port) for port in ("Hull", "Kiel", "Oslo", "Riga")]
            page = partial(
                node.node.graph.page, Scope((("commons", 0),)), Query(long_query), 9, None
            )

            async def query():
                pages.append(await page())

            nursery.start_soon(query)
            try:
                with trio.fail_after(120):
                    await until(lambda: starts, "the query runs")
                    await link(node, "barge", "Ghent")
                    assert objects(await node.call("recall", text="barge")) == ["Ghent"]
                    assert objects(await node.call("kg_query", entity="barge")) == ["Ghent"]
                    assert starts == ["Hull"]
                    await node.call("forget", ids=ids[:1])
                    assert "Hull" not in objects(await node.call("recall", text="ferry"))
                    await until(lambda: "Kiel" in starts, "the query starts again")
                    with trio.move_on_after(0.05):  # a cancelled query leaves the lock usable
                        await page()
            finally:
                finish.set()
        assert [item["object"] for item in pages[0].items] == ["Kiel", "Oslo", "Riga"]

    run(main)
