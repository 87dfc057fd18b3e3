"""Builds seals: the log positions that stay valid after a revocation."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import trio

from hive.memory.deltas.log import Head
from hive.memory.namespaces import COMMONS
from hive.protocol.core import Core
from hive.protocol.ports import StoreReader
from hive.protocol.seals.head_collection import (
    WITHHELD_COUNT_MAX,
    CollectedHeads,
    affected_by,
    subject_slice,
)
from hive.protocol.seals.issued_logs import IssuedLogs
from hive.protocol.state.handed_over import with_handed_over
from hive.protocol.state.rule_table import stored_regions
from hive.trust.capability import covers_namespace
from hive.trust.records import (
    SEAL_ENTRY_COUNT_MAX,
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    SealEntry,
    chain_digest,
    sealed_count,
)
from hive.trust.seals.head_tree import ABOVE_ALL, HeadPage
from hive.trust.seals.paged_seals import paged
from hive.trust.verification.archive import RecordArchive
from hive.wire.ids import ZERO_DIGEST, Digest, Inception

NOT_COLLECTED: Final = CollectedHeads()


def seal_of(
    reader: StoreReader, heads: Sequence[Head], collected: CollectedHeads = NOT_COLLECTED
) -> list[SealEntry]:
    """The longest known head of each log.

    Every node receives the seal, so it must not reveal the id of a delta that is restricted to some
    regions (P7) or organisations (P15). The entry for such a log has the position after its last
    delta, and a zero id.
    """
    lengths = {head.chain: head.sequence for head in heads}
    ahead = {h.chain: h for h in collected.heads if h.sequence >= lengths.get(h.chain, 0)}
    heads = [*(head for head in heads if head.chain not in ahead), *ahead.values()]
    bound = stored_regions(reader)
    public = _public(reader, {head.namespace for head in heads if head.namespace not in bound})
    entries = [_entry(head, is_free=head.namespace in public) for head in heads]
    count_max = len(entries) + WITHHELD_COUNT_MAX
    return _with_lengths(entries, collected.lengths, count_max) if collected.lengths else entries


def fitted(core: Core, draft: RevocationRecord) -> tuple[RevocationRecord, tuple[HeadPage, ...]]:
    """The revocation to sign, and its pages. A small seal stays inside the record.

    It is paged too if the organisation has used half of its room for such seals, so that signers
    who have not seen each other's revocations do not exceed it. A worker thread may call this.
    """
    is_small = len(draft.seal) <= min(SEAL_ENTRY_COUNT_MAX, core.trust.inline_seal_room(draft))
    return (draft, ()) if is_small or not sealed_count(draft) else paged(draft)


async def seal_in_slices(
    core: Core,
    subject: AgentRecord | NodeRecord | IssuerRecord | OrgRecord,
    collected: CollectedHeads,
) -> list[SealEntry]:
    """`seal_of` all logs that a revocation of the subject affects, without stalling the node."""
    inception, heads, low = Inception(subject.inception), list[Head](), b""
    if isinstance(subject, AgentRecord):
        heads = heads_signed_by(core.reader, subject)
    else:
        while low != ABOVE_ALL:
            if low:
                await trio.lowlevel.checkpoint()
            found, low = subject_slice(core, inception, low, is_agent=False)
            heads += found
        stored, is_affected = {head.chain for head in heads}, affected_by(core, inception)
        heads = [
            head
            for head in with_handed_over(core.reader, heads)
            if head.chain in stored or is_affected(head)
        ]
    make = partial(seal_of, core.reader, heads, collected)
    return await sized(len(heads) + len(collected.heads), make)


async def sized[T](log_count: int, work: Callable[[], T]) -> T:
    """Runs work on a seal: in a thread if the seal is large, and else without a checkpoint."""
    return await trio.to_thread.run_sync(work) if log_count > SEAL_ENTRY_COUNT_MAX else work()


def _with_lengths(
    seal: list[SealEntry], lengths: Sequence[tuple[Digest, int]], count_max: int
) -> list[SealEntry]:
    entries = {entry.chain: entry for entry in seal}
    for chain, length in lengths:
        known = entries.get(chain)
        has_room = len(entries) < count_max
        if known.last_sequence <= length if known else has_room:
            entries[chain] = SealEntry(chain, length + 1, ZERO_DIGEST)
    return list(entries.values())


def _public(reader: StoreReader, namespaces: set[str]) -> set[str]:
    """The namespaces that every organisation holds, including organisations that join later."""
    candidates = {name for name in namespaces if covers_namespace(COMMONS, name)}
    if not candidates:  # the scan below also reads every revocation
        return candidates
    owned: set[tuple[str, ...]] = set()
    for signed in RecordArchive(reader).authorities():
        if isinstance(signed.record, OrgRecord):
            owned.add(signed.record.namespaces)
    return {
        name
        for name in candidates
        if all(any(covers_namespace(prefix, name) for prefix in prefixes) for prefixes in owned)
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


def heads_to_seal(reader: StoreReader, subject: AgentRecord | NodeRecord) -> list[Head]:
    """`heads_signed_by`, and the logs that a node's agents wrote elsewhere. It reads each log."""
    if isinstance(subject, AgentRecord):
        return heads_signed_by(reader, subject)
    issued = IssuedLogs(reader, Inception(subject.inception))
    return [x for x in all_heads(reader) if x.writer == subject.inception or x in issued]


def heads_signed_by(reader: StoreReader, subject: AgentRecord | NodeRecord) -> list[Head]:
    """The logs that an agent signed, or that were written through a node."""
    inception = Inception(subject.inception)
    if isinstance(subject, AgentRecord):
        heads = with_handed_over(reader, reader.heads_of(inception))
        return [head for head in heads if head.author == inception]
    return [head for head in all_heads(reader) if head.writer == inception]
