"""No operation does more work than its `cost` declares.

Every operation runs on a small home, and on three that have ten times as much of one thing: live
entries in the call's namespace, other scopes, or entries that are forgotten, expired or replaced.
The nodes are simulated, so the counts are the same in every run.

Timers and peers also work while a call waits, so totals differ a little between homes. A loop over
the added entries differs from that noise: one function then does several times as much work.
"""

import itertools
import runpy
from collections import Counter
from functools import partial
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import pytest

from hive.api import registry
from hive.api.calls.call import Call
from hive.api.calls.operation import DECLARED, Cost, Operation
from hive.graph.query import view
from hive.node.presentation.views import View
from simulations.nodes.world import run_world
from tests.support.api import valid_calls
from tests.support.api.valid_calls import (
    BASE,
    FINAL,
    HERE,
    NAMES,
    NAMESPACE,
    NEEDS_A_SERVER,
    PAGE,
    SCOPE,
    VALID_CALLS,
    Request,
)
from tests.support.api.work import WorkCounter, describe

DOCS = Path(__file__).parents[2] / "docs"
SMALL_COUNT = 24
FACTOR = 10
ADDED_COUNT = (FACTOR - 1) * SMALL_COUNT
FUNCTION_FACTOR_MAX = 2
"""A function that does this many times its work, and a unit more for each added entry, grows."""
REPEAT_COUNT_MAX = 2
NOISE_UNITS = 15_000
TOTAL_FACTOR_MAX = 1.25
LINEAR_FACTOR_MAX = 1.5 * FACTOR
DEPARTURES = ("retire", "org_expel")
DEPARTURE_S = 120
"""A timer checks every log's anchor when a node departs, and again when its anchors are dropped.

That work belongs to the departure, so it must end before the next call is counted.
"""


class Size(NamedTuple):
    entries: int = SMALL_COUNT
    scopes: int = SMALL_COUNT
    past: int = SMALL_COUNT


MAY_GROW_WITH = {
    Cost.ANSWER: (),
    Cost.NAMESPACE: ("entries", "past"),
    Cost.STORE: Size._fields,
}

SCOPED = {"namespace": BASE, "scope_id": SCOPE}
FURTHER_CALLS = {
    "context everywhere": Request("context", PAGE),
    "context in a scope": Request("context", SCOPED | PAGE),
    "context of a project": Request("context", {"project": "pumps", **PAGE}),
    "context for a prompt": Request("context", {"prompt": "Where is the pump?", **SCOPED}),
    "list everywhere": Request("list", PAGE),
    "list in a scope": Request("list", SCOPED | PAGE),
    "log everywhere": Request("log", PAGE),
    "log of an author": Request("log", {"author": "me", **PAGE}),
    "kg_query in a scope": Request("kg_query", {"entity": "pump", "depth": 2, **SCOPED}),
    "changes everywhere": Request("changes", {"from_start": True, **PAGE}),
    "changes from now": Request("changes", {}),
    "kg_links everywhere": Request("kg_links", PAGE),
    "kg_query everywhere": Request("kg_query", {"entity": "cellar", **PAGE}),
    "entity_get_by_alias everywhere": Request("entity_get_by_alias", {"alias": "P7"}),
    "recall in a scope": Request("recall", {"text": "pump", **SCOPED, **PAGE}),
    "get of a replaced key": Request("get", {"key": "counter", **HERE}),
    "history of a replaced key": Request("history", {"key": "counter", **HERE, **PAGE}),
    "remember to a replaced key": Request("remember", {"key": "counter", "text": "0", **HERE}),
    "remember once": Request("remember", {"text": "Once", "once": True, **HERE}),
    "remember in a scope": Request("remember", {"text": "Hello", **SCOPED}),
}
"""Other forms of the everyday calls. Each runs as the operator and as an agent."""


async def lists_scopes(call: Call) -> View:
    return {"count": len(call.namespaces())}


async def reads_logs(call: Call) -> View:
    store = call.node.store
    logs = (store.chain_rows(head.chain, 1) for head in store.heads(NAMESPACE))
    return {"count": sum(map(len, logs))}


async def scans_links(call: Call) -> View:
    sql = "SELECT sum(length(subject || relation || object)) FROM links NOT INDEXED"
    (count,) = await call.node.graph.read(lambda index: index.db.execute(sql).fetchone())
    return {"count": count}


PLANTED = {
    "planted_listing": Operation("planted_listing", lists_scopes, cost=Cost.NAMESPACE),
    "planted_log_scan": Operation("planted_log_scan", reads_logs, cost=Cost.ANSWER),
    "planted_sql_scan": Operation("planted_sql_scan", scans_links, cost=Cost.ANSWER),
}


async def add_entries(samples, namespace, count):
    """Memories with keys and priorities, and links. Returns their ids."""
    names = [samples.name("valve") for _ in range(count)]
    items = [
        {"text": f"{name} was checked", "key": f"{name}/state", "priority": number % 2}
        for number, name in enumerate(names, 1)
    ]
    links = [{"subject": name, "relation": "feeds", "object": f"{name} tank"} for name in names]
    memories = await samples.call("remember_many", items=items, namespace=namespace)
    linked = await samples.call("link_many", links=links, namespace=namespace)
    return memories["ids"] + linked["ids"]


async def filled(world, size):
    """The other scopes are the oldest entries, and the ended entries the newest."""
    early = valid_calls.Samples(world, "")
    for number in range(size.scopes):
        await add_entries(early, f"{BASE}/user{number}", 1)
        same_name = {"subject": "pump", "relation": "in", "object": "hall"}
        await early.call("link", namespace=f"{BASE}/user{number}", **same_name)
    samples = await valid_calls.furnish(world)
    samples.numbers = itertools.count(10_000)
    await add_entries(samples, NAMESPACE, size.entries)
    await samples.call("forget", ids=await add_entries(samples, NAMESPACE, size.past))
    for number in range(size.past):
        await samples.memory(text=str(number), key="counter")
    brief = [{"text": samples.sentence(), "ttl_s": 60} for _ in range(size.past)]
    await samples.call("remember_many", items=brief, **HERE)
    await world.jump(days=0.01)
    await world.settle()
    samples.numbers = itertools.count(20_000)
    return samples


def measure(size, is_excessive=lambda label, request, work: False):
    """The request and the work of each call, by the call's label.

    A call that `is_excessive` is repeated. Only the work that it does every time counts.
    """
    found = {}

    async def count(samples, request):
        node = samples.world.node(request.node)
        await node.indexer.catch_up()
        await node.graph.catch_up()
        with counter.counting() as work:
            await samples.send(request)
        return work

    async def scenario(world):
        samples = await filled(world, size)
        requests = {name: Request(name, {}) for name in PLANTED} | FURTHER_CALLS
        for label, request in FURTHER_CALLS.items():
            requests[f"{label}, as an agent"] = request._replace(agent="me")

        async def prepare(label):
            return requests.get(label) or await valid_calls.prepare(samples, label)

        for label in (*requests, *VALID_CALLS):
            if label not in FINAL:  # the first call opens indexes and fills caches
                await samples.send(await prepare(label))
            work = await count(samples, request := await prepare(label))
            for _ in range(0 if label in FINAL else REPEAT_COUNT_MAX):
                if is_excessive(label, request, work):
                    work &= await count(samples, await prepare(label))
            found[label] = request, work
            if label in DEPARTURES:
                await world.advance(DEPARTURE_S)

    with (
        patch.dict(DECLARED, PLANTED),
        patch.object(view, "MANY_SPACE_COUNT", SMALL_COUNT),  # all homes then use the same queries
        WorkCounter().installed() as counter,
    ):
        run_world(0, scenario, names=NAMES)
    return found


def excess(small, large, *, may_grow, is_repeatable):
    """Describes the work that the larger home should not have caused; "" if there is none."""
    increase = large - small
    if may_grow:
        return describe(increase) if large.total() > LINEAR_FACTOR_MAX * small.total() else ""
    if large.total() > TOTAL_FACTOR_MAX * small.total() + NOISE_UNITS:
        return describe(increase)
    if not is_repeatable:  # nothing has removed the timers' work
        return ""
    grown = {
        code: units
        for code, units in increase.items()
        if units >= ADDED_COUNT and large[code] > FUNCTION_FACTOR_MAX * small[code]
    }
    return describe(Counter(grown))


@pytest.fixture(scope="module")
def excesses():
    """By the call's label and by what the home has more of, where too much work was done."""
    registry.operations()  # before `measure` saves and restores the table
    small, found = measure(Size()), {}

    def excess_in(dimension, label, request, work):
        # With a prompt, `context` runs a recall. The limits page says so.
        name = "recall" if "prompt" in request.arguments else request.operation
        may_grow = dimension in MAY_GROW_WITH[(PLANTED | DECLARED)[name].cost]
        return excess(small[label][1], work, may_grow=may_grow, is_repeatable=label not in FINAL)

    for dimension in Size._fields:
        size = Size(**{dimension: FACTOR * SMALL_COUNT})
        for label, call in measure(size, partial(excess_in, dimension)).items():
            if where := excess_in(dimension, label, *call):
                found[label, dimension] = where
    return found


def test_every_operation_declares_its_cost_and_has_a_valid_call():
    operations = registry.operations()
    assert [name for name, operation in operations.items() if operation.cost is None] == []
    assert sorted(operations) == sorted([*VALID_CALLS, *NEEDS_A_SERVER])


@pytest.mark.integration
def test_the_limits_page_lists_the_costly_operations():
    page = (DOCS / "reference/limits.md").read_text(encoding="utf-8")
    with_costs = runpy.run_path(str(DOCS / "generate.py"))["with_costs"]
    assert with_costs(page) == page, "run: python docs/generate.py"


@pytest.mark.integration
def test_no_operation_exceeds_its_declaration(excesses):
    lines = [
        f"{label}, with more {dimension}: {where}"
        for (label, dimension), where in excesses.items()
        if label not in PLANTED
    ]
    assert not lines, "\n".join(sorted(lines))


@pytest.mark.integration
def test_a_loop_over_scopes_log_entries_or_sql_rows_is_found(excesses):
    assert {key for key in excesses if key[0] in PLANTED} == {
        ("planted_listing", "scopes"),
        ("planted_log_scan", "entries"),
        ("planted_log_scan", "past"),
        ("planted_sql_scan", "entries"),
        ("planted_sql_scan", "scopes"),
    }
