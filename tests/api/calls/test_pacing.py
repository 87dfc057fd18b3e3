"""Large reads must let other tasks run. These tests count work per step of the event loop."""

import base64
import json
from collections import Counter
from contextlib import suppress
from types import SimpleNamespace

import pytest
import trio
from hypothesis import given
from hypothesis import strategies as st

from hive.api.admin import data
from hive.api.calls import pacing
from hive.api.memories import reading
from hive.graph.query import sorting, walks
from hive.node.presentation import views
from hive.server.mcp import fitting
from hive.store.lmdb.store import LmdbStore

COUNT, SIZE = 80, 20_000


@pytest.fixture(scope="module")
def ids(served):
    items = [{"text": f"pump {number}".ljust(SIZE)[:-1] + "."} for number in range(COUNT)]
    found = served.operator.call("remember_many", items=items, namespace="home/big")["ids"]
    served.operator.call("recall", text="pump")
    return found


@pytest.fixture
def work(ids, monkeypatch):
    """Memories read, presented or encoded on the event loop, by kind of work and task step."""
    done = Counter()

    def counted(function, amount=lambda result: 1):
        def wrapper(*arguments, **options):
            result = function(*arguments, **options)
            with suppress(RuntimeError):  # not on the event loop
                task = trio.lowlevel.current_task()
                done[function.__name__, task, task._schedule_points] += amount(result)
            return result

        return wrapper

    monkeypatch.setattr("hive.node.concurrency.pacing.SLICE_S", 0)
    monkeypatch.setattr(pacing, "TEXT_SLICE", 12 * SIZE)
    monkeypatch.setattr("hive.node.runtime.driver.YIELD_AFTER_US", 0)
    encode = counted(pacing.encode_json, lambda text: len(text) // SIZE)
    monkeypatch.setattr(pacing, "encode_json", encode)
    monkeypatch.setattr(fitting, "size_of", counted(fitting.size_of, lambda size: size // SIZE))
    for owner, name in ((reading, "hit_view"), (views, "log_view"), (LmdbStore, "delta")):
        monkeypatch.setattr(owner, name, counted(getattr(owner, name)))
    deltas = counted(LmdbStore.deltas, len)
    monkeypatch.setattr(LmdbStore, "deltas", deltas)
    return done


def over_mcp(served, **arguments):
    call = {"name": "memory_recall", "arguments": arguments}
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    headers = {"Accept": "application/json, text/event-stream"}
    return served.http.post("/mcp", json=request, headers=headers).json()["result"]


@pytest.mark.parametrize("interface", ["socket", "http", "mcp"])
def test_a_large_recall_is_read_and_encoded_in_slices(served, work, interface):
    if interface == "socket":
        result = served.operator.call("recall", text="pump", count=COUNT)
    elif interface == "http":
        result = served.http.post("/v1/recall", json={"text": "pump", "count": COUNT}).json()
    else:
        result = over_mcp(served, context="pump", limit=COUNT, max_bytes=2**21)["structuredContent"]
    assert len(result["hits"]) == COUNT
    assert (
        sum(amount for key, amount in work.items() if key[0] in ("encode_json", "size_of")) >= COUNT
    )
    assert max(work.values()) <= COUNT // 2


@pytest.mark.parametrize("name", ["list", "log", "changes", "recall", "bundle"])
def test_other_large_reads_work_in_slices(served, ids, work, name):
    arguments = {
        "changes": {"from_start": True},
        "recall": {"text": "pump", "count": COUNT, "reach": "federation"},
        "bundle": {"ids": ids},
    }
    served.operator.call(name, **arguments.get(name, {"count": COUNT}))
    assert work.total() >= COUNT
    assert max(work.values()) <= COUNT // 2


def test_a_bundle_enters_ingress_in_batches_of_bounded_size(served, ids, monkeypatch):
    counts, command = [], data.Import
    monkeypatch.setattr(data, "Import", lambda batch: counts.append(len(batch)) or command(batch))
    served.operator.call("take_bundle", bundle=served.operator.call("bundle", ids=ids)["bundle"])
    assert max(counts) < sum(counts) == COUNT


@given(st.binary(max_size=50), st.text(max_size=50), st.lists(st.integers(-9, 9), max_size=40))
def test_slicing_changes_no_result(content, text, numbers):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pacing, "TEXT_SLICE", 12)
        patch.setattr(sorting, "SORT_COUNT", 3)
        encoded = trio.run(pacing.to_base64, content)
        assert encoded == base64.b64encode(content).decode()
        assert trio.run(pacing.from_base64, encoded) == content
        result = {"text": text, "groups": [{"links": numbers}] * 3, "inner": {"text": text}}
        assert json.loads(trio.run(pacing.encode_result, result)) == result
        graph = SimpleNamespace(view=SimpleNamespace(note_work=lambda steps: None))
        assert walks.Graph._sorted(graph, numbers, abs) == sorted(numbers, key=abs)
