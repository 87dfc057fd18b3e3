"""The index finds a source's blocks in whatever order the history has them."""

import pytest

from hive.store.import_index import ImportIndex
from hive.store.import_log import Block, ImportLog, ImportLogEntry, Stamp, entries_in

SPACE = "acme/notes"
SOURCE = ImportLogEntry.of(1, "source", "notes")
LINES = [f"s  key{number}/1 content{number} mark pmain;head,-item" for number in range(2_000)]
EVENTS = ImportLogEntry.of(2, "events", "notes", ["name"], LINES)
IDS = ImportLogEntry.of(3, "ids", EVENTS.id, [None])
OTHER = ImportLogEntry.of(4, "events", "other", ["name"], ["s  id text mark c1;2"])


def append(log, contents):
    log.append(Block(SPACE, content) for content in contents)


def entries_at(log, offsets):
    return entries_in(block.content for block, _ in log.read_at(offsets, SPACE))


@pytest.mark.parametrize("step", [1, -1])
def test_rows_and_outline_are_apart(tmp_path, step):
    log = ImportLog(tmp_path)
    index = ImportIndex(log)
    assert len(EVENTS.contents()) > 1
    contents = [content for entry in (SOURCE, EVENTS, IDS, OTHER) for content in entry.contents()]
    for content in ["no entry", *contents[::step]]:
        append(log, [content])
        found = index.of(SPACE)
    assert entries_at(log, found.outline(0)) == [SOURCE]
    assert entries_at(log, found.rows(["notes"], 0, index.end)) == [EVENTS, IDS]
    for digest in ("key7", "content1999", "main", "item"):
        assert found.sources_with([digest]) == ["notes"]
    assert sorted(found.sources_with(["mark"])) == ["notes", "other"]
    assert found.sources_with(["head", "absent"]) == []
    assert index.of("acme/other").outline(0) == []


def test_the_index_ends_at_the_first_block_of_an_agent(tmp_path):
    log = ImportLog(tmp_path)
    append(log, SOURCE.contents())
    size = log.size_bytes()
    append(log, [*IDS._replace(stamp=Stamp("ab", 1)).contents(), *OTHER.contents()])
    found = ImportIndex(log).of(SPACE)
    assert found.agents_from == size
    assert found.sources_with(["text"]) == []
