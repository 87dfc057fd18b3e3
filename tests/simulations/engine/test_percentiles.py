import pytest

from simulations.engine.percentiles import percentiles, percentiles_text


def of_ms(times_ms):
    return percentiles([(time_ms * 1_000, 1) for time_ms in times_ms], "ms")


@pytest.mark.parametrize(("rank", "count"), [(50, 6), (90, 30), (99, 300)])
def test_a_percentile_needs_three_samples_above_it(rank, count):
    assert f"p{rank}_ms" not in of_ms(range(1, count))
    assert of_ms(range(1, count + 1))[f"p{rank}_ms"] == count - 3


def test_scattered_samples_support_fewer_digits():
    assert percentiles_text(of_ms([123] * 6), "ms") == "p50 123 ms, slowest 123 ms"
    assert percentiles_text(of_ms([1, 103, 123, 143, 163, 999]), "ms").startswith("p50 120 ms")
    assert percentiles_text(of_ms([1, 13, 123, 443, 663, 999]), "ms").startswith("p50 100 ms")


def test_a_sample_counts_for_as_many_nodes_as_it_stands_for():
    assert percentiles([(1_000, 1)] * 5 + [(9_000, 6)], "ms")["p50_ms"] == 9
