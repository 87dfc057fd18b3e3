"""Graph answers about many versions, pages beside a writer, and filters by signer."""

import json

import pytest

from hive.errors import ConfigError
from hive.graph.life_cycle.lives import LifeReader
from hive.graph.query import view
from hive.graph.query.paging import Pager
from hive.graph.storage import versions
from tests.api.graph.test_answers import load
from tests.api.graph.test_graph import run  # noqa: F401
from tests.api.graph.test_patterns import ACME, BELL, link

pytestmark = pytest.mark.integration


def counting(monkeypatch, owner, name):
    calls = []
    original = getattr(owner, name)

    def counted(*arguments, **options):
        calls.append(name)
        return original(*arguments, **options)

    monkeypatch.setattr(owner, name, counted)
    return calls


def linked_versions(served, namespace, count):
    """The first version has no link."""
    hive = served.operator
    ids = [
        hive.remember(f"At {n} kW", key="boiler", namespace=namespace)["id"] for n in range(count)
    ]
    load(served, namespace, *(f"{id},measured_in,shift {n}" for n, id in enumerate(ids[1:])))
    return ids


def test_a_query_for_a_memory_gives_the_links_of_all_its_versions(served, monkeypatch):
    monkeypatch.setattr(versions, "MARKED_COUNT_MAX", 2)
    monkeypatch.setattr(view, "VERSION_COUNT_MAX", 3)
    ids = linked_versions(served, "home/all", 12)
    hive = served.operator
    for id in (ids[0], ids[5], ids[-1]):
        assert len(hive.kg_query(id)["links"]) == 11
        assert hive.kg_match([f"{id} measured_in ?shift"])["row_count"] == 11
        assert hive.find_paths("shift 2", id, prefix="home/all")["paths"]


def test_a_result_with_many_versions_loads_their_memory_a_few_times(served, monkeypatch):
    ids = linked_versions(served, "home/many", 40)
    hive = served.operator
    hive.dispute(ids[3], "It was off")
    loads = counting(monkeypatch, LifeReader, "of_family")
    descendants = hive.lineage(ids[0], count=1_000)["descendants"]
    assert [len(item["disputed_by"]) for item in descendants] == [1] * 39
    hits = hive.recall("kW", prefix="home/many", include_superseded=True, count=100)["hits"]
    assert len(hits) == 40
    assert len(loads) < 20


def test_pages_continue_beside_a_writer_but_not_after_a_forget(served, monkeypatch):
    ids = load(served, "home/hub", *(f"Depot,serves,Shop {n}" for n in range(12)))
    hive = served.operator
    starts = counting(monkeypatch, Pager, "_start")
    page = hive.kg_query("Depot", prefix="home/hub", count=2)
    for number in range(3):
        hive.remember(f"note {number}", namespace="home/elsewhere")
        load(served, "home/hub", f"Depot,serves,New {number}")
        page = hive.kg_query("Depot", prefix="home/hub", count=2, cursor=page["cursor"])
    assert len(starts) == 1
    hive.forget([ids[8]])
    rest = hive.kg_query("Depot", prefix="home/hub", cursor=page["cursor"])
    assert len(starts) == 2
    names = ["Shop 9", "Shop 10", "Shop 11", "New 0", "New 1", "New 2"]
    assert [link["object"] for link in rest["links"]] == names


def test_an_export_writes_each_page_before_it_reads_the_next(served, run, tmp_path, monkeypatch):  # noqa: F811
    from cli.memory import kg_output

    load(served, "home/out", *(f"Mill,serves,{'x' * 900} {n}" for n in range(30)))
    monkeypatch.setitem(kg_output._PAGE_COUNTS, "links", 10)
    sizes = []
    page = Pager.page

    def noting_size(*arguments):
        sizes.append(sum(path.stat().st_size for path in tmp_path.iterdir()))
        return page(*arguments)

    monkeypatch.setattr(Pager, "page", noting_size)
    monkeypatch.setattr("os.fdopen", lambda descriptor, mode: open(descriptor, mode, 0))  # noqa: SIM115
    assert run(f"kg export -n home/out -o {tmp_path}/links.jsonl")["count"] == 30
    assert sizes[0] == 0 < sizes[1] < sizes[2]
    lines = (tmp_path / "links.jsonl").read_text().splitlines()
    assert len({json.loads(line)["id"] for line in lines}) == 30
    assert run(f"kg export -n home/out -o {tmp_path}/links.jsonl")["count"] == 30
    assert "different content" in run(f"kg export -n home/none -o {tmp_path}/links.jsonl", 1)


def test_no_number_of_versions_sheds_a_partners_dispute(in_world, monkeypatch):
    monkeypatch.setattr(versions, "MARKED_COUNT_MAX", 3)
    monkeypatch.setattr(versions, "STANCES_PER_LANE", 2)

    async def scenario(world):
        source = await world.call(ACME, "remember", text="Data sheet", namespace="commons")

        async def put(check):
            fields = {"key": "seal", "parents": [source["id"]], "metadata": {"check": check}}
            done = await world.call(ACME, "remember", text="Safe", namespace="commons", **fields)
            return done["id"]

        await put(-1)
        disputed = await put(0)
        await world.settle()
        await world.call(BELL, "dispute", id=disputed, because="It cracked")
        for check in range(1, 8):
            await world.call(ACME, "confirm", id=(last := await put(check)))
        await world.settle()
        for node in (ACME, BELL):
            (dispute,) = (await world.call(node, "get", id=last))["disputed_by"]
            assert dispute["reason"] == "It cracked"
        hits = (await world.call(BELL, "recall", text="Safe", exclude_disputed=True))["hits"]
        assert "Safe" not in [hit["text"] for hit in hits]

    in_world(scenario, names=(ACME, BELL))


def test_org_and_author_filter_every_hop_and_hide_no_dispute(in_world):
    async def scenario(world):
        own = await link(world, ACME, "shop needs requests")
        await link(world, ACME, "idna needs tables")
        await link(world, BELL, "shop needs idna")
        await link(world, BELL, "requests needs urllib")
        await world.settle()
        await world.call(BELL, "dispute", id=own, because="No longer")
        await world.settle()
        for reach in ("local", "federation"):
            only = {"org": "acme", "author": "me", "reach": reach}
            query = await world.call(ACME, "kg_query", entity="shop", depth=3, **only)
            timeline = await world.call(ACME, "kg_timeline", entity="shop", **only)
            for answer in (query, timeline):
                assert [(x["id"], len(x["disputed_by"])) for x in answer["links"]] == [(own, 1)]
                assert answer["link_count"] == 1
            assert query["beyond_depth"] is False
            for target, count in (("requests", 1), ("tables", 0), ("urllib", 0)):
                found = await world.call(ACME, "find_paths", source="shop", target=target, **only)
                assert len(found["paths"]) == count
        with pytest.raises(ConfigError, match="several organisations"):
            await world.call(ACME, "kg_query", entity="shop", author="me")
        with pytest.raises(ConfigError, match="all organisations' links"):
            await world.call(ACME, "kg_query", disagreements=True, org="acme")

    in_world(scenario, names=(ACME, BELL))
