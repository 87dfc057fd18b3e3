"""Builds seals: the log positions that stay valid after a revocation."""

from __future__ import annotations

from collections.abc import Sequence

from hive.errors import StateError
from hive.memory.log import Head
from hive.protocol.core import noted_regions
from hive.protocol.ports import StoreReader
from hive.trust.records import (
    SEAL_ENTRY_COUNT_MAX,
    AgentRecord,
    NodeRecord,
    SealEntry,
    chain_digest,
)
from hive.wire.ids import ZERO_DIGEST, Inception


def seal_of(reader: StoreReader, heads: Sequence[Head]) -> list[SealEntry]:
    """Every log as far as it is held here; raises `StateError` where a seal cannot list them.

    Everybody is told a seal, and no id of what is bound to regions may reach everybody (P7): it
    lets such a log stand up to the position behind its last, and gives that one to nobody.
    """
    if len(heads) > SEAL_ENTRY_COUNT_MAX:
        raise StateError(
            f"{len(heads)} logs would remain valid, but a seal can list at most "
            f"{SEAL_ENTRY_COUNT_MAX}",
            hint="revoke the agents with the most logs first, or invalidate all of the logs: "
            "`hive org revoke NAME --keep-nothing`",
        )
    bound = noted_regions(reader)
    return [_entry(head, is_free=head.namespace not in bound) for head in heads]


def _entry(head: Head, *, is_free: bool) -> SealEntry:
    name = chain_digest(head.author, head.writer, head.namespace)
    if is_free:
        return SealEntry(name, head.sequence, head.delta)
    return SealEntry(name, head.sequence + 1, ZERO_DIGEST)


def all_heads(reader: StoreReader) -> list[Head]:
    """The head of every log."""
    return [head for name in reader.namespaces() for head in reader.heads(name)]


def heads_signed_by(reader: StoreReader, subject: AgentRecord | NodeRecord) -> list[Head]:
    """The logs that an agent signed, or that were written through a node."""
    inception = Inception(subject.inception)
    if isinstance(subject, AgentRecord):
        return list(reader.heads_of(inception))
    return [head for head in all_heads(reader) if head.writer == inception]
