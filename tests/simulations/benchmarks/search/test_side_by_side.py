"""The table of search systems in `hive bench compare`. Those that are installed take part."""

import pytest

from simulations.benchmarks.search.side_by_side import compare_search
from simulations.benchmarks.single_node.compare import CompareReport


@pytest.mark.slow
@pytest.mark.release
def test_each_system_is_timed_and_scored_on_the_same_store(locomo):
    comparison = compare_search(300, 21, locomo)
    assert comparison.systems[0].name == "hive"
    for system in comparison.systems:
        assert system.locomo_any_at_10 == 1
        assert min(system.plain.p50_ms, system.after_write.cpu_ms) > 0
    assert "300 memories, 2 questions" in CompareReport([], comparison).text()
