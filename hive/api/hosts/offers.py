"""Finds and cancels the open invites and requests that would give a namespace a new owner."""

from __future__ import annotations

from typing import NamedTuple

from hive.federation.requests import Vote
from hive.federation.rights import CoOwnership
from hive.memory.namespaces import prefixes_of
from hive.node.node import Node
from hive.node.trust.servers import server_in


class Offer(NamedTuple):
    invitee: str
    request: bytes
    """Empty for an invite that nobody has used yet."""


async def open_offers(node: Node, namespace: str) -> list[Offer]:
    """Those for exactly this namespace."""
    found = []
    grant = CoOwnership(namespace).to_body()
    for entry in await node.identity.org_requests.ledger.entries():
        terms = entry.request or entry.invite
        is_grant = entry.request and entry.request.card == grant
        if terms and entry.is_open and (is_grant or terms.shared == (namespace,)):
            found.append(Offer(terms.name, entry.request.id if entry.request else b""))
    return found


async def invitees(node: Node, namespace: str) -> list[str]:
    """Who would receive a namespace through an offer of it, or of one above it."""
    prefixes = prefixes_of(namespace)
    return [offer.invitee for prefix in prefixes for offer in await open_offers(node, prefix)]


async def invited_servers(node: Node) -> list[str]:
    """The servers that this node has invited, and that are not members yet."""
    entries = await node.identity.org_requests.ledger.entries()
    invites = (entry.invite for entry in entries if entry.is_open)
    return [invite.name for invite in invites if invite and server_in(invite.assertions)]


async def cancel_offers(node: Node, namespace: str) -> None:
    ledger = node.identity.org_requests.ledger
    for offer in await open_offers(node, namespace):
        if offer.request:
            await ledger.vote(Vote(request=offer.request), ledger.org_name)
        else:
            await ledger.withdraw(offer.invitee)


async def has_unused_invite(node: Node, name: str) -> bool:
    entries = await node.identity.org_requests.ledger.entries()
    unused = (entry.invite for entry in entries if entry.is_open and not entry.request)
    return any(invite and invite.name == name for invite in unused)
