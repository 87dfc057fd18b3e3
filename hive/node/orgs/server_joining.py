"""A server's side of its join. Its inviter may be behind NAT, so the inviter's node dials.

    inviter                                   server (`hive join`)
       | -- JoinMessage(sealed poll) -------------> |
       | <------- EnrolmentReply(sealed request) -- |
       | -- EnrolmentReply(sealed answer) --------> |

The request, the answer and the approval are those of any organisation. Everything is sealed with
the invite's secret, and a stranger gets no reply.
"""

from __future__ import annotations

from functools import partial
from typing import Final

import trio

from hive.addresses import Address, format_address
from hive.errors import ConfigError, TransportError
from hive.node import clocks
from hive.node.issuer.messages import EnrolmentReply
from hive.node.network.sockets import SOCKETS
from hive.node.orgs.messages import TO_JOINER, JoinMessage
from hive.node.relay.dialling import EmptyTrust
from hive.transport.frames import FrameStream
from hive.transport.stream_config import StreamConfig
from hive.transport.tls.contexts import TlsContexts
from hive.trust.identity.invite import open_message
from hive.wire.schema import label_of_untrusted

POLL: Final = b"join-poll"
"""The direction under which the inviter seals an empty message, to ask for the request."""
WAIT_S: Final = 60
_SEED_BYTES: Final = 32


async def await_inviter(listen: Address, secret: bytes, request: JoinMessage) -> bytes:
    """Listens until the inviter has answered the request. Returns the sealed answer."""
    from hive.trust.identity.tls import anonymous_pem

    send, receive = trio.open_memory_channel[bytes](0)
    contexts = TlsContexts(anonymous_pem(clocks.entropy(_SEED_BYTES)), ())
    streams = SOCKETS.get().streams(StreamConfig(), contexts, EmptyTrust())
    answer = b""
    try:
        with trio.move_on_after(WAIT_S):
            async with trio.open_nursery() as nursery:
                handler = partial(_serve, secret, request, send)
                await nursery.start(streams.serve, listen, handler, nursery)
                answer = await receive.receive()
                nursery.cancel_scope.cancel()
    except* OSError as group:
        raise ConfigError(
            f"cannot listen on {format_address(listen)}: {group.exceptions[0]}",
            hint="stop what uses that port, or ask for an invite with another: --at HOST:PORT",
        ) from None
    if not answer:
        raise TransportError(
            f"the inviter's node did not connect to port {listen[1]} within {WAIT_S} s",
            hint="keep the inviter's machine on, open that port for TCP and UDP, and run this "
            "again. If the address is wrong or the invite was cancelled, ask for a new one",
        )
    return answer


async def _serve(
    secret: bytes, request: JoinMessage, answers: trio.MemorySendChannel[bytes], stream: FrameStream
) -> None:
    """A `MalformedFrame` ends only this stream."""
    untrusted = await stream.receive() or b""
    if label_of_untrusted(untrusted) == JoinMessage.LABEL:
        sealed = JoinMessage.from_body_untrusted(untrusted).sealed
        open_message(secret, POLL, sealed, len(sealed))
        await stream.send(EnrolmentReply(request.sealed, b"").to_body())
    else:
        sealed = EnrolmentReply.from_body_untrusted(untrusted).sealed
        open_message(secret, TO_JOINER, sealed, len(sealed))
        await stream.send(EnrolmentReply(b"", b"").to_body())
        await answers.send(sealed)
