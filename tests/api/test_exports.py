"""The work for an answer is bounded by the answer's size, not by the store's."""

from __future__ import annotations

import pytest

from hive.api import exports
from hive.api.exports import PAGE_COUNT, part_of
from hive.errors import ConfigError
from hive.memory.deltas.log import Held
from hive.store.memory_store import MemoryStore
from hive.wire.ids import Digest
from tests.support.store.store_deltas import chain_of, pen, put


class Counted(MemoryStore):
    """Counts the deltas read from logs."""

    read_count = 0

    def chain_slice(self, chain: Digest, first: int, count_max: int) -> tuple[Held, ...]:
        page = super().chain_slice(chain, first, count_max)
        self.read_count += len(page)
        return page


@pytest.mark.parametrize(("bound", "most"), [("DELTA_COUNT_MAX", 130), ("BYTES_MAX", 130_000)])
def test_a_namespace_too_large_for_one_bundle_is_exported_in_parts(
    bound: str, most: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Loading the whole namespace could exhaust the node's memory."""
    store = Counted()
    logs = [chain_of(60, pen(author), together=60) for author in ("ann", "bob", "carl", "dora")]
    store.apply([write for log in logs for write in put(log)])
    whole = part_of(store, ["acme/notes"])
    assert (len(whole.held), whole.following) == (240, "")
    monkeypatch.setattr(exports, bound, most)
    store.read_count = 0
    first = part_of(store, ["acme/notes"])
    assert (len(first.held), store.read_count) == (120, 180)
    second = part_of(store, ["acme/notes"], first.following)
    assert (*first.held, *second.held) == whole.held
    assert second.following == ""


def test_a_part_can_start_inside_a_log_and_an_invalid_cursor_is_refused(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    store = Counted()
    store.apply(put(chain_of(PAGE_COUNT + 9, together=1)))
    monkeypatch.setattr(exports, "DELTA_COUNT_MAX", PAGE_COUNT)
    first = part_of(store, ["acme/notes"])
    assert [each.row for each in part_of(store, ["acme/notes"], first.following).held] == list(
        range(PAGE_COUNT + 1, PAGE_COUNT + 10)
    )
    with pytest.raises(ConfigError):
        part_of(store, ["acme/notes"], "behind the last")
