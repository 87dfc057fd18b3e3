"""Measures what a simulated node costs: its disk, its memory and its join."""

from __future__ import annotations

import gc
import sys
from collections import Counter
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Final
from unittest.mock import patch

from hive.protocol import events as ev
from hive.protocol.core import Effects
from hive.protocol.machine import Verify
from hive.protocol.peer import Peer
from hive.store.lmdb.erasure.rewrite import rewrite
from hive.store.lmdb.schema import TABLE_NAMES
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig
from hive.trust.crypto import keys
from hive.wire.clock import Now

from ..world.nodes import Node
from ..world.simulation import World
from ..world.wrapped import Wrapped

_SIMULATOR: Final = __name__.partition(".peers.")[0]
_PARTS: Final = {
    "records": "trust records",
    "record_ids": "trust records",
    "erased/": "list of erased rows",
    "meta/\0records/": "trust records",
    "meta/=governance/entry/": "governance entries",
    "meta/=governance/branch/": "anchors",
    "meta/=governance/root-index": "anchors",
    "meta/": "snapshot and other metadata",
}
"""The report's category for each `table/key` prefix. Everything else counts as "deltas"."""


class DiskMeter:
    """Applies a node's durable writes to a real LMDB store, and counts its keys and values."""

    def __init__(self, node: Node, directory: Path) -> None:
        self._node, self._directory, self._applied_count = node, directory, 0

    def measure(self) -> dict[str, int]:
        """Bytes by group of tables, without LMDB's page overhead."""
        history, sizes = self._node.disk.history, Counter[str]()
        with closing(LmdbStore(self._directory, LmdbStoreConfig(is_durable=False))) as store:
            for batch in history[self._applied_count :]:
                store.apply(batch)
            self._applied_count = len(history)
            rewrite(store, sweeps=True)  # as the erasure pass after a retirement does
            with store.view() as (txn, tables):
                for table in TABLE_NAMES:
                    for key, value in txn.cursor(db=getattr(tables, table)):
                        name = f"{table}/{bytes(key).decode('latin-1')}"
                        sizes[_part_of(name)] += len(key) + len(value)
        return dict(sorted(sizes.items()))


def _part_of(name: str) -> str:
    return next((part for start, part in _PARTS.items() if name.startswith(start)), "deltas")


def memory_of(peer: Peer) -> dict[str, int]:
    """The bytes of the Python objects that a peer refers to, without its store, by part."""
    parts = {"trust records": peer.core.trust, "governance and policies": peer.governance}
    seen = {id(each) for each in (peer, peer.core, *peer.components, *parts.values())}
    sizes = {name: _bytes_below([part], seen) for name, part in parts.items()}
    return sizes | {"other": _bytes_below([peer, peer.core, *peer.components], seen)}


def _bytes_below(roots: Iterable[object], seen: set[int]) -> int:
    total, waiting = 0, gc.get_referents(*roots)
    while waiting:
        each = waiting.pop()
        is_shared = isinstance(each, type | ModuleType | BuiltinFunctionType)
        if id(each) in seen or is_shared or type(each).__module__.startswith(_SIMULATOR):
            continue
        seen.add(id(each))
        total += sys.getsizeof(each)
        is_function = isinstance(each, FunctionType)
        waiting += each.__closure__ or () if is_function else gc.get_referents(each)
        if isinstance(each, dict):  # `gc.get_referents` omits string keys
            waiting += each
    return total


class JoinMeter(Wrapped):
    """Counts the bytes that a peer receives and the signatures that it checks."""

    def __init__(self, peer: Peer, node: Node, world: World) -> None:
        super().__init__(peer, node, world)
        self.bytes_count = sum(map(len, world.federation.records))
        """Starts with the records that the enrolment provides."""
        self._delegated_count = 0
        self._inline: set[bytes] = set()

    @property
    def check_count(self) -> int:
        """Every check in a `Verify` effect, and each signature that the peer checked itself."""
        return self._delegated_count + len(self._inline)

    def handle(self, event: ev.Event, now: Now) -> Effects:
        if isinstance(event, ev.FrameReceived | ev.DatagramOpened):
            self.bytes_count += len(event.untrusted_payload)
        verify = keys.verify_bytes

        def counted(algorithm: int, public_key: bytes, message: bytes, signature: bytes) -> bool:
            self._inline.add(signature)
            return verify(algorithm, public_key, message, signature)

        with patch.object(keys, "verify_bytes", counted):
            effects = self.peer.handle(event, now)
        self._delegated_count += sum(len(x.checks) for x in effects if isinstance(x, Verify))
        return effects
