import pytest

from simulations.benchmarks.search import latency


@pytest.mark.slow
@pytest.mark.release
def test_a_second_run_reuses_the_kept_homes(tmp_path):
    file = tmp_path / "texts"
    file.write_text("\n".join(f"Pump {number} was serviced" for number in range(300)))
    for count in (200, 204):
        figures = latency.measure(200, 2, texts=file, keep=tmp_path / "kept").systems["hive"]
        assert (figures["memories_count"], figures["exact_overlap"] > 0.8) == (count, True)
