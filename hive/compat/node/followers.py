"""Methods that the store's followers had before they shared one loop."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from hive.node.runtime.followers.follower import StoreFollower
from hive.node.runtime.followers.indexer import Indexer


async def run(self: StoreFollower) -> None:
    await self.follow(lambda: False)


async def run_indexer(self: Indexer, is_awaited: Callable[[], bool]) -> None:
    self.start()
    await self.follow(is_awaited)


def begun_by(self: Indexer, begin: Callable[[], None]) -> None:
    begin()


def wake(self: Indexer) -> None:
    self.store_changed(())


async def forget(self: Indexer, rows: Sequence[int]) -> None:
    self.store_changed(rows)
    await self.apply_erasures()


async def forget_erased(self: Indexer) -> None:
    self.recheck_erasures()
    await self.apply_erasures()
