"""Whatever evaluates a `RecallFilter` honours each of its fields.

An ignored field would widen a forget. The tests are generated from the fields, so a new field fails
here until it has a case.
"""

from dataclasses import fields, replace
from functools import partial
from typing import Any, NamedTuple

import pytest

from hive.memory.queries.filters import (
    NO_FILTER,
    Corrections,
    Cutoff,
    Ended,
    RecallFilter,
    Snapshot,
    Withheld,
)
from hive.memory.queries.where import compile_where, flatten
from hive.protocol.reach.kinds import WhereQuestion
from hive.search.backend import Query
from tests.search.helpers import (
    Memories,
    id_of,
    memory,
    update,
)
from tests.support.node.offline import LAPTOP, OFFICE, disconnect, with_outbox

GROUPS = {"corrections": Corrections, "ended": Ended}
FIELDS = [each.name for each in fields(RecallFilter) if each.name not in GROUPS]
FIELDS.remove("source_paths")  # the API turns it into `imported`, so no index reads it
FIELDS += [f"{name}.{part}" for name, group in GROUPS.items() for part in group._fields]
PLAIN, SPECIAL, OLD, NEW = (f"valve {name}" for name in ("plain", "special", "old", "new"))
YEAR_MS = 365 * 86_400_000


class Case(NamedTuple):
    value: Any
    """For the index."""
    found: set[str]
    """Without the filter, it finds PLAIN, SPECIAL and NEW."""
    arguments: dict[str, Any] | None
    """The same through the API; None for a field that only the node sets."""
    given: dict[str, Any] | None = None
    """Other fields, without which this one has no effect."""


CASES = {
    "orgs": Case((b"bell",), {SPECIAL}, {"org": "bell"}),
    "authors": Case((b"other",), {SPECIAL}, {"author": "other"}),
    "tags": Case(("red",), {SPECIAL}, {"tags": ["red"]}),
    "kinds": Case(("fact",), {SPECIAL}, {"kinds": ["fact"]}),
    "source": Case("notes.md", {SPECIAL}, {"source": "notes.md"}),
    "imported": Case(
        frozenset(map(id_of, (PLAIN, OLD))), {PLAIN, SPECIAL}, None, {"source": "notes.md"}
    ),
    "where": Case(compile_where({"row": 3}), {SPECIAL}, {"where": {"row": 3}}),
    "key_prefix": Case("special", {SPECIAL}, {"key_prefix": "special"}),
    "since_ms": Case(2 * YEAR_MS, {PLAIN, NEW}, {"since": "1972-01-01"}),
    "until_ms": Case(2 * YEAR_MS, {SPECIAL}, {"until": "1972-01-01"}),
    "as_of_ms": Case(5, {PLAIN, SPECIAL, OLD}, {"as_of": "1972-01-01"}),
    "valid_at_ms": Case(2 * YEAR_MS, {PLAIN, NEW}, {"valid_at": "1972-01-01"}),
    "include_superseded": Case(True, {PLAIN, SPECIAL, OLD, NEW}, {"include_superseded": True}),
    "hidden": Case(frozenset([id_of(NEW)]), {PLAIN, SPECIAL, OLD}, None),
    "snapshot": Case(Snapshot(last_row=3), {PLAIN, SPECIAL, OLD}, None),
    "without_kind": Case("fact", {PLAIN, NEW}, None),
    "corrections.forgotten": Case(frozenset([id_of(NEW)]), {PLAIN, SPECIAL}, None),
    "corrections.replaced": Case(frozenset([id_of(NEW)]), {PLAIN, SPECIAL}, None),
    "corrections.current": Case(frozenset([id_of(OLD)]), {PLAIN, SPECIAL, OLD, NEW}, None),
    "corrections.ends_ms": Case(
        frozenset([(id_of(PLAIN), 1)]), {SPECIAL, NEW}, None, {"valid_at_ms": 2}
    ),
    "ended.rows": Case(frozenset([4]), {PLAIN, SPECIAL}, None),
    "ended.cutoffs": Case((Cutoff("n", 5), Cutoff("other", 9)), {NEW}, None),
    "ended.withheld": Case(
        (Withheld("n", b"bell", 9), Withheld("other", b"acme", 9)), {PLAIN, NEW}, None
    ),
}
DISTINCT = {
    "tags": ("red",),
    "kind": "fact",
    "source": "notes.md:12",
    "created_at_ms": YEAR_MS,
    "valid_until_ms": YEAR_MS + 1,
}
"""With its organisation, author, key and metadata, this sets SPECIAL apart."""


def key_of(text):
    return "versions/1" if text in (OLD, NEW) else f"{text.split()[1]}/1"


def filter_of(field):
    case, (name, _, part) = CASES[field], field.partition(".")
    value = GROUPS[name](**{part: case.value}) if part else case.value
    return replace(NO_FILTER, **{name: value}, **case.given or {})


def test_every_field_has_a_case_that_changes_the_result():
    assert sorted(CASES) == sorted(FIELDS)
    assert all(case.found != {PLAIN, SPECIAL, NEW} for case in CASES.values())


@pytest.mark.usefixtures("backend")
def test_each_backend_honours_every_field_in_every_query():
    usual = {"created_at_ms": 3 * YEAR_MS}
    special = {"author": b"other", "fields": tuple(flatten({"row": 3})), **DISTINCT}
    stored = Memories(
        [
            memory(PLAIN, key=key_of(PLAIN), **usual),
            memory(SPECIAL, org=b"bell", key=key_of(SPECIAL), **special),
            memory(OLD, key=key_of(OLD), **usual),
            update(NEW, OLD, 9, key=key_of(NEW), **usual),
        ]
    )
    index = stored.index
    by_time = replace(NO_FILTER, snapshot=Snapshot(last_hlc=5 << 16))
    assert {stored.texts[id] for id in index.select(["n"], by_time, 10)} == CASES["snapshot"].found
    for field in FIELDS:
        wanted, found = filter_of(field), CASES[field].found
        assert {stored.texts[id] for id in index.select(["n"], wanted, 10)} == found, field
        assert index.counts(["n"], wanted) == {"n": len(found)}, field
        prefixes = sorted({key_of(text)[:-1] for text in found})
        assert index.key_prefixes("n", wanted, "/", "", 10) == prefixes, field
        for is_exact, is_keyword in ((False, False), (True, False), (False, True)):
            hits, _ = index.query(Query("valve", ("n",), 10, is_exact, wanted, is_keyword, False))
            assert {stored.texts[each.delta_id] for each in hits} == found, field


@pytest.mark.parametrize("field", FIELDS)
def test_a_question_to_another_holder_carries_every_field_that_a_caller_sets(field):
    wanted = filter_of(field)
    if field in ("orgs", "authors"):
        wanted = replace(wanted, **{field: (bytes(32),)})
    asked = WhereQuestion.of("valve", 10, wanted, is_exact=False, is_keyword=False)
    received = type(asked).from_body_untrusted(asked.to_body()).filter(frozenset())
    assert (received == wanted) == (CASES[field].arguments is not None)


def test_reads_and_forgets_of_queued_writes_honour_every_field(in_world):
    async def scenario(world):
        call = partial(world.call, LAPTOP)
        await disconnect(world, days=3)
        special = {"metadata": {"row": 3}, **DISTINCT}
        for text in (PLAIN, SPECIAL, OLD, NEW):
            more = special if text == SPECIAL else {}
            assert (await call("remember", text=text, key=key_of(text), **more))["queued"]
        for field in FIELDS:
            if (arguments := CASES[field].arguments) is None:
                continue
            # One agent queued them all, and a queued write is in no past state.
            found = set() if field in ("orgs", "authors", "as_of_ms") else CASES[field].found
            listed = (await call("list", **arguments))["memories"]
            assert {each["text"] for each in listed} == found, field
            for verb in ("recall", "search"):
                hits = (await call(verb, text="valve", **arguments))["hits"]
                assert {each["text"] for each in hits} == found, (verb, field)
            if field not in ("as_of_ms", "include_superseded"):  # a forget takes neither
                plan = await call("forget_matching", dry_run=True, **arguments)
                erased = found | {OLD} if NEW in found else found
                assert {each["text"] for each in plan["targets"]} == erased, field

    in_world(scenario, setup=with_outbox, names=(OFFICE, LAPTOP, "bell-1"))
