"""A real home whose commits take virtual time, and images of it for crashes and snapshots."""

from __future__ import annotations

import io
import os
import shutil
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, TypeAlias

from hive.errors import HiveError
from hive.node.config import NodeConfig
from hive.node.home import Home
from hive.protocol.ports import StoreReader, Write
from hive.store.errors import fault_of
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, VolumeSpace
from hive.store.memory_store import Done

from .determinism import Environment
from .volumes import AMPLE_BYTES, Volume, no_space

TICK_US: Final = 50
"""A commit takes one to three of these, far less than a delivery."""

Image: TypeAlias = Mapping[str, bytes | None]
"""The contents of a home by relative path, parents first. A folder has None."""
Watcher: TypeAlias = Callable[[StoreReader, Sequence[Write]], None]
"""Called before each commit."""


@dataclass(frozen=True, slots=True)
class SimulatedHome(Home):
    environment: Environment
    watchers: list[Watcher] = field(default_factory=list, compare=False)
    volume: Volume = field(default_factory=Volume, compare=False)

    def __post_init__(self) -> None:
        self.volume.path = self.path

    def free_bytes(self) -> int:
        return self.volume.free_bytes()

    def open_store(self, settings: NodeConfig, may_be_read_only: bool = False) -> LmdbStore:
        config = LmdbStoreConfig(map_bytes_max=settings.map_bytes_max)
        return _Store(self, config)

    def place(self, data: Path | None = None) -> bytes:
        """A constant, because a disk image keeps the inodes by which a node detects a copy."""
        return self.path.name.encode()

    def birth_mark(self, data: Path | None = None) -> bytes:
        return b""

    def file_mark(self, data: Path | None = None) -> bytes:
        return self.place(data)

    def image(self) -> Image:
        """The files as they are now, which is what `kill -9` would leave."""
        return dict(_read_folder(str(self.path), "")) if self.path.exists() else {}

    def restore(self, image: Image) -> None:
        if self.path.exists():
            shutil.rmtree(self.path)
        self.path.mkdir(mode=0o700)
        for name, content in image.items():
            if content is None:
                (self.path / name).mkdir(mode=0o700)
            else:
                (self.path / name).touch(mode=0o600)
                (self.path / name).write_bytes(content)


def _read_folder(folder: str, prefix: str) -> Iterator[tuple[str, bytes | None]]:
    """Avoids `pathlib`, which costs more than reading a home's small files."""
    for entry in sorted(os.scandir(folder), key=lambda entry: entry.name):
        if entry.is_dir():
            yield prefix + entry.name, None
            yield from _read_folder(entry.path, f"{prefix}{entry.name}/")
        else:
            with io.FileIO(entry.path) as file:
                yield prefix + entry.name, file.readall()


class _Store(LmdbStore):
    """The LMDB store, with a timed event in place of its writer thread."""

    def __init__(self, home: SimulatedHome, config: LmdbStoreConfig) -> None:
        super().__init__(home.store, config)
        self._environment, self._watchers = home.environment, home.watchers
        self._home = home
        self._queued: deque[tuple[Sequence[Write], Done]] = deque()
        self._delayed: list[tuple[Sequence[Write], Done]] | None = None

    def volume_space(self) -> VolumeSpace:
        size_bytes = self._home.volume.size_bytes or AMPLE_BYTES
        return VolumeSpace(size_bytes, max(0, self._home.free_bytes()))

    def hold(self) -> None:
        self._delayed = self._delayed or []

    def release(self) -> None:
        held, self._delayed = self._delayed or [], None
        for each in held:
            self.submit(*each)

    def submit(self, writes: Sequence[Write], done: Done) -> None:
        if self._delayed is not None:
            self._delayed.append((writes, done))
            return
        if not self._queued:
            self._environment.schedule(self._commit_unless_hung, TICK_US)
        self._queued.append((writes, done))

    def apply(self, writes: Sequence[Write]) -> None:
        self._home.volume.wait_while_hung(self.directory)
        self._commit_all()
        self._commit([writes])

    def close(self) -> None:
        self._commit_all()
        super().close()

    def _commit(self, batches: Sequence[Sequence[Write]]) -> None:
        if self._home.volume.is_full_for(self.directory):
            self.write_failure = fault_of(no_space())  # as after a real commit
            raise fault_of(no_space())
        for watch in self._watchers:
            watch(self, [write for batch in batches for write in batch])
        super()._commit(batches)

    def _commit_all(self) -> None:
        self._queued += self._delayed or ()
        self._delayed = None
        self._commit_queued()

    def _commit_unless_hung(self) -> None:
        if self._home.volume.is_hung_for(self.directory):
            self._home.volume.on_resume.append(self._commit_queued)
        else:
            self._commit_queued()

    def _commit_queued(self) -> None:
        """One sync. Each batch has its own transaction, so that watchers see every state."""
        while self._queued:
            writes, done = self._queued.popleft()
            try:
                self._commit([writes])
            except HiveError as error:
                done(error)
            else:
                done(None)
