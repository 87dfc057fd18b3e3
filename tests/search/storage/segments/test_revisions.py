"""Loading a namespace does no work in Python for each replaced version."""

import hashlib

import numpy as np

from hive.memory.queries.filters import RecallFilter
from hive.search.backend import Attributes, Role
from hive.search.storage.columns import Columns
from hive.search.storage.segments.columns import SegmentedColumns, prepare
from tests.support.api.work import WorkCounter

VECTOR = np.zeros(256, dtype=np.int8)
TERMS = np.array([1, 2, 3], dtype=np.uint32)


def id_of(number):
    """It ends with a zero byte, which numpy's strings drop."""
    return hashlib.sha256(b"%d" % number).digest()[:-1] + b"\0"


def add(columns, number, replaced=None, org=b"acme"):
    edge = {} if replaced is None else {"role": Role.SUPERSEDE, "target": id_of(replaced)}
    attributes = Attributes(org=org, hlc=number << 16, **edge)
    columns.append(number, id_of(number), VECTOR, TERMS, attributes)


def current_rows(columns):
    return columns.rows[columns.matching(RecallFilter())].tolist()


def test_loading_costs_the_same_after_many_updates():
    totals = []
    for count in (20, 400):
        columns = Columns(len(VECTOR))
        for number in range(1, count + 1):
            add(columns, number, number - 1)
        sealed = SegmentedColumns.of(columns)
        assert current_rows(sealed) == [count]
        with WorkCounter().counting() as work:
            prepare(sealed.segments, sealed.live)
        totals.append(work.total())
    assert totals[1] < totals[0] + 380


def test_a_sealed_update_replaces_only_its_organisations_memory_even_if_that_arrives_later():
    columns = Columns(len(VECTOR))
    add(columns, 1)
    add(columns, 2, replaced=1, org=b"bell")
    add(columns, 3, replaced=4)
    sealed = SegmentedColumns.of(columns)
    add(sealed, 4)
    assert current_rows(sealed) == [1, 2, 3]
