"""Recall on whole nodes: flooding, updates and erasure."""

import pytest
import trio
from node_world import bytes_under, living

from hive import connect, initialise
from hive.node.home import Home
from hive.search.analysis import terms
from hive.search.embedders.static import StaticEmbedder
from simulations.benchmarks.fixtures.homes import found_homes, running
from tests.compatibility.release import eventually


def ranking(found):
    return [(hit["id"], hit["score"]) for hit in found["hits"]]


@pytest.mark.integration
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

    async def main():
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

    trio.run(main)
