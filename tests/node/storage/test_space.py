"""The capacity of a volume leaves room for an erasure pass."""

from types import SimpleNamespace

import pytest

from hive.node.config import MIB
from hive.node.home import Home
from hive.node.storage.space import SpaceMeter

VOLUME_BYTES = 8_000 * MIB
STORE_BYTES = 100 * MIB


@pytest.mark.parametrize("index", ["graph", "recall"])
def test_an_index_that_is_larger_than_the_store_still_fits_twice(tmp_path, index):
    index_bytes = 2_000 * MIB
    home = Home(tmp_path)
    getattr(home, index).mkdir(parents=True)
    with (getattr(home, index) / "sparse").open("wb") as file:
        file.truncate(index_bytes)
    store = SimpleNamespace(
        usage=lambda: SimpleNamespace(bytes_used=STORE_BYTES),
        volume_space=lambda: SimpleNamespace(free_bytes=VOLUME_BYTES - STORE_BYTES - index_bytes),
    )
    capacity = SpaceMeter(home, store).measure().disk_capacity_bytes
    grown_index_bytes = index_bytes + capacity - STORE_BYTES
    assert 0.9 * VOLUME_BYTES < 2 * (capacity + grown_index_bytes) <= VOLUME_BYTES
