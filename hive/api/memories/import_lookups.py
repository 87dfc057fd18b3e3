"""What lets an import read only the memories of the files that changed, wherever they now are."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Annotated, Final

import trio

from hive.api.calls.arguments import SUBSTRING_COUNT_MAX, VERSION_ID_COUNT_MAX
from hive.api.calls.call import Call
from hive.api.calls.cursors import open_cursor, seal_cursor
from hive.api.calls.schema import Range
from hive.errors import ConfigError
from hive.memory.deltas.bodies import SupersedeBody
from hive.memory.deltas.delta import SALT_BYTES
from hive.memory.deltas.log import Head, Held
from hive.memory.reissue import AUTHOR_PREFIX_BYTES, origins_of
from hive.node.presentation.views import logs_of
from hive.store.lmdb.row_search import entries_at, rows_of, rows_with
from hive.wire.ids import DIGEST_BYTES, DeltaId, RecordId

PAGE_COUNT: Final = 128
_ID: Final = re.compile("[0-9a-f]{64}")
_UPDATE_LABEL: Final = SupersedeBody.LABEL.encode()
_UPDATE_TARGET: Final = re.compile(
    rb"%b(?=.\xc4..{%d}\xc4.(.{%d}))" % (_UPDATE_LABEL, SALT_BYTES, DIGEST_BYTES), re.DOTALL
)
"""Every version of an update's body starts with its label, version, salt and target."""

Substrings = Annotated[Sequence[str], Range(0, SUBSTRING_COUNT_MAX)]
VersionIds = Annotated[Sequence[str], Range(0, VERSION_ID_COUNT_MAX), "Full ids."]
Authors = Annotated[
    Sequence[str],
    Range(0, SUBSTRING_COUNT_MAX),
    "The inceptions (permanent ids) of other agents. Also list the copies of their memories that "
    "this organisation has signed again, as after a move.",
]


class Authorship:
    """Selects an agent's entries in a namespace, and the re-issues of those of `former_authors`.

    Another node of the organisation may have signed the re-issues, under one of its own agents.
    """

    def __init__(self, call: Call, namespace: str, former_authors: Sequence[str]) -> None:
        self.namespace = namespace
        self._node = call.node
        self._agent = call.agent
        self._former = {
            author[:AUTHOR_PREFIX_BYTES] for author in parse_ids(former_authors, "reissues_of")
        }

    def logs(self) -> list[Head]:
        """The logs that can have such entries, in the order of their digests."""
        store = self._node.store
        if self._former:
            heads: Sequence[Head] = store.heads(self.namespace)
        else:
            heads = logs_of(store, [self._agent], [self.namespace])
        return sorted(filter(self._may_include, heads), key=lambda head: head.chain)

    def includes(self, held: Held) -> bool:
        header = held.delta.header
        if header.namespace != self.namespace:
            return False
        if header.author == self._agent:
            return True
        return not self._former.isdisjoint(self._earlier_authors(held)) and self._is_of_own_org(
            held
        )

    def _earlier_authors(self, held: Held) -> Iterator[bytes]:
        """Their prefixes. An origin need not name its author, so stored originals count too."""
        for origin in origins_of(held.delta.header):
            yield origin.author
            if original := self._node.store.delta(origin.id):
                header = original.delta.header
                yield header.author[:AUTHOR_PREFIX_BYTES]
                yield from (earlier.author for earlier in origins_of(header))

    def _may_include(self, head: Head) -> bool:
        if head.author == self._agent:
            return head.namespace == self.namespace
        newest = self._node.store.chain_slice(head.chain, head.sequence, 1)
        return any(map(self._is_of_own_org, newest))

    def _is_of_own_org(self, held: Held) -> bool:
        return self._node.trust.org_of(RecordId(held.delta.header.leaf)) == self._node.own.org


async def search_authored(
    call: Call,
    authorship: Authorship,
    containing: Sequence[str],
    versions: Sequence[str],
    cursor: str,
) -> tuple[list[Held], str]:
    """A page of the narrowed listing of `authored`, and the cursor of the next page."""
    store, ids = call.node.store, frozenset(parse_ids(versions))
    substrings = [each.encode("utf-8", "replace") for each in containing]
    key = await call.shared.cursors.own_key(
        call.node, "authored-search", call.agent, authorship.namespace
    )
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
    following = seal_cursor(key, rows[-1].to_bytes(8)) if len(rows) == PAGE_COUNT else ""
    return list(filter(authorship.includes, found)), following


def parse_ids(ids: Sequence[str], argument: str = "versions") -> list[DeltaId]:
    if not all(map(_ID.fullmatch, ids)):
        raise ConfigError(f"`{argument}` has an invalid id", hint="give all 64 hexadecimal digits")
    return [DeltaId(bytes.fromhex(id)) for id in ids]
