"""`hive bench latency --texts` and `hive bench compare --texts`."""

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.search.large_store import BASELINE_FIGURES, LargeStoreReport, read_texts


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_texts_are_read_by_line_and_must_be_enough(tmp_path, encoding):
    file = tmp_path / "texts"
    file.write_bytes("Zoë runs\r\n\r\n a pump ".encode(encoding))
    assert read_texts(file, 2) == ["Zoë runs", "a pump"]
    with pytest.raises(ConfigError, match="has 2 texts"):
        read_texts(file, 3)


def test_a_report_names_the_missed_goals():
    own = dict.fromkeys(BASELINE_FIGURES, 1) | {"exact_overlap": 0.98, "backup_slowest_read_s": 2}
    baseline = dict.fromkeys(BASELINE_FIGURES, 10) | {"valid_now_cpu_ms": 0.9}
    report = LargeStoreReport({"hive": own, "baseline": baseline})
    assert report.missed == ["backup_slowest_read_s", "valid_now_cpu_ms"]
    assert (report.goal_met, report.text().count("MISSED")) == (False, 2)


def test_the_ratio_to_lancedb_is_a_target_that_fails_no_run():
    own = {"recall_cpu_ms": 9, "tag_recall_cpu_ms": 12, "status_cpu_ms": 1}
    peer = {"recall_cpu_ms": 10, "tag_recall_cpu_ms": 10, "exact_overlap": 1}
    report = LargeStoreReport({"hive": own, "lancedb": peer})
    assert report.as_dict()["lancedb_ratios"] == {"recall_cpu_ms": 0.9, "tag_recall_cpu_ms": 1.2}
    assert (report.goal_met, report.text().count("not reached")) == (True, 1)
