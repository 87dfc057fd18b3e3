"""Goal: a twin whose line or whose machine's line changed is caught. Method: run a changed copy.

Copies run in processes without the compiler, in which kernels are plain Python and check bounds.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from importlib.util import cache_from_source
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
_BEGINNING = "import numpy\nnumpy.seterr(over='ignore')\n"


@dataclass(frozen=True)
class Change:
    """One line of a file of the tree, and what a careless hand makes of it."""

    path: str
    line: str
    changed: str

    def __str__(self) -> str:
        return f"{Path(self.path).stem}: {self.changed}"


def interpreted(folder: Path, program: str, change: Change | None = None) -> str:
    """What a program says that runs on a copy of the tree, one line changed, as plain Python."""
    for name in ("simulations", "hive"):
        shutil.copytree(ROOT / name, folder / name)  # with bytecode, so little is compiled
    if change is not None:
        path = folder / change.path
        text = path.read_text(encoding="utf-8")
        assert text.count(change.line) == 1
        path.write_text(text.replace(change.line, change.changed), encoding="utf-8")
        Path(cache_from_source(str(path))).unlink(missing_ok=True)
    done = subprocess.run(
        [sys.executable, "-c", _BEGINNING + program],
        cwd=folder,
        env={**os.environ, "NUMBA_DISABLE_JIT": "1", "PYTHONPATH": str(folder)},
        capture_output=True,
        text=True,
        check=True,
    )
    return done.stdout.strip()
