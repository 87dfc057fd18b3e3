"""Sends an answer that counts against the node's `AnswerBudget`.

A few slow clients could hold the whole budget. So once another agent waits for it, the rest of a
slow client's answer moves to an unnamed file. That file is encrypted with a key that exists only in
memory, because a later forget could not reach the blocks that it leaves on the disk.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Awaitable, Callable
from typing import IO, Final

import trio

from hive.node import clocks
from hive.node.concurrency.answer_budget import Claim
from hive.node.node import Node
from hive.trust.crypto.secrets_at_rest import KEY_BYTES, NONCE_BYTES, open_secret, seal_secret

CHUNK_BYTES: Final = 256 * 1_024
SLOW_S: Final = 2.0
"""How long a client may hold bytes that others wait for."""
FREE_BYTES_MIN: Final = 2 * 2**30
"""What answers leave free on the home's disk. Below that, they stay in memory."""
_SEALED_BYTES: Final = CHUNK_BYTES + 16


class LargeAnswer:
    """The caller must keep no other reference to `data`, or moving it would free nothing."""

    def __init__(self, node: Node, claim: Claim, data: bytes) -> None:
        self._node = node
        self._claim = claim
        self._data = data
        self._chunks = range(-(-len(data) // CHUNK_BYTES))
        self._key = clocks.entropy(KEY_BYTES)
        self._file: IO[bytes] | None = None

    async def send(self, send_chunk: Callable[[bytes], Awaitable[None]]) -> None:
        """Raises what `send_chunk` raises, outside an exception group."""
        failure: Exception | None = None
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._move_if_slow)
            try:
                for number in self._chunks:
                    await send_chunk(self._chunk(number))
            except Exception as error:  # noqa: BLE001 (raised below)
                failure = error
            nursery.cancel_scope.cancel()
        if failure:
            raise failure

    def _chunk(self, number: int) -> bytes:
        if self._file is None:
            return self._data[number * CHUNK_BYTES : (number + 1) * CHUNK_BYTES]
        sealed = os.pread(self._file.fileno(), _SEALED_BYTES, number * _SEALED_BYTES)
        if (chunk := open_secret(self._key, number.to_bytes(NONCE_BYTES), sealed)) is None:
            raise OSError("the disk has changed an answer")
        return chunk

    async def _move_if_slow(self) -> None:
        await trio.sleep(SLOW_S)
        await self._claim.budget.await_others(self._claim)
        folder = self._node.home.path
        try:
            if shutil.disk_usage(folder).free - len(self._data) < FREE_BYTES_MIN:
                return
            with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
                for number in self._chunks:
                    await trio.to_thread.run_sync(self._write, file, number)
                self._file = file
                self._data = b""
                self._claim.budget.note_on_disk(self._claim)
                await trio.sleep_forever()
        except OSError as error:
            self._node.log.write("warning", "answer_not_moved", reason=str(error))

    def _write(self, file: IO[bytes], number: int) -> None:
        sealed = seal_secret(self._key, number.to_bytes(NONCE_BYTES), self._chunk(number))
        if file.write(sealed) < len(sealed):
            raise OSError("the disk is full")
