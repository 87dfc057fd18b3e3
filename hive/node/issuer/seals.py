"""Builds seals: the log positions that stay valid after a revocation."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.errors import StateError
from hive.memory.log import Head
from hive.memory.namespaces import COMMONS
from hive.protocol.ports import StoreReader
from hive.protocol.recovery.head_collection import CollectedHeads
from hive.protocol.state.handed_over import with_handed_over
from hive.protocol.state.rule_table import stored_regions
from hive.trust.archive import RecordArchive
from hive.trust.capability import covers_namespace
from hive.trust.records import (
    SEAL_ENTRY_COUNT_MAX,
    AgentRecord,
    NodeRecord,
    OrgRecord,
    SealEntry,
    chain_digest,
)
from hive.wire.ids import ZERO_DIGEST, Digest, Inception

NOT_COLLECTED: Final = CollectedHeads()
SPARE_COUNT: Final = 64
"""Seal entries that are never used for log lengths reported by peers. Those reports cannot be
verified, and must not prevent a revocation by filling the seal."""


def seal_of(
    reader: StoreReader, heads: Sequence[Head], collected: CollectedHeads = NOT_COLLECTED
) -> list[SealEntry]:
    """The longest known head of each log. Raises `StateError` if there are too many logs.

    Every node receives the seal, so it must not reveal the id of a delta that is restricted to some
    regions (P7) or organisations (P15). The entry for such a log has the position after its last
    delta, and a zero id.
    """
    lengths = {head.chain: head.sequence for head in heads}
    ahead = {h.chain: h for h in collected.heads if h.sequence >= lengths.get(h.chain, 0)}
    heads = [*(head for head in heads if head.chain not in ahead), *ahead.values()]
    if len(heads) > SEAL_ENTRY_COUNT_MAX:
        raise StateError(
            f"{len(heads)} logs would remain valid, but a seal can list at most "
            f"{SEAL_ENTRY_COUNT_MAX}",
            hint="revoke the agents with the most logs first, or invalidate all of the logs: "
            "`hive org revoke NAME --keep-nothing`",
        )
    bound = stored_regions(reader)
    public = _public(reader, {head.namespace for head in heads if head.namespace not in bound})
    entries = [_entry(head, is_free=head.namespace in public) for head in heads]
    return _with_lengths(entries, collected.lengths) if collected.lengths else entries


def _with_lengths(seal: list[SealEntry], lengths: Sequence[tuple[Digest, int]]) -> list[SealEntry]:
    entries = {entry.chain: entry for entry in seal}
    for chain, length in lengths:
        known = entries.get(chain)
        has_room = len(entries) < SEAL_ENTRY_COUNT_MAX - SPARE_COUNT
        if known.last_sequence <= length if known else has_room:
            entries[chain] = SealEntry(chain, length + 1, ZERO_DIGEST)
    return list(entries.values())


def _public(reader: StoreReader, namespaces: set[str]) -> set[str]:
    """The namespaces that every organisation holds, including organisations that join later."""
    owned: set[tuple[str, ...]] = {(COMMONS,)}
    for signed in RecordArchive(reader).authorities():
        if isinstance(signed.record, OrgRecord):
            owned.add(signed.record.namespaces)
    return {
        name
        for name in namespaces
        if all(any(covers_namespace(prefix, name) for prefix in each) for each in owned)
    }


def _entry(head: Head, *, is_free: bool) -> SealEntry:
    name = chain_digest(head.author, head.writer, head.namespace)
    if is_free and any(head.delta):
        return SealEntry(name, head.sequence, head.delta)
    return SealEntry(name, head.sequence + 1, ZERO_DIGEST)


def all_heads(reader: StoreReader) -> list[Head]:
    """The head of every log, including those that were handed over."""
    stored = [head for name in reader.namespaces() for head in reader.heads(name)]
    return with_handed_over(reader, stored)


def heads_signed_by(reader: StoreReader, subject: AgentRecord | NodeRecord) -> list[Head]:
    """The logs that an agent signed, or that were written through a node."""
    inception = Inception(subject.inception)
    if isinstance(subject, AgentRecord):
        heads = with_handed_over(reader, reader.heads_of(inception))
        return [head for head in heads if head.author == inception]
    return [head for head in all_heads(reader) if head.writer == inception]
