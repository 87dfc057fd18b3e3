import pytest

from hive.store.row_tree import RowTree
from hive.wire.randomness import Stream


def answers(draw, share=8):
    return tuple((f"q{n}", "abc"[draw.below(3)]) for n in range(10) if draw.below(10) < share)


@pytest.mark.parametrize("seed", range(3))
def test_it_finds_what_a_scan_finds(seed):
    draw = Stream(bytes([seed]), "rows")
    rows = [answers(draw, draw.below(11)) for _ in range(200)]
    tree = RowTree(iter)
    for row in rows:
        tree.add(row)
    for cells in (dict(answers(draw)) for _ in range(20)):
        agreeing = [row for row in rows if all(cells.get(name, x) == x for name, x in row)]
        assert sorted(tree.agreeing_with(cells)) == sorted(agreeing)
        within = [row for row in rows if dict(row).keys() <= cells.keys()]
        assert sorted(tree.within(cells)) == sorted(within)


def test_a_search_among_survey_answers_reads_few_rows():
    draw = Stream(b"1", "survey")
    read = []
    tree = RowTree(lambda row: read.append(row) or row)
    for _ in range(2_000):
        tree.add(answers(draw, 10))
    read.clear()
    for _ in range(50):
        list(tree.agreeing_with(dict(answers(draw, 10))))
    assert len(read) < 50 * 5
