"""What lets an import read only the memories of the files that changed."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Annotated, Final, TypedDict

import trio

from hive.api.calls.arguments import SUBSTRING_COUNT_MAX, VERSION_ID_COUNT_MAX
from hive.api.calls.call import Call
from hive.api.calls.cursors import open_cursor, seal_cursor
from hive.api.calls.operation import operation
from hive.api.calls.pacing import paced_map
from hive.api.calls.schema import Range
from hive.errors import ConfigError
from hive.memory.deltas.bodies import SupersedeBody
from hive.memory.deltas.delta import SALT_BYTES
from hive.memory.deltas.log import Held
from hive.store.lmdb.row_search import entries_at, rows_of, rows_with, without_body
from hive.wire.ids import DIGEST_BYTES, DeltaId

PAGE_COUNT: Final = 128
_ID: Final = re.compile("[0-9a-f]{64}")
_UPDATE_LABEL: Final = SupersedeBody.LABEL.encode()
_UPDATE_TARGET: Final = re.compile(
    rb"%b(?=.\xc4..{%d}\xc4.(.{%d}))" % (_UPDATE_LABEL, SALT_BYTES, DIGEST_BYTES), re.DOTALL
)
"""Every version of an update's body starts with its label, version, salt and target."""

Substrings = Annotated[Sequence[str], Range(0, SUBSTRING_COUNT_MAX)]
VersionIds = Annotated[Sequence[str], Range(0, VERSION_ID_COUNT_MAX), "Full ids."]


class Gone(TypedDict):
    """The ids that are no longer readable."""

    versions: list[str]


@operation(read_only=True)
async def versions_gone(call: Call, namespace: str, versions: VersionIds) -> Gone:
    """Report which versions of a namespace are erased, absent or past its retention period."""
    node, ids = call.node, _parsed(versions)
    gone = await trio.to_thread.run_sync(without_body, node.store, ids)
    if node.retention.expired_up_to_ms(namespace):
        stored = filter(None, await paced_map(node.store.delta, ids))
        gone |= {x.delta.id for x in stored if node.retention.has_ended(x.delta.header)}
    return {"versions": [id.hex() for id in ids if id in gone]}


async def search_authored(
    call: Call, namespace: str, containing: Sequence[str], versions: Sequence[str], cursor: str
) -> tuple[list[Held], str]:
    """A page of the narrowed listing of `authored`, and the cursor of the next page."""
    store, ids = call.node.store, frozenset(_parsed(versions))
    substrings = [each.encode("utf-8", "replace") for each in containing]
    key = await call.shared.cursors.key(call.node, "authored-search", call.agent, namespace)
    after = int.from_bytes(open_cursor(key, cursor)) if cursor else 0

    def matches(data: bytes) -> bool:
        if ids and _UPDATE_LABEL in data and not ids.isdisjoint(_UPDATE_TARGET.findall(data)):
            return True
        return any(each in data for each in substrings)

    def search() -> tuple[list[int], list[Held]]:
        named = sorted(row for row in rows_of(store, ids) if row > after)[:PAGE_COUNT]
        last = named[-1] if len(named) == PAGE_COUNT else store.last_row()
        matching = rows_with(store, matches, range(after + 1, last + 1), PAGE_COUNT)
        rows = sorted({*named, *matching})[:PAGE_COUNT]
        return rows, entries_at(store, rows)

    rows, found = await trio.to_thread.run_sync(search)
    own = namespace, call.agent
    following = seal_cursor(key, rows[-1].to_bytes(8)) if len(rows) == PAGE_COUNT else ""
    return [x for x in found if (x.delta.header.namespace, x.delta.header.author) == own], following


def _parsed(versions: Sequence[str]) -> list[DeltaId]:
    if not all(map(_ID.fullmatch, versions)):
        raise ConfigError("`versions` has an invalid id", hint="give all 64 hexadecimal digits")
    return [DeltaId(bytes.fromhex(each)) for each in versions]
