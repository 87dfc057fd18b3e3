"""The knowledge graph of a running node, through the CLI, Python, HTTP and MCP."""

import json
import shlex

import anyio
import pytest
from click.testing import CliRunner

from cli.main import main
from hive import connect
from hive.errors import ConfigError
from tests.server.mcp.test_mcp import error_of, over_http, use

AI_MEMORY = {
    "memories": [{"id": "a", "content": "a leak"}, {"id": "b", "content": "a repair"}],
    "links": [{"source_id": "a", "target_id": "b", "relation": "caused"}],
}
MCP_MEMORY = [
    {"type": "entity", "name": "Jo", "entityType": "person", "observations": ["likes tea"]},
    {"type": "relation", "from": "Jo", "to": "Mill", "relationType": "caused"},
]


@pytest.fixture
def run(served):
    def run(line, exit_code=0):
        result = CliRunner().invoke(main, [*shlex.split(line), "--json", "--home", served.home])
        assert result.exit_code == exit_code, result.output
        return result.output if exit_code else json.loads(result.stdout)

    return run


def test_every_interface_gives_the_same_answer(served, run):
    question = {"entity": "Ada", "depth": 2, "valid_at": "2021"}

    async def by_mcp():
        async with over_http(served, query="?profile=full") as client:
            job = {"subject": "Ada", "relation": "at", "object": "ACME"}
            assert "ambiguous" in await error_of(client, "link", **job, valid_from=2020)
            id = (await use(client, "link", **job, valid_from="2020"))["id"]
            await use(client, "link", subject="Acme", relation="in", object="Leeds")
            await use(client, "entity_register", name="Acme", aliases=["ACME"])
            named = await use(client, "entity_get_by_alias", alias="ACME")
            assert named["entities"][0]["name"] == "Acme"
            paths = await use(client, "find_paths", source="Ada", target="Leeds")
            assert [path["length"] for path in paths["paths"]] == [2]
            ending = await use(client, "kg_invalidate", id=id, valid_until="2022")
            (ended,) = (await use(client, "kg_timeline", entity="Ada"))["links"]
            assert ended["invalidated_by"] == ending["id"]
            assert (await use(client, "lineage", id=id))["descendants"][0]["id"] == ending["id"]
            assert not (await use(client, "kg_contradictions", entity="Ada"))["contradictions"]
            return await use(client, "kg_query", **question)

    answer = anyio.run(by_mcp)
    assert [link.pop("untrusted") for link in answer["links"]] == [False, False]
    assert [entry.pop("untrusted") for entry in answer["relations"]] == [False, False]
    assert answer == served.operator.kg_query(**question)
    assert answer == served.http.post("/v1/kg_query", json=question).json()
    assert answer == run("kg query Ada --depth 2 --valid-at 2021 --namespace home")
    with connect(served.url, token=served.token_of("confined")) as confined:
        assert not confined.kg_query(**question)["links"]


def test_unix_seconds_are_refused_and_dates_in_1970_are_not(served, run, tmp_path):
    link = {"subject": "Unix", "relation": "is", "object": "new", "valid_from": 1_700_000_000}
    with pytest.raises(ConfigError, match=r"links\[0\]: `valid_from` 1700000000 is ambiguous"):
        served.operator.link_many([link])
    (tmp_path / "links").write_text(json.dumps(link | {"valid_from": "1970-02-01"}))
    run(f"kg import {tmp_path}/links")
    assert run("kg query Unix")["links"][0]["valid_from"] == "1970-02-01T00:00:00Z"
    assert not run("kg query Unix --as-of 1970-02-01")["links"]


@pytest.mark.parametrize(("name", "records"), [("ai", [AI_MEMORY]), ("mcp", MCP_MEMORY)])
def test_kg_import_reads_memory_exports(served, run, tmp_path, name, records):
    file = tmp_path / "memory.json"
    file.write_text("\n".join(map(json.dumps, records)))
    line = f"import {file} -n home/{name}"
    assert run(f"kg {line} --dry-run")["count"] == 1
    assert run(f"kg {line}")["written"] == 1
    assert run(f"kg {line}")["skipped"] == 1
    assert run(line)["imported"] == 0
    (link,) = served.operator.call("kg_links", prefix=f"home/{name}")["links"]
    assert link["relation"] == "caused"


def test_invalidating_a_link_by_its_names_needs_exactly_one_match(run):
    run("kg link Bo at Mill --valid-from 2010 --valid-until 2016")
    run("kg link Bo at Mill --valid-from 2015")
    assert "several links" in run("kg invalidate Bo at Mill --valid-until 2015-06", 2)
    assert "no such link" in run("kg invalidate Mill at Bo", 1)
    assert "hexadecimal" in run("kg invalidate Bo", 2)
    id = run("kg invalidate Bo at Mill")["id"]
    assert [link["invalidated_by"] for link in run("kg timeline Bo")["links"]] == [None, id]


def test_export_does_not_write_graphml_into_a_csv_file(run, tmp_path):
    assert "cannot write .csv" in run(f"kg export -o {tmp_path}/links.csv", 2)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("command", ["recall pump", "list"])
def test_memories_take_the_same_times_as_links(run, command):
    where, key = f"-n home/{command[:4]}", "memories" if command == "list" else "hits"
    run(f"remember pump {where} --valid-from 2020 --valid-until 2021-06")
    for time, count in (("2019", 0), ("2020", 1), ("2021-05", 1), ("2021-06", 0), ("now", 0)):
        assert len(run(f"{command} {where} --valid-at {time} --as-of now")[key]) == count
    assert "not a valid time" in run(f"{command} --as-of 1701010101010", 2)


def test_a_list_of_currently_valid_memories_can_be_paged(run):
    older, _ = (run(f"remember {text} -n home/paged")["id"] for text in "ab")
    line = "list -n home/paged --valid-at now --count 1"
    assert run(f"{line} --cursor {run(line)['cursor']}")["memories"][0]["id"] == older


def test_a_large_contradiction_is_marked_as_truncated(served, run):
    links = [{"subject": "hub", "relation": "r", "object": f"n{number}"} for number in range(101)]
    for count in (100, 101):
        served.operator.link_many(links[:count])
        assert run("kg contradictions hub")["contradictions"][0]["truncated"] == (count > 100)
    shown = CliRunner().invoke(main, ["kg", "contradictions", "hub", "--home", served.home])
    assert "the newest 100 of 101 links" in shown.stdout
