"""The entries of the read log: who read which deltas of a namespace, and who was denied.

A node keeps one read log for each audited namespace. It is an ordinary log of that namespace whose
author is the node itself, with deltas of the kind `READS`. Holders and residency therefore apply
as they do to the memories; retention does not. No entry has a field for content or a query.
"""

from __future__ import annotations

from dataclasses import KW_ONLY
from typing import Annotated, Final, Protocol

from hive.memory.deltas.delta import BODY_BYTES_MAX, SALT_BYTES, Header, Kind
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.verification.chain import Chain
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX
from hive.wire.schema import Many, Part, Record, part, record

ID_COUNT_MAX: Final = 1_024
"""The most ids in one entry. A larger answer takes several entries."""
READ_COUNT_MAX: Final = 1_024

_Name = Annotated[str, Text(NAME_BYTES_MAX)]
_Identity = Annotated[bytes, Octets(0, DIGEST_BYTES)]


@part
class Read(Part):
    """One answer or denial. It repeats the names, because trust records are not kept for ever."""

    _: KW_ONLY
    at_ms: Annotated[int, Integer()]
    operation: _Name
    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    """The namespace that was read: the log's own, or an empty namespace below it."""
    org: _Identity
    org_name: _Name
    node: _Identity
    """The node that the reader used. It is not the log's writer in a federation-wide query."""
    node_name: _Name
    agent: _Identity = b""
    agent_name: _Name = ""
    task: _Name = ""
    is_operator: Annotated[bool, Flag()] = False
    is_denied: Annotated[bool, Flag()] = False
    is_whole: Annotated[bool, Flag()] = False
    """Everything in the namespace was copied, as by a backup. The ids are then not listed."""
    ids: Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), ID_COUNT_MAX)] = ()


@record("reads-body", 1, bytes_max=BODY_BYTES_MAX)
class ReadsBody(Record):
    """A batch of entries. Concurrent reads share one delta."""

    salt: Annotated[bytes, Octets(SALT_BYTES, SALT_BYTES)]
    reads: Annotated[tuple[Read, ...], Many(READ_COUNT_MAX)]


class _OfLog(Protocol):
    @property
    def author(self) -> bytes: ...

    @property
    def writer(self) -> bytes: ...


def is_read_log(log: _OfLog) -> bool:
    """Whether a head or header belongs to a read log, the only log whose author is a node."""
    return log.author == log.writer


def is_signed_by_its_node(header: Header, leaf: Chain) -> bool:
    """Whether a node may sign this header: a `READS` delta in its own log needs no capability."""
    is_own_log = leaf.identity == header.author == header.writer
    return header.kind == Kind.READS and leaf.kind == "node" and is_own_log
