from __future__ import annotations

from pathlib import Path

import pytest

from hive.errors import ConfigError
from simulations.engine.runs.rows import read, seeds
from tests.simulations.sweeps.report.helpers import row, write


def test_a_bad_row_is_refused_by_line_and_a_torn_last_row_is_ignored(
    tmp_path: Path,
) -> None:
    good = row("engine", 1, {"events": 5}, entities=10)
    folder = write(tmp_path / "a", good, {**good, "seed": 2})
    file = folder / "rows.jsonl"
    file.write_text(file.read_text() + '{"experiment": "eng')
    assert len(read(folder).rows) == 2
    file.write_text("[]\n" + file.read_text())
    with pytest.raises(ConfigError, match=r"rows.jsonl, line 1: not a result row"):
        read(folder)
    with pytest.raises(ConfigError, match="contains no rows"):
        read(tmp_path / "none")


def test_seeds_are_shown_as_ranges(tmp_path: Path) -> None:
    rows = [row("engine", seed, {}, entities=1) for seed in (1, 2, 3, 7)]
    assert seeds(read(write(tmp_path, *rows)).rows) == "1–3, 7"
