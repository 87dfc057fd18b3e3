"""A mock that impersonates an organisation's issuer node."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import trio

from hive.addresses import format_address
from hive.node.issuer.messages import RenewalReply
from hive.transport.frames import FrameStream
from hive.trust.crypto.keys import Ed25519Key
from tests.support.transport.stream_nodes import Issuer, Member, book_of, served, tls


@asynccontextmanager
async def living_impostor(records: tuple[bytes, ...]) -> AsyncIterator[str]:
    """Runs an impostor that answers every request with these records. Fails if nobody asks."""
    requests = []
    key = Ed25519Key(b"i" * 32)
    issuer = Issuer.make(key)
    server = tls(Member.make("impostor", issuer), book_of([issuer]))

    async def answer(stream: FrameStream) -> None:
        requests.append(await stream.receive())
        await stream.send(RenewalReply(records, b"", "").to_body())

    async with trio.open_nursery() as nursery:
        address = await served(server, nursery, answer, ("127.0.0.1", 0))
        yield format_address(address)
        nursery.cancel_scope.cancel()
    assert requests, "no request reached the impostor"
