"""An import reads only the rows of the sources that concern it."""

from collections import Counter

import pytest

from hive.client.client import Client
from hive.importers.rows import history
from hive.store.import_log import ImportLog
from tests.support.api.work import WorkCounter

pytestmark = pytest.mark.integration
SMALL_FILES = {
    "note.md": "The pump in hall {} leaks.",
    "table.csv": "id,text\n1000,The valve in hall {} sticks",
}


@pytest.fixture
def work(monkeypatch):
    """Counts the rows that an import parses, and the ids whose state it asks for."""
    counts = Counter()
    call = Client.call
    parse = history._parse_event

    def counted_call(client, verb, **arguments):
        if verb == "import_states":
            counts["states"] += len(arguments["versions"])
        return call(client, verb, **arguments)

    def counted_parse(*arguments):
        counts["rows"] += 1
        return parse(*arguments)

    monkeypatch.setattr(Client, "call", counted_call)
    monkeypatch.setattr(history, "_parse_event", counted_parse)
    return counts


def table(numbers):
    return "\n".join(["id,text", *(f"{number},Case {number} was opened" for number in numbers)])


@pytest.mark.parametrize("name", SMALL_FILES)
def test_a_small_import_ignores_the_live_and_forgotten_rows_of_other_sources(space, work, name):
    space.load("large/cases.csv", table(range(60)))
    space.client.forget([memory["id"] for memory in space.memories()[:30]])
    for hall in ("A", "B"):  # a new source, and then an edit
        work.clear()
        assert space.load(name, SMALL_FILES[name].format(hall))["imported"] == 1
        assert 0 < work["rows"] <= 3
        assert work["states"] <= 3


def test_the_node_reads_only_the_blocks_that_it_returns(space, monkeypatch):
    space.load("large/cases.csv", table(range(60)))
    space.load("note.md", "The pump leaks.")
    space.load("note.md")
    lengths = []
    read = ImportLog.read
    read_at = ImportLog.read_at

    def counted(function):
        def blocks(*arguments, **options):
            for block, end in function(*arguments, **options):
                lengths.append(len(block.content))
                yield block, end

        return blocks

    monkeypatch.setattr(ImportLog, "read", counted(read))
    monkeypatch.setattr(ImportLog, "read_at", counted(read_at))
    space.load("note.md", "The pump was repaired.")
    assert 0 < max(lengths) < 2_000


def test_a_copy_in_another_folder_finds_the_erased_row(space):
    space.load("large/cases.csv", table(range(6)))
    space.client.forget([space.id("Case 2 was opened")])
    space.load("copy/other.csv", table(range(6)).replace("2 was opened", "2 was closed"))
    assert "Case 2 was closed" not in space.texts()


def test_listing_an_agents_links_passes_over_no_others(in_world):
    async def scenario(world):
        async def call(verb, **arguments):
            return await world.call("acme-1", verb, **arguments)

        await call(
            "agent_issue",
            name="bot",
            capabilities=[{"prefix": "acme", "actions": ["link", "recall"]}],
        )
        place = {"namespace": "acme/notes", "agent": "bot"}
        await call("link", subject="pump", relation="in", object="hall", **place)
        steps = []
        for numbers in (range(10), range(10, 400)):
            links = [{"subject": "a", "relation": "b", "object": str(n)} for n in numbers]
            await call("link_many", links=links, namespace="acme/notes")
            await world.node("acme-1").graph.catch_up()
            with counter.counting() as work:
                assert len((await call("import_links", **place))["links"]) == 1
            selects = [function for function in work if function.name.endswith(".select")]
            steps.append(sum(work[function] for function in selects))
        assert 0 < steps[1] < 2 * steps[0]

    with WorkCounter().installed() as counter:
        in_world(scenario, names=("acme-1",))
