"""The anchor of discovery: lookups of the package `kademlia` itself, on its own loop.

Hive stands on that package's table and replaces its servers, so both do the same work: find the k
nearest among peers that all know each other, over UDP on loopback. Theirs is neither sealed nor
signed. Measured in the same run it says what a lookup in Python costs on this machine.
"""

from __future__ import annotations

import asyncio
import logging
from time import process_time
from typing import Any, Self

from kademlia.crawling import NodeSpiderCrawl
from kademlia.network import Server
from kademlia.node import Node

from hive.wire.ids import PEER_ID_BYTES
from hive.wire.randomness import Stream

from ..calibration import rate


class Upstream:
    """Servers in one thread, each on its own socket; theirs is a global log, quiet meanwhile."""

    def __init__(self, seed: int, peer_count: int) -> None:
        self._stream = Stream(seed.to_bytes(8, "big"), "bench/upstream")
        self._loop = asyncio.new_event_loop()
        self._servers = [Server(node_id=self._id()) for _ in range(peer_count)]

    def __enter__(self) -> Self:
        logging.disable(logging.CRITICAL)
        self._loop.run_until_complete(self._meet())
        return self

    def __exit__(self, *_: object) -> None:
        for server in self._servers:
            server.stop()
        self._loop.run_until_complete(asyncio.sleep(0))
        self._loop.close()
        logging.disable(logging.NOTSET)

    def _id(self) -> bytes:
        return self._stream.bits(8 * PEER_ID_BYTES).to_bytes(PEER_ID_BYTES, "big")

    async def _meet(self) -> None:
        for server in self._servers:
            await server.listen(0, interface="127.0.0.1")
        addresses = [server.transport.get_extra_info("sockname") for server in self._servers]
        for own, server in zip(addresses, self._servers, strict=True):
            await server.bootstrap([each for each in addresses if each != own])

    def lookups_per_cpu_second(self, seconds: float) -> float:
        """One after the other, for at least so many seconds."""
        return rate(self.find, seconds, process_time)

    def find(self) -> list[Any]:
        """The k nearest to somewhere, as a server drawn by lot finds them."""
        return self._loop.run_until_complete(self._find())

    async def _find(self) -> list[Any]:
        server = self._servers[self._stream.below(len(self._servers))]
        target, protocol = Node(self._id()), server.protocol
        start = protocol.router.find_neighbors(target, server.alpha)
        crawl = NodeSpiderCrawl(protocol, target, start, server.ksize, server.alpha)
        found: list[Any] = await crawl.find()
        return found
