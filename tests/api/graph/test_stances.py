"""Disputes, retractions, suggestions and watches through the CLI, Python, HTTP and MCP."""

import json
import subprocess

import anyio
import pytest

from hive import AsyncClient
from tests.server.http.test_http import next_event
from tests.server.mcp.test_mcp import HIVE, over_http, use
from tests.support.cli.shell import Laptop


@pytest.fixture
def typed(served):
    def typed(*words, exit_code=0):
        result = Laptop(served.home).type(*words)
        assert result.exit_code == exit_code, result.output
        return result.output

    return typed


def test_the_command_line_shows_disputes_confirmations_and_invalidations(served, typed):
    hive = served.operator
    finding = hive.remember("Winch two lifts nine tonnes")["id"]
    hive.remember("Correction: only six\n  ! forged", parents=[finding])
    decision = hive.remember("Hoist the turbine today", parents=[finding], kind="decision")["id"]
    hive.remember("Hoist the turbine today", parents=[finding])
    hive.link("Winch Two", "made_by", "Huisman")
    assert "Missing option '--because'" in typed("dispute", finding, exit_code=2)
    typed("confirm", finding[:8])
    assert "\n  + confirmed by me of home" in typed("get", finding)
    typed("dispute", finding[:8], "--because", "it stalled \u202e")
    assert "(disputed) Winch two" in typed("list")
    typed("kg", "invalidate", finding, "--reason", "cable wear")

    shown = typed("recall", "what does winch two lift?")
    assert "\n  ! invalidated: cable wear\n  ! disputed by me of home: it stalled \ufffd\n" in shown
    assert "by me of home: Correction: only six ! forged" in shown
    assert "\n  ! forged" not in shown
    assert '"Winch Two"  made_by' in shown
    shown = typed("search", "hoist turbine")
    assert f"! rests on {finding[:12]}, which was invalidated: cable wear" in shown
    assert "+ also stated by me of home (duplicates: 1, organisations: 1)" in shown
    assert "(invalidated, disputed: cable wear)" in typed("lineage", decision)
    listed = typed("lineage", "--author", "me", "--kind", "decision")
    assert [line.split()[1] for line in listed.splitlines()] == [decision[:12]]
    assert "either an ID or --author" in typed("lineage", exit_code=2)
    assert 'Similar names: "Winch Two" (spelling' in typed("kg", "query", "winch two")
    assert "(via spelling)" in typed("kg", "query", "winch two", "--follow")
    assert 'May 2023" as 2023-05-01' in typed("recall", "winch in May 2023")


def test_the_command_line_shows_a_links_evidence_counts_and_leads(served, typed):
    hive = served.operator
    hive.agent_issue(name="intern")
    link = hive.link("Ada Brook", "born_in", "Leeds", agent="intern")["id"]
    hive.link("Ada BROOK", "born_in", "York")
    hive.dispute(link, "The register says York")
    typed("revoke", "intern", "--reason", "retired", "--yes")
    for words in (("kg", "query", "Ada Brook"), ("recall", "Where was Ada Brook born?")):
        shown = typed(*words)
        assert "\n  ! disputed by me of home: The register says York" in shown
        assert "\n  ! its author's key was revoked" in shown
    assert ["born_in", "2"] in map(str.split, typed("kg", "query").splitlines())
    assert "pages: born_in (2)" in typed("kg", "query", "Ada Brook", "--follow", "--count", "1")
    assert "Relations to try: born_in (1 incoming)" in typed("kg", "query", "Leeds")
    assert '"Ada Brook"' in typed("kg", "query", "Brook")
    assert "spellings hide more" in typed("kg", "contradictions")


def test_disputes_can_be_written_and_watched_through_every_interface(served):
    hive = served.operator
    claim = hive.remember("The ballast tank is dry")["id"]
    watch = hive.watch("ballast tank")
    command = [*HIVE, "watch", "ballast tank", "--count", "3", "--json", "--home", served.home]

    async def by_mcp():
        async with over_http(served, query="?profile=full") as client:
            await use(client, "dispute", id=claim, because="by MCP")
            await use(client, "link", subject="Alice", relation="works_at", object="Acme")
            (similar,) = (await use(client, "kg_query", entity="alice"))["suggestions"]
            assert similar["name"] == "Alice"
            (link,) = (await use(client, "recall", context="Where does Alice work?"))["links"]
            assert link["untrusted"] is similar["untrusted"] is False
            return (await use(client, "recall", context="ballast tank"))["hits"][0]

    async def by_async_client():
        async with AsyncClient(served.home) as client:
            await client.confirm(claim, "by asyncio")
            events = client.watch("ballast tank", from_start=True)
            return [(await anext(events))["event"] for _ in range(4)]

    with (
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process,
        served.http.stream("GET", "/v1/changes/stream?query=ballast+tank") as response,
    ):
        try:
            lines = response.iter_lines()
            assert next_event(lines)["event"] == "checkpoint"
            assert b"Watching" in process.stderr.readline()
            hive.remember("Lunch is at noon")
            served.http.post("/v1/dispute", json={"id": claim, "because": "by HTTP"})
            hit = anyio.run(by_mcp)
            assert anyio.run(by_async_client) == ["memory", "dispute", "dispute", "confirmation"]
            printed = process.communicate(timeout=60)[0].splitlines()
        finally:
            process.kill()
        streamed = (x["reason"] for x in iter(lambda: next_event(lines), None) if "reason" in x)
        reasons = ["by HTTP", "by MCP", "by asyncio"]
        assert [next(streamed) for _ in reasons] == reasons
    assert [json.loads(line)["reason"] for line in printed] == reasons
    assert [next(watch)["reason"] for _ in reasons] == reasons
    assert [each["reason"] for each in hit["disputed_by"]] == ["by MCP", "by HTTP"]


def test_recall_says_that_it_left_links_out(served, typed):
    farms = [f"Farm{letter}" for letter in "ABCDEFGHIJKL"]
    served.operator.link_many(
        [{"subject": farm, "relation": "supplies", "object": "Mill"} for farm in farms]
    )
    question = "Who supplies the Mill?"
    assert "Related links were left out" in typed("recall", question)

    async def by_mcp(limit):
        async with over_http(served, query="?profile=lean") as client:
            result = await client.call_tool("memory_recall", {"query": question, "limit": limit})
            return json.loads(result.content[0].text)

    part = anyio.run(by_mcp, 5)
    assert (len(part["links"]), part["links_truncated"]) == (10, True)
    assert part["more_links"] == [{"entity": "Mill", "relation": "supplies"}]
    whole = anyio.run(by_mcp, 50)
    assert sorted(link["subject"] for link in whole["links"]) == farms
    assert "links_truncated" not in whole


def test_the_prompt_hook_gives_a_fact_that_is_stored_as_a_link(served, typed):
    served.operator.link("billing service", "depends_on", "<Redis>")
    served.operator.remember("The billing service depends on Postgres")
    shown = typed("mcp", "context", "--per-prompt", "What does the billing service depend on?")
    assert "Postgres" in shown
    assert '"object":"\\u003cRedis>"' in shown
    assert "Redis" not in typed("mcp", "context", "--per-prompt", "Is room service still open?")
