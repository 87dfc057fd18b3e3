"""The name of the task that wrote a delta, as markers among the `parents` of its header.

A marker fits every kind of delta and needs no new body version. A node that does not know the
marker takes it for a parent that it does not hold. The name is in the header, so a forget keeps it.

Each of the one to three markers is `hive/task`, a zero byte, and 22 bytes of the name, padded with
zeros.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from hive.batches import batched
from hive.wire.ids import DIGEST_BYTES, DeltaId

TASK_LABEL: Final = b"hive/task\0"
TASK_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/-]{0,63}")
_PART_BYTES: Final = DIGEST_BYTES - len(TASK_LABEL)


def task_markers(name: str) -> tuple[DeltaId, ...]:
    """One to three markers that spell a name matching `TASK_NAME`."""
    parts = batched(name, _PART_BYTES)
    return tuple(DeltaId(TASK_LABEL + part.encode().ljust(_PART_BYTES, b"\0")) for part in parts)


def task_of(parents: Sequence[bytes]) -> str:
    """The task that a header's parents name; "" if they name none, or not a valid one."""
    parts = [each[len(TASK_LABEL) :] for each in parents if each.startswith(TASK_LABEL)]
    name = b"".join(parts).rstrip(b"\0").decode("ascii", "replace")
    return name if TASK_NAME.fullmatch(name) else ""
