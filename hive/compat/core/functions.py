"""Functions and constants of the core that earlier releases exported and hive no longer uses."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from hive.errors import MalformedFrame
from hive.importers.files import read_all
from hive.importers.model import Item
from hive.memory.deltas.run import Run, decode_run_typed
from hive.store.backups.backup import _MARK
from hive.wire.codec import decode_untrusted


def parse_run_untrusted(untrusted: bytes) -> Run:
    """Steps 1 to 3 at once, for stores; raises `MalformedFrame`."""
    undecoded = decode_run_typed(untrusted)
    if not undecoded.is_canonical or not undecoded.is_ours:
        raise MalformedFrame("a run is not canonically encoded, or has an unsupported version")
    return undecoded.run


def items_of_all(files: Mapping[Path, str]) -> list[Item]:
    """The memories of several files, except `DATA` files in an unknown format."""
    return [
        item for document in read_all(files, returns_unknown=True)[0] for item in document.items
    ]


def restored_mark(value: bytes) -> tuple[int, int]:
    """Last row and newest stamp of the backup that a store was restored from."""
    last_row, newest_hlc = decode_untrusted(value, _MARK, bytes_max=32)
    return last_row, newest_hlc


FORKED: Final = "forked"
