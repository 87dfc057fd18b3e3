"""Answers about links and identifiers, and forgetting links, through a node's interfaces."""

import pytest

from tests.api.graph.test_graph import run  # noqa: F401
from tests.server.mcp.test_arguments import Host

pytestmark = pytest.mark.integration


def load(served, namespace, *facts):
    fields = "subject", "relation", "object"
    links = [dict(zip(fields, fact.split(","), strict=True)) for fact in facts]
    return served.operator.link_many(links, namespace=namespace)["ids"]


def test_a_chain_shows_where_it_crossed_a_spelling(served):
    load(served, "home/apps", "Quillet,opens,ledger files", "quillet,maintained_by,Team Heron")
    lean = Host(served, "lean", namespace="home/apps")
    query = {"entity": "ledger files", "depth": 2}
    for answer in (
        lean.use("recall", query="Who maintains the app that opens ledger files?"),
        lean.use("kg_query", **query),
        lean.use("kg_query", **query, reach="federation"),
        lean.use("kg_query", **query, as_of="now", follow=True),
    ):
        steps = [(link["subject"], link.get("via")) for link in answer["links"]]
        assert steps == [("Quillet", None), ("quillet", "spelling")]
    past = lean.use("kg_query", **query, as_of="now")
    assert (len(past["links"]), past["suggestions"]) == (1, [{"name": "quillet"}])


def test_the_lean_query_counts_dependants_without_siblings(served):
    siblings = [f"other{number},needs,base" for number in range(40)]
    chain = "codec,needs,base", "player,needs,codec", "kiosk,needs,player"
    load(served, "home/needs", *chain, *siblings)
    lean = Host(served, "lean", namespace="home/needs")
    tools = {tool["name"]: tool for tool in lean.request("tools/list")["tools"]}
    assert "in" in tools["memory_kg_query"]["inputSchema"]["properties"]["direction"]["enum"]
    query = {"entity": "codec", "relation": "needs", "depth": 2}
    links = lean.use("kg_query", **query, direction="in")["links"]
    assert [link["subject"] for link in links] == ["player", "kiosk"]
    assert "direction=in" in lean.use("kg_query", **query)["note"]


def test_an_unknown_identifier_is_weak_and_has_no_events(served):
    client = served.operator
    client.remember("Fix CVE-2031-4100 in the parser", namespace="home/cve")
    for query, match, count in (("CVE-2031-98765", "weak", 0), ("CVE-2031-4100", "strong", 1)):
        assert client.recall(query, prefix="home/cve")["match"] == match
        events = client.changes(query=query, prefix="home/cve", from_start=True)["changes"]
        assert len(events) == count


def test_every_interface_forgets_links_only_when_told_to(served, run):  # noqa: F811
    host = Host(served, "full", namespace="home/bad")
    wanted = {"prefix": "home/bad", "since": "2020-01-01"}
    command = "forget -n home/bad --since 2020-01-01 --yes"
    for forget in (
        lambda links: run(command + (" --links" if links else " --no-links")),
        lambda links: served.operator.forget_matching(**wanted, links=links),
        lambda links: served.http.post(
            "/v1/forget_matching", json=wanted | {"links": links}
        ).json(),
        lambda links: host.use("forget", since="2020-01-01", links=links),
    ):
        ids = load(served, "home/bad", "pump,made_by,Kestrel")
        assert "no filter" in host.error("forget", links=True)
        assert "needs a filter" in run("forget --links --yes", exit_code=2)
        kept = forget(False)
        assert (kept["targets"], [entry["id"] for entry in kept["left"]]) == ([], ids)
        assert "links=false" in host.error("forget", since="2020-01-01")
        assert [entry["id"] for entry in forget(True)["targets"]] == ids
        assert not served.operator.kg_links(prefix="home/bad")["links"]


def test_a_forget_by_source_takes_only_the_links_of_that_file(run, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.chdir(tmp_path)
    for name in ("good", "bad"):
        (tmp_path / f"{name}.csv").write_text(f"subject,relation,object\nvalve,made_by,{name}")
        run(f"kg import {name}.csv -n home/files")
    (left,) = run("forget --source bad.csv --yes")["left"]
    (target,) = run("forget --source bad.csv --links --yes")["targets"]
    assert left["id"] == target["id"]
    assert [link["object"] for link in run("kg query valve")["links"]] == ["good"]
