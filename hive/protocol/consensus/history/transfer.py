"""Sends a snapshot in chunks, so that its size is not limited by that of a frame.

A node downloads from one peer at a time, and verifies the snapshot when it is complete. The sender
keeps the two snapshots that it last offered, so a download survives a new checkpoint.

A chunk has 512 KiB, and a snapshot at most 256 MiB.
"""

from __future__ import annotations

from dataclasses import field
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.protocol.certified_log.entries import Certified
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX, Ledger
from hive.protocol.certified_log.storage import Storage
from hive.protocol.fields import Id, Number
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.codec import Integer, Octets
from hive.wire.ids import ZERO_DIGEST, PeerId
from hive.wire.schema import Many, Record, record

CHUNK_BYTES_MAX: Final = 512 * 1024
CHUNK_BYTES: Final = CHUNK_BYTES_MAX
"""The size of every chunk but the last, so that a slow peer cannot prolong a download."""
PACKAGE_BYTES_MAX: Final = STATE_BYTES_MAX + 64 * 1024 * 1024


@record("governance-snapshot-package", 1, bytes_max=PACKAGE_BYTES_MAX)
class Package(Record):
    """A snapshot, the entry that holds its digest, and every voter change before that entry."""

    milestones: Annotated[tuple[Certified, ...], Many(2**16)]
    checkpoint: Certified
    state: Annotated[bytes, Octets(1, STATE_BYTES_MAX)]


@record("gov-want-chunk", 1, bytes_max=128)
class WantChunk(Record):
    """Asks for part of a package, by its checkpoint's hash. An unknown hash gets the newest."""

    checkpoint: Id = ZERO_DIGEST
    offset: Number = 0


@record("gov-chunk", 1, bytes_max=CHUNK_BYTES_MAX + 256)
class Chunk(Record):
    """Part of the package of the checkpoint at entry `index`."""

    checkpoint: Id
    index: Number
    size_bytes: Annotated[int, Integer(1, PACKAGE_BYTES_MAX)]
    offset: Number
    data: Annotated[bytes, Octets(1, CHUNK_BYTES_MAX)]


@dataclass(slots=True)
class _Download:
    peer: PeerId
    checkpoint: bytes
    size_bytes: int
    retry: Retry
    data: bytearray = field(default_factory=bytearray)
    ends_us: int = 0


class Transfer:
    """Both sides of a snapshot transfer."""

    def __init__(self, config: GovernanceConfig, storage: Storage, ledger: Ledger) -> None:
        self._config, self._storage, self._ledger = config, storage, ledger
        self._offered: BoundedMap[bytes, tuple[int, bytes]] = BoundedMap(2)
        self.download: _Download | None = None

    def serve(self, peer: PeerId, want: WantChunk) -> None:
        """Sends one chunk, if this node has a checkpoint."""
        ledger, index = self._ledger, self._ledger.position.checkpoint
        if not index:
            return
        if want.checkpoint not in self._offered:
            checkpoint = ledger.load(index)
            want = WantChunk(checkpoint.entry.hash)
            if want.checkpoint not in self._offered:
                milestones = tuple(ledger.load(x) for x in ledger.position.milestones if x < index)
                package = Package(milestones, checkpoint, ledger.stored_snapshot().to_body())
                self._offered.put(want.checkpoint, (index, package.to_body()))
        index, body = self._offered.get(want.checkpoint) or (0, b"")
        if data := body[want.offset : want.offset + CHUNK_BYTES]:
            self._storage.send(peer, Chunk(want.checkpoint, index, len(body), want.offset, data))

    def receive(self, sender: PeerId, chunk: Chunk, now_us: int) -> Package | None:
        """Adds a chunk. Returns the untrusted package after the last. Raises `MalformedFrame`."""
        download = self.download
        if download is None and not chunk.offset and chunk.index > self._ledger.index:
            delays = Delays(2 * self._config.retry_us, self._config.request_timeout_us)
            download = _Download(sender, chunk.checkpoint, chunk.size_bytes, Retry(delays))
        if download is None or (download.peer, download.checkpoint) != (sender, chunk.checkpoint):
            return None
        rest = download.size_bytes - len(download.data)
        if (chunk.offset, len(chunk.data)) != (len(download.data), min(CHUNK_BYTES, rest)):
            return None
        download.data += chunk.data
        download.retry.reset()
        download.ends_us = now_us + self._config.request_timeout_us
        self.download = download if len(chunk.data) < rest else None
        return None if self.download else Package.from_body_untrusted(bytes(download.data))

    def advance(self, now_us: int) -> None:
        """Asks for the next chunk, and gives up on a peer that has stopped sending."""
        download = self.download
        if download and now_us >= download.ends_us:
            self.download = None
        elif download and download.retry.is_due(now_us):
            download.retry.attempted(now_us)
            self._storage.send(download.peer, WantChunk(download.checkpoint, len(download.data)))
