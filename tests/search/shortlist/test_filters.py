"""No filter makes a search of a large namespace score all of its rows."""

import hashlib
from contextlib import contextmanager
from dataclasses import dataclass, replace
from unittest.mock import patch

import pytest
import simsimd

from hive.memory.queries.filters import Corrections, RecallFilter
from hive.memory.queries.ranking import RankingConfig
from hive.memory.queries.where import compile_where, flatten
from hive.search.backend import Attributes, Entry, Query
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.ranking.scoring import Corpus
from hive.search.storage.layout import Layout
from hive.search.storage.segments import columns
from hive.wire.randomness import Stream

pytestmark = pytest.mark.integration

COUNT = 4_000
FEW_COUNT = 80
"""The rows of the first of three groups. The second has the rest of the first half."""
WORDS = """pump water valve night engine ladder garden river copper doctor window harvest violin
    market winter bridge letter candle forest salary tunnel orange pillow rocket island hammer
    museum pepper saddle thunder wallet cellar anchor blanket compass""".split()  # noqa: SIM905


def id_of(row):
    return hashlib.sha256(b"%d" % row).digest()


def ids(first, last):
    return frozenset(map(id_of, range(first, last + 1)))


def entry(stream, row):
    group = "few" if row <= FEW_COUNT else "many" if row <= COUNT // 2 else "rest"
    attributes = Attributes(
        org=group.encode(),
        author=group.encode(),
        hlc=row << 16,
        valid_from_ms=row,
        source=f"{group}:{row}",
        tags=(group,),
        kind=group,
        key=f"{group}/{row}",
        fields=tuple(flatten({"row": row})),
    )
    text = " ".join(WORDS[stream.below(len(WORDS))] for _ in range(4))
    return Entry(row, id_of(row), "n", text, attributes)


@pytest.fixture(scope="module")
def index():
    stream = Stream(b"1", "texts")
    config = SearchIndexConfig(exact_rows_max=100, ranking=RankingConfig(candidates_count=4))
    with patch.object(columns, "TAIL_ROWS_MAX", 64):
        index = SearchIndex(None, StaticEmbedder(), config)
        index.feed(entry(stream, row) for row in range(1, COUNT + 1))
        index.flush()
    return index


@dataclass
class Work:
    scored_count: int = 0
    """The most rows that one ranking gave a score."""
    linked_count: int = 0
    """The most rows of one layout."""
    compared_count: int = 0
    """All vectors that were compared with the question's."""


@contextmanager
def measured():
    work = Work()
    with (
        patch.object(Corpus, "blend", autospec=True, side_effect=Corpus.blend) as blend,
        patch.object(Layout, "__init__", autospec=True, side_effect=Layout.__init__) as layout,
        patch.object(simsimd, "cdist", side_effect=simsimd.cdist) as products,
    ):
        yield work
    work.scored_count = max(len(call.args[0].visible) for call in blend.call_args_list)
    work.linked_count = max((call.args[1].count for call in layout.call_args_list), default=0)
    work.compared_count = sum(len(call.args[1]) for call in products.call_args_list)


def filters_for(group, last_row):
    """Each passes the rows of a group, or all rows up to its last."""
    later = ids(last_row + 1, COUNT)
    return {
        "since": RecallFilter(since_ms=COUNT - last_row + 1),
        "until": RecallFilter(until_ms=last_row),
        "as of": RecallFilter(as_of_ms=last_row),
        "valid at": RecallFilter(valid_at_ms=last_row),
        "tag": RecallFilter(tags=(group,)),
        "kind": RecallFilter(kinds=(group,)),
        "source": RecallFilter(source=group),
        "author": RecallFilter(authors=(group.encode(),)),
        "organisation": RecallFilter(orgs=(group.encode(),)),
        "key prefix": RecallFilter(key_prefix=f"{group}/"),
        "metadata": RecallFilter(where=compile_where({"row": {"$lte": last_row}})),
        "hidden": RecallFilter(as_of_ms=COUNT, hidden=later),
    }


FILTERS = {
    **{f"{name}, few": filter for name, filter in filters_for("few", FEW_COUNT).items()},
    **{f"{name}, many": filter for name, filter in filters_for("many", COUNT // 2).items()},
    "without a kind": RecallFilter(without_kind="few"),
    "with replaced versions": RecallFilter(include_superseded=True),
    "forgotten": RecallFilter(corrections=Corrections(forgotten=ids(1, COUNT // 2))),
    "everything": RecallFilter(since_ms=0),
}


QUERIES = {
    "recall": Query("pump river", ("n",), 3),
    "search": Query("pump", ("n",), 3, is_keyword=True),
    "final search": Query("pump", ("n",), 3, is_exact=True, is_keyword=True),
}


@pytest.mark.parametrize("kind", QUERIES)
@pytest.mark.parametrize("name", FILTERS)
def test_a_filter_scores_and_links_few_rows(index, name, kind):
    filter = FILTERS[name]
    query = replace(QUERIES[kind], filter=filter, now_ms=COUNT)
    with measured() as work:
        found, _ = index.query(query)
    assert found
    assert set(index.select(["n"], filter, COUNT)).issuperset(hit.delta_id for hit in found)
    # A search by words is exact, and a tenth of the rows have its word. Each brings its context.
    limit = COUNT / 2 if query.is_keyword else COUNT / 5
    assert work.scored_count < limit
    assert work.linked_count < limit
    assert work.compared_count < COUNT / 2


@pytest.mark.parametrize("last_row", [FEW_COUNT, COUNT // 2])
def test_an_exact_answer_as_of_a_time_ignores_later_rows_and_skips_their_vectors(index, last_row):
    query = Query("pump river", ("n",), 10, is_exact=True, filter=RecallFilter(as_of_ms=last_row))
    with measured() as work:
        answer = index.query(query)
    assert work.compared_count < 1.3 * last_row + 100  # whole segments, and the hits once more

    stream = Stream(b"1", "texts")
    then = SearchIndex(None, StaticEmbedder())
    then.feed(entry(stream, row) for row in range(1, last_row + 1))
    assert answer == then.query(query)
