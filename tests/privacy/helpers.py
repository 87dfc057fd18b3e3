"""Helpers that several test files of this package use."""

from types import SimpleNamespace

from hive.memory.deltas.bodies import Content, body_for
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.privacy.bounding import Bounds, bounded_counts
from hive.privacy.table import RecordTable
from hive.protocol.aggregates.messages import Query


def memory(number, text="otter", replaces=None, author=b"a", org=b"acme", **fields):
    target = None if replaces is None else replaces.to_bytes(32)
    body = body_for(Content(text, supersedes=target, **fields), bytes(32)).to_body()
    kind = Kind.SUPERSEDE if target else Kind.MEMORY
    header = SimpleNamespace(kind=kind, namespace="n", hlc=(1 + number) << 16, author=author)
    return SimpleNamespace(id=number.to_bytes(32), header=header, body=body), org


def counts(records, unit="memory", bounds=None, expired_ms=0, **fields):
    table, query = RecordTable(unit), Query(salt=bytes(32), namespace="n", **fields)
    table.add((Held(row, delta, State.LIVE), org) for row, (delta, org) in enumerate(records))
    return bounded_counts(table, query, {"n": expired_ms}, bounds or Bounds(9, 9), void_rows=())
