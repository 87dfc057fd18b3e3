"""An index answers the same whether a filter names the ended rows or they have been removed."""

import hashlib
from dataclasses import replace

import pytest

from hive.memory.queries.filters import Cutoff, Ended, RecallFilter
from hive.search.backend import Attributes, Entry, Query, Role
from hive.search.index import SearchIndexConfig
from hive.search.storage.segments import columns
from hive.search.text.analysis import terms
from hive.testbed.docstrings import docstrings
from hive.wire.randomness import Stream
from tests.search.helpers import EMBEDDER, Memories, contract

pytestmark = pytest.mark.integration
COUNT = 600
NAMES = "kept", "chat"
CUTOFF_MS = 200
"""Row n is written at n ms."""


def id_of(row):
    return hashlib.sha256(b"%d" % row).digest()


def entries_of(texts):
    """Every fifth row invalidates an earlier one, and every third is a turn of a conversation."""
    for row, text in enumerate(texts, 1):
        source = f"talk:{row}" if row % 3 == 0 else ""
        attributes = Attributes(org=b"acme" if row % 7 else b"bell", hlc=row << 16, source=source)
        if row % 5 == 0:
            ending = {"role": Role.INVALIDATE, "target": id_of(row - 4), "valid_until_ms": row}
            attributes = replace(attributes, **ending)
        elif row % 11 == 0:
            attributes = replace(attributes, key=f"{row}/key")
        yield Entry(row, id_of(row), NAMES[row % 2], text, attributes)


def answers(index, texts, ended):
    found = []
    for wanted in (RecallFilter(ended=ended), RecallFilter(valid_at_ms=COUNT, ended=ended)):
        found += index.select(NAMES, wanted, 20, offset=150), index.counts(NAMES, wanted)
        found.append(index.key_prefixes("chat", wanted, "/", "", 5))
        for text in texts[::100]:
            query = Query(text, NAMES, 5, filter=wanted, now_ms=COUNT)
            found += (index.query(replace(query, is_exact=each)) for each in (False, True))
            found.append(index.query(replace(query, text=text.split()[0], is_keyword=True)))
            found.append(index.frequencies(NAMES, wanted, sorted(set(terms(text).tolist()))))
    return found


@contract
def test_ended_rows_change_no_answer_and_no_score(monkeypatch):
    compare_with_removal(monkeypatch, exact_rows_max=10)


def test_ended_rows_do_not_make_a_search_approximate(monkeypatch):
    compare_with_removal(monkeypatch, exact_rows_max=COUNT // 2)


def compare_with_removal(monkeypatch, exact_rows_max):
    monkeypatch.setattr(columns, "TAIL_ROWS_MAX", 64)
    texts = [each.sentence for each in docstrings() if len(each.sentence) > 30][:COUNT]
    index = Memories.open_index(None, EMBEDDER, SearchIndexConfig(exact_rows_max=exact_rows_max))
    index.feed(entries_of(texts))
    index.snapshot()
    rows = frozenset(Stream(b"seed", "ended").sample(range(1, COUNT + 1), COUNT // 2))
    whole = answers(index, texts, Ended())

    before = answers(index, texts, Ended(rows, (Cutoff("chat", CUTOFF_MS),)))

    assert before != whole
    assert answers(index, texts, Ended()) == whole
    index.forget(sorted({*rows, *range(1, CUTOFF_MS + 1, 2)}))
    assert answers(index, texts, Ended()) == before
