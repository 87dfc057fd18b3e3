"""Reaches the node that made an invite, at its own addresses or through the invite's relays."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Final

import trio

from hive.errors import HiveError, MalformedFrame, TransportError
from hive.node.issuer.client import proxy_hint
from hive.node.issuer.messages import EnrolmentReply
from hive.node.relay.dialling import exchange
from hive.node.relay.routes import Route
from hive.transport.tls.proxy import Proxy
from hive.wire.schema import Record

HEAD_START_S: Final = 1
"""The delay before each relay is tried, unless the attempt before it has already failed."""
ADDRESS_DELAY_S: Final = 0.25
"""The same between the inviter's own addresses (RFC 8305)."""
_DIRECT_HINT: Final = (
    "check that the inviting node is running (`hive up`) and reachable from this machine, as on "
    "one network or VPN; if it has another address, its owner sets that with --advertise and "
    "invites you again"
)
_RELAYED_HINT: Final = (
    "the inviting node must be running (`hive up`), and so must a member that both machines can "
    "reach; then run this again. If the inviting node was restored, or that member has moved or "
    "left, ask for a new invite"
)


async def ask_inviter(
    addresses: Sequence[str],
    message: Record,
    proxy: Proxy | None,
    decrypt: Callable[[bytes], object],
    on_answer: Callable[[str], object] = lambda route: None,
) -> EnrolmentReply:
    """Returns the first reply of a node that knows the invite. `addresses` may be routes.

    On the joiner's network, a private address may belong to another node, even to its own.
    `decrypt` raises `MalformedFrame` for a forged reply, so that one relay cannot block the others.
    """
    relayed = [route for route in addresses if Route.parse(route).target]
    failures: dict[str, HiveError] = {}
    replies: list[EnrolmentReply] = []

    async def ask(route: str, failed: trio.Event) -> None:
        try:
            untrusted = await exchange(route, message.to_body(), proxy=proxy)
            reply = EnrolmentReply.from_body_untrusted(untrusted)
            if reply.sealed and relayed:
                decrypt(reply.sealed)
        except (TransportError, MalformedFrame) as error:
            failures[route] = error
        else:
            replies.append(reply)
            if reply.sealed:
                on_answer(route)
                nursery.cancel_scope.cancel()
        failed.set()

    async with trio.open_nursery() as nursery:
        for route, following in pairwise((*addresses, "")):
            failed = trio.Event()
            nursery.start_soon(ask, route, failed)
            is_direct = route not in relayed and following not in relayed
            with trio.move_on_after(ADDRESS_DELAY_S if is_direct else HEAD_START_S):
                await failed.wait()
    if replies:
        return max(replies, key=lambda reply: bool(reply.sealed))
    errors = [failures[route] for route in addresses]
    hint = _RELAYED_HINT if relayed else _DIRECT_HINT
    if proxy is None:
        hint += "; if this network requires a proxy, pass --proxy"
    reasons = "; ".join(dict.fromkeys(map(str, errors)))
    raise TransportError(
        f"none of the invite's addresses responded ({reasons})", hint=proxy_hint(errors) or hint
    )
