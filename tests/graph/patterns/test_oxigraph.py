"""Random pattern queries against a SPARQL engine, on graphs without aliases."""

import importlib
import subprocess
import sys

import pytest

from hive.graph.patterns.syntax import parse_pattern
from hive.wire.randomness import Stream
from tests.graph.graph_oracle import NAMES, feed, pick
from tests.graph.helpers import fact
from tests.graph.patterns.brute_force import random_request
from tests.graph.patterns.helpers import page_of, plan_of

pytestmark = [pytest.mark.slow, pytest.mark.release]

COMPARISONS = {"$eq": "=", "$ne": "!=", "$lt": "<", "$gte": ">="}
SOURCES = {"org": "acme", "as_of_ms": "early"}
"""Each option of a random pattern has its own predicates."""


@pytest.fixture(scope="module")
def oxigraph(tmp_path_factory):
    folder = tmp_path_factory.mktemp("oxigraph")
    install = (
        sys.executable,
        "-m",
        "uv",
        "pip",
        "install",
        "--quiet",
        "--no-build",
        "--python",
        sys.executable,
    )
    subprocess.run([*install, "--target", folder, "pyoxigraph>=0.5,<0.6"], check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        return importlib.import_module("pyoxigraph")


def term(text):
    return text if text.startswith("?") else f"<x:{text}>"


def triple_pattern(given):
    triple = parse_pattern(given["link"], "")
    source = next((name for option, name in SOURCES.items() if option in given), "all")
    step = f"({'|'.join(f'<{source}:{relation}>' for relation in triple.relations)})"
    steps = [step] * triple.length_min
    if triple.length_max is None:
        steps.append(f"{step}*")
    else:
        steps += [f"{step}?"] * (triple.length_max - triple.length_min)
    return f"{term(triple.subject.text)} {'/'.join(steps)} {term(triple.object.text)} ."


def sparql(request):
    def group(patterns):
        return " ".join(map(triple_pattern, patterns))

    parts = [group(request["match"])]
    parts += [f"FILTER NOT EXISTS {{ {group(x)} }}" for x in request.get("without", ())]
    parts += [f"OPTIONAL {{ {group(x)} }}" for x in request.get("optional", ())]
    for variable, test in request.get("where", {}).items():
        ((operator, operand),) = test.items()
        left, right = (f'COALESCE(STR({term(x)}), "")' for x in (variable, operand))
        is_bound = f' && {left} != "" && {right} != ""' if operator in ("$lt", "$gte") else ""
        parts.append(f"FILTER ({left} {COMPARISONS[operator]} {right}{is_bound})")
    keys = " ".join(plan_of(request).keys)
    body = f"WHERE {{ {' '.join(parts)} }}"
    if counted := request.get("count_of"):
        grouping = f"GROUP BY {keys}" if keys else ""
        return f"SELECT {keys} (COUNT(DISTINCT {counted}) AS ?count) {body} {grouping}"
    return f"SELECT DISTINCT {keys} {body}"


def cell(value):
    if value is None:
        return ""
    return value.value.removeprefix("x:") if value.value.startswith("x:") else int(value.value)


@pytest.mark.parametrize("seed", range(20))
def test_random_patterns_equal_sparql(index, oxigraph, seed):
    stream = Stream(seed.to_bytes(4), "oxigraph")
    store = oxigraph.Store()
    # In SPARQL, a chain of no links between two variables needs its name to be in the graph.
    triples = [(f"x:{name}", "all:is", "x:name") for name in NAMES]
    links = {}
    for _ in range(8 + stream.below(20)):
        subject, relation, object = pick(stream, NAMES), pick(stream, "rs"), pick(stream, NAMES)
        org = pick(stream, ("acme", "bell"))
        at_ms = pick(stream, (5, 15))
        links[fact(f"{subject}|{relation}|{object}", org, at_ms)] = None
        sources = ["all", org, "early" if at_ms == 5 else "late"]
        triples += [(f"x:{subject}", f"{name}:{relation}", f"x:{object}") for name in sources]
    feed(index, list(links))
    store.extend(oxigraph.Quad(*map(oxigraph.NamedNode, triple)) for triple in triples)
    for _ in range(50):
        request = random_request(stream)
        expected = sorted(tuple(map(cell, row)) for row in store.query(sparql(request)))
        assert page_of(index, request).rows == expected, sparql(request)
