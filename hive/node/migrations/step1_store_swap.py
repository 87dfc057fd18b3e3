"""Puts the store back if a rebuild or a restore of release 0.11 ended between two renames.

Otherwise the next rebuild would start empty, without the writes that no peer has. Only
`hive repair` runs this step. A home can look the same after its store was lost, and a start must
not then serve an old store, which may have text that was erased since.
"""

from __future__ import annotations

from pathlib import Path

from hive.node.home import Home
from hive.store.errors import fault_of


def run(home: Path) -> None:
    store = Home(home).store
    previous = [path for path in home.glob("store.before-*") if path.is_dir()]
    if previous and store.with_suffix(".restored").exists() and not store.exists():
        try:
            max(previous, key=lambda path: path.stat().st_ctime_ns).rename(store)
        except OSError as error:
            raise fault_of(error) from None
