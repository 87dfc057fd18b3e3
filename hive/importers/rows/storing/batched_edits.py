"""Sends a sync's updates and invalidations in batches.

The node writes the first edits of a batch, and stops before one that it cannot treat as a plain
write (`hive.api.memories.import_edits`). That edit is then sent by itself, so its errors, approvals
and orderers are those of a single call.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from hive.batches import batched_by_size
from hive.errors import ConfigError, DeltaTooLarge, NotFound, NotPermitted, Refused
from hive.importers.model import BATCH_BYTES_MAX, Caller
from hive.importers.patience import OUTAGE_REASONS
from hive.protocol.refusals import APPROVAL_REQUIRED

EDIT_BATCH_COUNT: Final = 256
_BATCH_VERBS: Final = {"update": "import_updates", "kg_invalidate": "import_invalidations"}


class Edit(NamedTuple):
    """The arguments of one call, and the place that a report names if it is refused."""

    arguments: Mapping[str, Any]
    place: str


def send_edits(
    client: Caller,
    verb: str,
    edits: Sequence[Edit],
    agent: str,
    send_one: Callable[[str, Edit], str | None],
) -> Iterator[str | None]:
    """Yields the id that each edit wrote, or what `send_one` returned for it."""
    done_count = 0
    count_max = EDIT_BATCH_COUNT
    while done_count < len(edits):
        pending = (edit.arguments for edit in edits[done_count : done_count + count_max])
        items = next(batched_by_size(pending, _size_of, BATCH_BYTES_MAX))
        ids = _send_batch(client, verb, items, agent) if len(items) > 1 else []
        yield from ids
        done_count += len(ids)
        if len(ids) < len(items):
            yield send_one(verb, edits[done_count])
            done_count += 1
        # If every edit needs its own call, long batches would be sent again and again.
        count_max = min(EDIT_BATCH_COUNT, 2 * len(ids) + 2)


def _send_batch(
    client: Caller, verb: str, items: Sequence[Mapping[str, Any]], agent: str
) -> list[str]:
    """No ids if the batch was refused whole. A single call finds out which edit is at fault."""
    try:
        return list(client.call(_BATCH_VERBS[verb], items=items, agent=agent)["ids"])
    except ConfigError, DeltaTooLarge, NotFound, NotPermitted:
        return []
    except Refused as error:
        if error.ids or error.reason in (*OUTAGE_REASONS, APPROVAL_REQUIRED.code):
            raise
        return []


def _size_of(arguments: Mapping[str, Any]) -> int:
    return len(arguments.get("text", "").encode()) + len(str(arguments.get("metadata", "")))
