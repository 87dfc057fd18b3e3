from __future__ import annotations

from pathlib import Path

import pytest

from hive.errors import ConfigError
from simulations.engine.runs.checkpoints import Checkpoint


def test_a_checkpoint_of_another_run_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "fleet.jsonl"
    Checkpoint(path, {"seed": 1}).keep({"portion": 0})
    assert Checkpoint(path, {"seed": 1}).rows == [{"portion": 0}]
    with pytest.raises(ConfigError, match="not a checkpoint of this run"):
        Checkpoint(path, {"seed": 2})
    path.write_bytes(b'{"se')
    assert Checkpoint(path, {"seed": 1}).rows == [], "a kill cut off the first line"
    path.write_bytes(b'{"seed":1}\n[]\n')
    with pytest.raises(ConfigError, match="line 2"):
        Checkpoint(path, {"seed": 1})
