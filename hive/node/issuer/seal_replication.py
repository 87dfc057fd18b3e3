"""Makes sure that another node has the pages of a seal that was admitted here first.

Neighbours normally fetch them. Revoking this node's issuer or organisation also revokes this node,
so neighbours disconnect. It then uploads the pages over anonymous streams.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import trio

from hive.errors import HiveError
from hive.federation.file import what_rests_under
from hive.node.concurrency.waiting import until
from hive.node.facades.all import Facades
from hive.node.issuer.client import upload_pages
from hive.transport.tls.proxy import Proxy
from hive.trust.seals.head_tree import HeadPage
from hive.wire.ids import RecordId

WAIT_S: Final = 5
PAGE_WAIT_S: Final = 0.1
POLL_S: Final = 0.05
TRIED_COUNT_MAX: Final = 8


async def secure_copy(
    facades: Facades, revocation: RecordId, addresses: Sequence[str], proxy: Proxy | None
) -> list[str]:
    """Waits until another node has a paged seal. Returns a warning if none confirms it."""
    trust = facades.trust
    root, signed = trust.seal_pages.roots.get(revocation), trust.signed(revocation)
    if root is None or signed is None or trust.seal_pages.missing(revocation) or not addresses:
        return []
    if facades.network.connected_count and not facades.trust.is_signer_revoked(facades.own.record):
        wait_s = WAIT_S + PAGE_WAIT_S * root.page_count
        if await until(lambda: facades.seals.is_copied(revocation), POLL_S, wait_s):
            return []
    pages: list[HeadPage] = []
    for held in trust.seal_pages.ranges(revocation):
        pages += filter(None, [trust.seal_pages.page(revocation, held)])
        await trio.lowlevel.checkpoint()
    records, errors = [*what_rests_under(trust, [revocation]), signed.to_bytes()], []
    for address in addresses[:TRIED_COUNT_MAX]:
        try:
            await upload_pages(address, pages, records, proxy=proxy)
        except HiveError as error:
            errors.append(str(error))
        else:
            return []
    return [
        f"no other node has confirmed the seal's pages ({errors[0]}): keep this node running, or "
        "load the revocation's file on another node with `hive org admit`. Without the pages, "
        "nodes cannot accept the logs that the seal keeps"
    ]
