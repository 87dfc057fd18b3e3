"""Helpers that several test files of this package use."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import trio
import trio.testing

from hive.transport.stream_config import StreamConfig
from hive.transport.tls.streams import TlsStreams
from hive.trust.crypto.keys import Ed25519Key
from tests.support.transport.inspection import accepted_count
from tests.support.transport.stream_nodes import Book, Issuer, Member, book_of, echo, served, tls

ACME = Issuer.make(Ed25519Key(b"a" * 32))
SERVER, CLIENT = Member.make("server", ACME), Member.make("client", ACME)
BOOK = book_of([ACME], (SERVER, ACME), (CLIENT, ACME))
Address = tuple[str, int]
Scene = Callable[[TlsStreams, Address], Awaitable[None]]


def serve(
    scene: Scene,
    *,
    book: Book = BOOK,
    config: StreamConfig | None = None,
    member: Member = SERVER,
    host: str = "127.0.0.1",
) -> None:
    """Runs a scenario, then checks that the server still serves an honest client."""

    async def main() -> None:
        server = tls(member, book, config)
        async with trio.open_nursery() as nursery:
            address = await served(server, nursery, echo, (host, 0))
            with trio.fail_after(20):
                await scene(server, address)
            nursery.cancel_scope.cancel()

    trio.run(main)


async def honest(address: Address) -> None:
    stream = await tls(CLIENT, BOOK).dial(address, SERVER.inception)
    await stream.send(b"still there?")
    assert await stream.receive() == b"still there?"
    await stream.aclose()


async def until_empty(server: TlsStreams) -> None:
    while accepted_count(server):
        await trio.lowlevel.checkpoint()
