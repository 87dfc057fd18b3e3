"""`kg_match` through every interface, and between whole nodes."""

import json
import runpy
import shlex
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from hive import connect
from hive.api.read_gate import ATTEMPT_COUNT
from hive.errors import ConfigError, NotFound, ResourceError
from hive.graph.model import Scope, parse_time
from hive.memory.deltas.bodies import EntityBody, LinkBody, LinkBodyV2
from simulations.nodes.pools.templates import reconfigure
from tests.api.graph.test_answers import load
from tests.api.test_read_gate import meanwhile  # noqa: F401
from tests.graph.conftest import index  # noqa: F401
from tests.graph.graph_oracle import ZERO, feed, statement
from tests.graph.helpers import ended
from tests.graph.patterns.helpers import page_of
from tests.server.mcp.test_arguments import Host

SUPPLY_CHAIN = Path(__file__).parents[4] / "shared/design/patterns/supply_chain.py"
ACME = "acme-1"
BELL = "bell-1"
TIMES = ("as_of", "valid_at")


def test_every_interface_gives_the_same_answer(served):
    load(served, "home/match", "web,needs,Acme SDK", "Acme SDK,needs,ssl", "ADV-1,affects,ssl")
    match = ["web needs+ ?pkg", "?adv affects ?pkg"]
    question = {"match": match, "optional": [["?adv fixed_in ?fix"]], "namespace": "home/match"}
    answer = served.operator.kg_match(**question, proof=True)
    assert (answer["columns"], answer["rows"]) == (
        ["?pkg", "?adv", "?fix"],
        [["ssl", "ADV-1", None]],
    )
    assert answer["proofs"] == [[link["id"] for link in answer["links"]]]
    assert answer["warnings"] == [
        "optional[0][0]: no link in its scope has the relation 'fixed_in'."
    ]
    assert answer == served.http.post("/v1/kg_match", json=question | {"proof": True}).json()
    line = (
        f"kg match {shlex.join(match)} --optional '[\"?adv fixed_in ?fix\"]' -n home/match --proof"
    )
    arguments = [*shlex.split(line), "--home", served.home]
    assert answer == json.loads(CliRunner().invoke(main, [*arguments, "--json"]).stdout)
    lines = CliRunner().invoke(main, arguments).stdout.splitlines()
    assert [line.split() for line in lines[:2]] == [answer["columns"], ["ssl", "ADV-1", "-"]]
    assert (lines[3], len(lines)) == ("Proof of row 1:", 8)
    for profile in ("lean", "core", "full"):
        shown = Host(served, profile).use("kg_match", **question, proof=True)
        assert (shown["rows"], len(shown["links"])) == (answer["rows"], 3)
    with connect(served.url, token=served.token_of("confined")) as confined:
        assert confined.kg_match(match)["unmatched"]["cause"] == "no link matches it"


def test_a_tool_shortens_a_page_with_its_proofs(served):
    load(served, "home/wide", *(f"depot,serves,shop {number}" for number in range(150)))
    lean = Host(served, "lean", namespace="home/wide")
    rows = []
    page = {"cursor": ""}
    while "cursor" in page:
        page = lean.use("kg_match", match="depot serves ?shop", proof=True, cursor=page["cursor"])
        assert page["proofs"] == [[link["id"]] for link in page["links"]]
        assert page["rows"] == [[link["object"]] for link in page["links"]]
        rows += page["rows"]
    assert rows == sorted([f"shop {number}"] for number in range(150))
    assert "character 14" in lean.error("kg_match", match=["?a serves my shop"])


def test_a_memorys_versions_are_one_entity_shown_by_the_newest(served):
    hive = served.operator
    first, last = (hive.remember(text, key="k", namespace="home/v")["id"] for text in "ab")
    load(served, "home/v", f"Ada,wrote,{first}", f"{last},about,pumps")
    assert hive.kg_match(["Ada wrote ?note", "?note about ?x"])["rows"] == [[last, "pumps"]]
    assert hive.kg_match([f"{first[:10]} about ?x"])["rows"] == [["pumps"]]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"match": ["?a r ?b"] * 9, "without": [["?a r ?b"] * 8]}, "at most 16 patterns"),
        ({"match": [{"link": "?a r ?b", "org": ""}]}, r"match\[0\]: `org` is empty"),
        ({"match": [{"link": "?a r ?b", "prefix": "other"}], "prefix": "home"}, "is outside"),
        ({"match": [{"link": "?a r ?b", "as_of": "then"}]}, r"match\[0\].as_of"),
        ({"match": []}, "has length 0"),
    ],
)
def test_bad_requests_name_their_place(served, arguments, message):
    with pytest.raises(ConfigError, match=message):
        served.operator.call("kg_match", **arguments)


async def link(world, node, text, namespace="commons", **more):
    fact = dict(zip(("subject", "relation", "object"), text.split(), strict=True))
    return (await world.call(node, "link", namespace=namespace, **fact, **more))["id"]


@pytest.mark.integration
def test_two_organisations_get_the_same_rows_with_authors_and_disputes(in_world):
    async def scenario(world):
        ids = [await link(world, ACME, "web needs ssl"), await link(world, BELL, "A1 affects ssl")]
        await link(world, ACME, "A2 affects ssl", "acme")
        await world.settle()
        await world.call(BELL, "dispute", id=ids[0], because="It was removed")
        await world.settle()
        asked = {"match": ["web needs ?pkg", "?adv affects ?pkg"], "proof": True}
        past = {"prefix": "commons", "as_of": world.now_ms}
        ours, theirs = [await world.call(x, "kg_match", **asked, **past) for x in (ACME, BELL)]
        assert (ours["rows"], ours["proofs"], ours["complete"]) == ([["ssl", "A1"]], [ids], True)
        same = ("rows", "proofs", "digest", "final")
        assert [ours[key] for key in same] == [theirs[key] for key in same]
        assert [link["org_name"] for link in ours["links"]] == ["acme", "bell"]
        own = await world.call(ACME, "kg_match", **asked, org="acme", author="me")
        assert own["rows"] == [["ssl", "A2"]]
        assert own["links"][0]["disputed_by"][0]["reason"] == "It was removed"
        with pytest.raises(ConfigError, match="an agent me: acme, bell"):
            await world.call(ACME, "kg_match", **asked, author="me")
        by_id = await world.call(
            ACME, "kg_match", match=["?a affects ssl"], author=ours["links"][1]["author"]
        )
        assert by_id["rows"] == [["A1"]]
        with pytest.raises(NotFound, match="no organisation"):
            await world.call(ACME, "kg_match", **asked, org="nobody")

    in_world(scenario, names=(ACME, BELL))


@pytest.mark.integration
@pytest.mark.parametrize("is_strict", [False, True])
def test_a_node_with_a_narrow_interest_says_that_its_answer_is_incomplete(in_world, is_strict):
    async def scenario(world):
        await link(world, BELL, "a r b", "commons/a")
        await reconfigure(world, BELL, interest=("bell", "commons/a"), strict_interest=is_strict)
        await world.advance(30)
        wide = await world.call(BELL, "kg_match", match=["a r ?x"])
        assert (wide["rows"], wide["complete"]) == ([["b"]], False)
        assert "interest" in wide["incomplete_because"][0]
        assert (await world.call(BELL, "kg_match", match=["a r ?x"], prefix="commons/a"))[
            "complete"
        ]

    in_world(scenario, names=(ACME, BELL))


@pytest.mark.integration
def test_a_last_attempt_is_refused_only_if_a_link_of_its_rows_was_lost(in_world, meanwhile):  # noqa: F811
    async def scenario(world):
        async def ask(relation):
            ids = [await link(world, ACME, f"a {relation} {n}") for n in range(ATTEMPT_COUNT)]
            meanwhile["kg_match"] = [
                lambda id=id: world.call(ACME, "forget", ids=[id]) for id in ids
            ]
            return await world.call(ACME, "kg_match", match=["a r ?x"])

        await link(world, ACME, "a r kept")
        assert (await ask("other"))["rows"] == [["kept"]]
        with pytest.raises(ResourceError, match="forgotten"):
            await ask("r")

    in_world(scenario, names=(ACME,))


def test_links_of_a_later_format_are_reported_for_their_scope(index):  # noqa: F811
    body = LinkBodyV2(ZERO, "a", "r", "b", "", (), ()).to_body()
    later = statement(body.replace(b"link-body\x02", b"link-body\x09"), 5, "bell")
    rows = feed(index, [later, statement(b"not a body"), statement(body)])

    def reported(scope=Scope((("commons", 0),)), **options):  # noqa: B008
        page = page_of(index, {"match": [{"link": "a r ?x", **options}]}, scope)
        return [origin.org for origin in page.unknown_links]

    assert reported() == ["bell"]
    assert reported(org="acme") == reported(as_of_ms=4) == reported(Scope((("other", 0),))) == []
    index.erase([rows[later]])
    assert reported() == []


@pytest.mark.integration
@pytest.mark.skipif(not SUPPLY_CHAIN.exists(), reason="needs ../shared/design/patterns")
def test_the_supply_chain_questions_take_one_request_each(index):  # noqa: F811
    design = runpy.run_path(str(SUPPLY_CHAIN))
    graph = design["generate"](2_000)
    statements = []
    for number, each in enumerate(graph.links):
        start_ms = parse_time(each.valid_from, "") if each.valid_from else 0
        body = LinkBody(number.to_bytes(32), *each[:3], "", start_ms, 0)
        statements.append(statement(body, parse_time(each.written, ""), each.org, each.namespace))
        if each.invalidated:
            at_ms = parse_time(each.invalidated, "")
            statements.append(ended(replace(statements[-1], at_ms=at_ms)))
    for alias, name in graph.aliases.items():
        statements.append(statement(EntityBody(ZERO, "define", name, (alias,)), 1, "cert"))
    feed(index, statements)

    def with_options(given):
        """The options of a request or a pattern, as fields of a scope."""
        options = {f"{key}_ms": parse_time(given[key], key) for key in TIMES if key in given}
        return options | {key: given[key] for key in ("link", "org") if key in given}

    for text, request, rows in design["questions"](graph):
        for key in {"optional", "without"} & request.keys():
            request[key] = [x if isinstance(x, str) else with_options(x) for x in request[key]]
        scope = Scope((("commons", 0),), **with_options(request))
        found = page_of(index, request, scope, request.get("count", 10**6), proof=True).rows
        found = [tuple(cell or None for cell in row) for row in found]
        arranged = list if "order" in request else partial(sorted, key=repr)
        assert arranged(found) == arranged(rows), text
